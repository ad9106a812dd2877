// Callers that scan and count all keys, and change the TTLs of their own keys. They have their own client and
// random generators, so they do not change a seed's other random choices.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { describeRecorded, type Recorded } from "../checkers/history.ts";
import { checkCount, checkScan, checkTouched } from "../checkers/lookers.ts";
import { Violation } from "../checkers/violation.ts";
import type { Operation, Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { ACCOUNTS } from "./transfers.ts";

/** Whether this seed has callers that scan keys and change TTLs. Half of the seeds do. */
export function drawsLookers(seed: number): boolean {
  return prngFor(seed, "lookers").chance(0.5);
}

const NAME = "look";
const TIMEOUT_MS = 2_000;
/** TTLs are much longer than the tolerated clock error, so that early expiry can be detected. */
const TTL_MS_MIN = 1_500;
const TTL_MS_MORE = 4_000;
/** The usual upper limit of a caller's pause between two calls. */
const PAUSE_MS_MAX = 400;

/** The maximum number of attempts for each of the final calls. */
const ASKED_MAX = 3;

/** Runs one caller that scans and counts keys, and one that changes its own key's TTL. */
export class Lookers {
  readonly #world: World;
  readonly #client: ClientProcess;
  readonly #chance: Prng;
  /** Numbers the key whose TTL is changed. A new key is used after each unknown outcome. */
  #lives = 0;
  #values = 0;
  #isStopped = false;
  #active = 0;

  constructor(world: World) {
    this.#world = world;
    this.#client = world.startClient(`${NAME}er`);
    this.#chance = prngFor(world.seed, "lookers' calls");
    this.#walk();
    this.#touch();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** The number of calls in flight. */
  get active(): number {
    return this.#active;
  }

  #walk(): void {
    const f = this.#chance.chance(0.7) ? "scan" : "count";
    this.#call("walker", { f, key: "" }, () => this.#walk());
  }

  #touch(): void {
    const key = `${NAME}-x${this.#lives}`;
    const ttlMs = TTL_MS_MIN + this.#chance.below(TTL_MS_MORE);
    const value = `${NAME}:${++this.#values}`;
    const operations: readonly Operation[] = [
      { f: "set", key, value, write: "quorum", ttlMs, condition: "none" },
      { f: "touch", key, ttlMs, write: "quorum" },
      { f: "touch", key, ttlMs, write: "quorum" },
      { f: "get", key, read: "quorum" },
      { f: "get", key, read: "quorum" },
      { f: "delete", key, write: "quorum" },
    ];
    this.#call("toucher", this.#chance.pick(operations)!, ({ type }) => {
      if (type === "info") this.#lives++;
      this.#touch();
    });
  }

  #call(caller: string, operation: Operation, next: (recorded: Recorded) => void): void {
    const { queue, history } = this.#world;
    // Occasionally pause for long enough that a TTL runs out.
    const pauseMs = this.#chance.below(this.#chance.chance(0.1) ? 8_000 : PAUSE_MS_MAX);
    queue.after(pauseMs, () => {
      if (this.#isStopped) return;
      const recorded = history.begin(
        `${NAME} ${caller} ${this.#lives}`,
        this.#client.host,
        operation,
        queue.nowMs,
      );
      this.#active++;
      this.#client.call(operation, TIMEOUT_MS, (settled) => {
        this.#active--;
        history.end(recorded, settled, queue.nowMs);
        next(recorded);
      });
    });
  }
}

/** Checks the scans, key counts and TTL changes of a run. @throws {Violation} */
export function judgeLookers(world: World): void {
  const { operations } = world.history;
  const touched = new Map<string, Recorded[]>();
  for (const recorded of operations) {
    const { key, f } = recorded.operation;
    if (f === "scan")
      checkScan(recorded, operations, (missing) =>
        world.excuses("key not listed, evicted", world.evicted.of(missing).length > 0),
      );
    if (f === "count")
      checkCount(recorded, operations, (world.transfers === undefined ? 0 : ACCOUNTS) + world.fillersWritten);
    if (!key.startsWith(`${NAME}-x`)) continue;
    const list = touched.get(key);
    if (list === undefined) touched.set(key, [recorded]);
    else list.push(recorded);
  }
  for (const [key, list] of touched) {
    const isEvicting = world.evicted.of(key).length > 0;
    world.checkOrExcuse(
      "touched key, evicted or late clock",
      true,
      () => checkTouched(list, { isEvicting: false, isClockLate: () => false }),
      () => checkTouched(list, { isEvicting, isClockLate: (recorded) => world.isClockLate(recorded) }),
    );
  }
}

/**
 * Checks that, on an idle cluster, a scan returns exactly the existing keys and the key count matches. Keys
 * with a TTL are exempt.
 *
 * @throws {Violation}
 */
export function checkLookersAtRest(world: World): void {
  const client = world.startClient(`${NAME}-last`);
  // Retry, because even without faults a network delay can make a connection time out.
  const ask = (operation: Operation): Extract<Settled, { ok: true }> => {
    let why = "";
    for (let asked = 0; asked < ASKED_MAX; asked++) {
      const settled = settle(world, client, operation);
      if (settled.ok) return settled;
      why = `${settled.code} ${settled.message}`;
    }
    throw new Violation("liveness", `the last ${operation.f} failed: ${why}`, world.queue.count);
  };
  // A client learns the ring only with its first reply, so make one call before the scan.
  ask({ f: "get", key: `${NAME}-x0`, read: "quorum" });
  const found = new Set(ask({ f: "scan", key: "" }).keys);
  const count = Number(ask({ f: "count", key: "" }).outcome);
  let expiring = 0;
  for (const [key, list] of world.history.byKey()) {
    if (list.some(({ operation }) => "ttlMs" in operation && operation.ttlMs > 0)) {
      expiring++;
      continue;
    }
    // The last read of each key was made after the faults had stopped, so it shows the final state.
    const last = list.findLast(({ operation, type }) => operation.f === "get" && type === "ok");
    if (last === undefined) continue;
    const isThere = last.value !== undefined;
    if (found.has(key) !== isThere) {
      const text = found.has(key) ? "was found by a walk" : "was not found by a walk";
      throw new Violation(
        "a walk finds what is there",
        `${key} ${text}: ${describeRecorded(last)}`,
        world.queue.count,
      );
    }
  }
  if (Math.abs(count - found.size) > expiring) {
    const text = `${count} keys were counted, ${found.size} found, and ${expiring} may expire`;
    throw new Violation("a count is right at rest", text, world.queue.count);
  }
}

function settle(world: World, client: ClientProcess, operation: Operation): Settled {
  const settled: Settled[] = [];
  // The SDK's timeout applies to each page of a scan. Here it covers hundreds of small pages, read in turn.
  const timeoutMs = operation.f === "scan" ? 30_000 : 5_000;
  client.call(operation, timeoutMs, (result) => settled.push(result));
  world.await(`the last ${operation.f}`, () => settled.length > 0, timeoutMs + 1_000);
  return settled[0]!;
}
