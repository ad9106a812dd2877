// Callers that run transactions, which read and write two accounts or read all of them, mixed with plain
// reads, writes and deletes of single accounts. Invariant: strict serializability. All operations have one
// order that agrees with real time, and in which each read returns the latest write.

import { checkKey, type KeyOperation } from "../../../cluster/linearizability.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { UNDECIDED, Violation } from "../checkers/violation.ts";
import type { CommitItem, Operation, Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

/** The number of account keys. Their writes are recorded here, not in the run's shared history. */
export const ACCOUNTS = 3;
const CALLERS = 5;
const PAUSE_MS_MAX = 250;
const ABSENT = "";

/** The values that an operation read or wrote, by account number. */
type Values = ReadonlyMap<number, string>;

interface Found {
  readonly value: string;
  readonly version: number;
}

/** An operation that was applied, or may have been. */
interface Done {
  readonly callMs: number;
  /** When the call returned; Infinity if its outcome is unknown. */
  readonly returnMs: number;
  readonly read: Values;
  readonly written: Values;
}

/** Whether this seed has callers that run transactions. A third do, with their own random generators. */
export function drawsTransfers(seed: number): boolean {
  return prngFor(seed, "tellers").chance(0.33);
}

export class Transfers extends Callers {
  readonly #done: Done[] = [];
  #written = 0;

  constructor(world: World) {
    super(world, "teller", "transfers");
    for (let each = 0; each < CALLERS; each++)
      this.later(PAUSE_MS_MAX, () => this.#next(this.clients[each % 2]!));
  }

  #next(client: ClientProcess): void {
    const goOn = () => this.later(PAUSE_MS_MAX, () => this.#next(client));
    const accounts = this.chance.shuffled(Array.from({ length: ACCOUNTS }, (_, index) => index));
    const kind = this.chance.below(10);
    if (kind < 4) this.#transact(client, accounts.slice(0, 2), true, goOn);
    else if (kind < 6) this.#transact(client, accounts, false, goOn);
    else if (kind < 8) this.read(client, keyOf(accounts[0]!), goOn);
    else this.#write(client, accounts[0]!, goOn);
  }

  /** Reads the accounts, then commits new values for all of them, or only validates the reads. */
  #transact(client: ClientProcess, accounts: readonly number[], isWriting: boolean, goOn: () => void): void {
    const callMs = this.world.nowMs;
    this.#readAll(client, accounts, (found) => {
      if (found === undefined) return goOn();
      const read = new Map([...found].map(([account, { value }]) => [account, value]));
      const written = new Map(isWriting ? accounts.map((account) => [account, this.#fresh()]) : []);
      const items = accounts.map((account): CommitItem => {
        const { version } = found.get(account)!;
        return { key: keyOf(account), ifVersion: version, value: written.get(account) };
      });
      const operation = { f: "commit", key: recordKeyOf(`${this.#fresh()}`), isWriting, items } as const;
      this.call(client, operation, (result) => {
        this.count(
          result.ok ? (result.outcome === true ? "transactions" : "conflicts") : "transactions failed",
        );
        this.#note({ callMs, read, written }, result);
        goOn();
      });
    });
  }

  #readAll(
    client: ClientProcess,
    accounts: readonly number[],
    then: (found: ReadonlyMap<number, Found> | undefined) => void,
  ): void {
    const found = new Map<number, Found>();
    let left = accounts.length;
    let isFailed = false;
    for (const account of accounts) {
      const operation = { f: "get", key: keyOf(account), read: "quorum", wantsVersion: true } as const;
      this.call(client, operation, (result) => {
        if (result.ok) found.set(account, { value: result.value ?? ABSENT, version: result.version ?? 0 });
        else isFailed = true;
        if (--left === 0) then(isFailed ? undefined : found);
      });
    }
  }

  #write(client: ClientProcess, account: number, goOn: () => void): void {
    const callMs = this.world.nowMs;
    const key = keyOf(account);
    const isDelete = this.chance.chance(0.2);
    const value = isDelete ? ABSENT : this.#fresh();
    const operation: Operation = isDelete
      ? { f: "delete", key, write: "quorum" }
      : { f: "set", key, value, write: "quorum", ttlMs: 0, condition: "none" };
    this.call(client, operation, (result) => {
      this.#note({ callMs, read: NONE, written: new Map([[account, value]]) }, result, true);
      goOn();
    });
  }

  #note(what: Omit<Done, "returnMs">, result: Settled, isDoneAnyway = false): void {
    if (result.ok && result.outcome !== true && !isDoneAnyway) return;
    if (!result.ok && (result.applied === "no" || what.written.size === 0)) return;
    this.#done.push({ ...what, returnMs: result.ok ? this.world.nowMs : Number.POSITIVE_INFINITY });
  }

  /** Returns a value that has not been written before. */
  #fresh(): string {
    return `v${++this.#written}`;
  }

  /** @throws {Violation} when the operations are not strictly serializable */
  check(): void {
    const done = [...this.#done, ...this.#plainReads()];
    const verdict = checkKey(toKeyOperations(withoutUnread(done)), START);
    if (verdict === "unknown") this.world.count(UNDECIDED);
    if (verdict !== "violated") return;
    const story = shortestViolation(done).map(describe).join("\n");
    throw new Violation("transactions are strictly serializable", story);
  }

  /** Returns the account reads from the run's shared history, including the final reads of all keys. */
  #plainReads(): readonly Done[] {
    const accounts = new Map(Array.from({ length: ACCOUNTS }, (_, account) => [keyOf(account), account]));
    return this.world.history.operations.flatMap(({ operation, type, callMs, returnMs, value = ABSENT }) => {
      const account = accounts.get(operation.key);
      const isRead = account !== undefined && operation.f === "get" && type === "ok";
      return isRead ? [{ callMs, returnMs, read: new Map([[account, value]]), written: NONE }] : [];
    });
  }
}

const NONE: Values = new Map();

const PREFIX = "account-x";

function keyOf(account: number): string {
  return PREFIX + account;
}

export function isAccount(key: string): boolean {
  return key.startsWith(PREFIX);
}

/** The initial model state, in which no account exists. */
const START = Array.from({ length: ACCOUNTS }, () => ABSENT).join(",");

/** Converts the operations for the linearizability checker, which treats all accounts as one state. */
function toKeyOperations(done: readonly Done[]): KeyOperation<string>[] {
  return done.map(({ callMs, returnMs, read, written }) => ({
    callMs,
    returnMs,
    next(state) {
      const accounts = state.split(",");
      for (const [account, value] of read) if (accounts[account] !== value) return undefined;
      for (const [account, value] of written) accounts[account] = value;
      return accounts.join(",");
    },
  }));
}

/** Drops writes with an unknown outcome whose values were never read. They cannot affect the result. */
function withoutUnread(done: readonly Done[]): readonly Done[] {
  const seen = new Set(done.flatMap(({ read }) => [...read.values()]));
  return done.filter(
    ({ returnMs, written }) =>
      returnMs !== Number.POSITIVE_INFINITY || [...written.values()].some((value) => seen.has(value)),
  );
}

/** Returns the shortest prefix of the operations, by return time, that is not serializable. */
function shortestViolation(done: readonly Done[]): readonly Done[] {
  const ends = done.map(({ returnMs }) => returnMs).filter((endMs) => endMs !== Number.POSITIVE_INFINITY);
  ends.sort((a, b) => a - b);
  const until = (endMs: number) =>
    done
      .filter(({ callMs, returnMs, written }) => callMs <= endMs && (returnMs <= endMs || written.size > 0))
      .map((each) => (each.returnMs <= endMs ? each : { ...each, returnMs: Number.POSITIVE_INFINITY }));
  const isViolated = (endMs: number) =>
    checkKey(toKeyOperations(withoutUnread(until(endMs))), START) === "violated";
  let [low, high] = [0, ends.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isViolated(ends[middle]!)) high = middle;
    else low = middle + 1;
  }
  return until(ends[low] ?? 0)
    .toSorted((a, b) => a.returnMs - b.returnMs)
    .slice(-30);
}

function describe({ callMs, returnMs, read, written }: Done): string {
  const list = (values: Values) =>
    [...values].map(([account, value]) => `${account}=${value || "-"}`).join(" ");
  return `${callMs.toFixed(1)} to ${returnMs.toFixed(1)} read ${list(read)} wrote ${list(written)}`;
}
