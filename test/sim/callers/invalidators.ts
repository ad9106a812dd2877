// Callers that store rows once and invalidate some of them, among so many other invalidations that nodes keep
// retiring rules. A row has its own prefix and its own tag, whose hash other rows share.
//
// Invariants: a read that began after a row's invalidation was acknowledged misses, and a row that no
// invalidation has named stays.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { RULES_MAX as RULES_PER_CALL_MAX } from "../../../src/core/messages/limits.ts";
import type { ReadMode, WriteMode } from "../../../src/core/messages/values.ts";
import { VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { RULES_MAX } from "../../../src/core/store/invalidation-table.ts";
import { Violation } from "../checkers/violation.ts";
import type { InvalidateOperation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

export const STAYS_GONE = "an invalidated entry never returns";
export const STAYS = "an invalidation removes only what it names";

const HASHES = 8;
/** How many tags and prefixes without a row go with each invalidation. */
const EXTRA_RULES = Math.min(RULES_MAX / 4, RULES_PER_CALL_MAX - 1);

export interface Row {
  readonly number: number;
  state: "unknown" | "stored" | "invalidated";
}

const encoder = new TextEncoder();
const prefixOf = (number: number): string => `row:${number}:`;
const keyOf = ({ number }: Row): string => `${prefixOf(number)}value`;
const tagOf = (number: number): InvalidateOperation["tags"][number] => ({
  hash: number % HASHES,
  text: encoder.encode(`row ${number}`),
});

export class Invalidators extends Callers {
  /** Whether a row that was not invalidated may be missing, because the scenario loses entries. */
  mayLoseRows = false;
  readonly #rows: Row[] = [];
  #lastNumber = 0;

  constructor(world: World) {
    super(world, "invalidator", "invalidators' calls", 1);
  }

  /** Stores rows, and waits for the answers. */
  fill(count: number, client = this.clients[0]!, write: WriteMode = "all"): Row[] {
    const rows = Array.from({ length: count }, () => this.#store(client, write));
    this.drain();
    return rows;
  }

  /** Stores, invalidates and reads rows until the callers are stopped. */
  start(pauseMsMax = 300): void {
    const client = this.clients[0]!;
    if (this.chance.chance(0.3)) this.#store(client, "quorum");
    for (let left = 3; left > 0; left--) this.#check(client, this.chance.pick(this.#rows)!, "quorum");
    const row = this.chance.chance(0.5) ? this.chance.pick(this.#rows) : undefined;
    this.#invalidate(client, row, () => this.later(pauseMsMax, () => this.start(pauseMsMax)));
  }

  /** Invalidates the rows in turn through any client, and at once reads each through all clients. */
  readBack(rows: readonly Row[]): void {
    const [row, ...rest] = rows;
    if (row === undefined) return;
    const clients = () => [...this.world.clients.values()].filter(({ isResponsive }) => isResponsive);
    const read = (): void => {
      for (const client of clients()) this.#check(client, row, "one");
    };
    const then = (): void => {
      for (const ms of [0, 500, 2_000]) this.later(ms, read);
      this.later(1_500, () => this.readBack(rest));
    };
    this.#invalidate(this.chance.pick(clients())!, row, then, 0);
  }

  /** Invalidates the rows, and then so much else that the nodes within reach retire those rules. */
  invalidateAndRetire(rows: readonly Row[], client = this.clients[0]!): void {
    this.invalidate([...rows, ...Array<undefined>(Math.ceil((2 * RULES_MAX) / EXTRA_RULES))], client);
    this.world.await("a report of retired rules", () => this.world.eventCounts.has("tableOverflow"), 1_000);
  }

  /** Invalidates the rows one after the other. `undefined` stands for a row that does not exist. */
  invalidate(rows: readonly (Row | undefined)[], client: ClientProcess): void {
    for (const row of rows) {
      this.#invalidate(client, row, () => {});
      this.drain();
    }
    if (rows.some((row) => row !== undefined && row.state !== "invalidated"))
      throw new Violation("availability", "a row could not be stored or invalidated");
  }

  drain(): void {
    this.world.await("the invalidators' calls to settle", () => this.active === 0, 5_000);
  }

  /** Checks every row on each of its replicas, before a read can repair it, and then by reading it. */
  checkAll(): void {
    const { world } = this;
    for (const row of this.#rows) {
      const key = keyOf(row);
      for (const id of world.rings.replicasOf(world.running[0]!.ringId, key)) {
        const isFound = world.node(id).store?.peek(slotOfKey(key), key)?.value !== undefined;
        this.#judge(row, isFound, `on ${id}`);
      }
    }
    const client = world.startClient("row-reader");
    for (const row of this.#rows) this.#check(client, row, "one");
    this.drain();
  }

  #store(client: ClientProcess, write: WriteMode): Row {
    const row: Row = { number: ++this.#lastNumber, state: "unknown" };
    const isPinned = this.world.isFull || this.chance.chance(0.5);
    const metadata = { staleMs: 0, loadMs: 0, tags: [tagOf(row.number)], isPinned };
    const value = withMetadata(encoder.encode("row"), VALUE_FORMAT.text, metadata);
    const change = {
      type: "set",
      value,
      format: VALUE_FORMAT.msgpack,
      ttlMs: 0,
      condition: "none",
      ifVersion: 0,
    } as const;
    this.call(client, { f: "write", key: keyOf(row), change, write }, ({ ok }) => {
      if (!ok) return;
      row.state = "stored";
      this.#rows.push(row);
    });
    return row;
  }

  #invalidate(client: ClientProcess, row: Row | undefined, then: () => void, extra = EXTRA_RULES): void {
    const numbers = Array.from({ length: extra }, () => ++this.#lastNumber).concat(row?.number ?? []);
    const names = this.chance.chance(0.5)
      ? { tags: numbers.map(tagOf), prefixes: [] }
      : { tags: [], prefixes: numbers.map(prefixOf) };
    const operation = { f: "invalidateMany", key: "", ...names } as const;
    const named = row?.state === "stored" ? row : undefined;
    if (named !== undefined) named.state = "unknown";
    this.call(client, { ...operation, version: 0 }, (first) => {
      if (!first.ok) return then();
      this.call(client, { ...operation, version: Number(first.outcome) }, ({ ok }) => {
        if (ok && named !== undefined) named.state = "invalidated";
        then();
      });
    });
  }

  #check(client: ClientProcess, row: Row, read: ReadMode): void {
    const { state } = row;
    this.call(client, { f: "get", key: keyOf(row), read }, (result) => {
      if (result.ok && row.state === state) this.#judge(row, result.value !== undefined, `in mode ${read}`);
    });
  }

  #judge(row: Row, isFound: boolean, where: string): void {
    this.count(`${row.state} rows checked`);
    if (isFound && row.state === "invalidated")
      throw new Violation(STAYS_GONE, `${keyOf(row)} is found ${where}`);
    if (!isFound && row.state === "stored" && !this.mayLoseRows)
      throw new Violation(STAYS, `${keyOf(row)} is missing ${where}`);
  }
}
