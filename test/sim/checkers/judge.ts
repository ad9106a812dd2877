// The end of a run: faults stop, the cluster must stabilize in time and its replicas must converge. Then
// every key is read once more, and the checkers examine the whole history.

import { checkLookersAtRest, judgeLookers } from "../callers/lookers.ts";
import type { Settled } from "../world/client-adapter.ts";
import type { World } from "../world/world.ts";
import { checkChanges } from "./changes.ts";
import { findDivergence } from "./convergence.ts";
import { checkCounter } from "./counters.ts";
import { isFreshRead } from "./default-reads.ts";
import type { Recorded } from "./history.ts";
import { withoutEvictedMisses } from "./misses.ts";
import { checkLinearizable, checkNoExpiredReads, checkNoPhantoms, checkNoStaleReads } from "./registers.ts";
import { UNDECIDED, Violation } from "./violation.ts";
import { isAsync, withoutWeakReads } from "./weak-modes.ts";

/** The guarantees to check at the end of a run. A scenario relaxes those that its faults may break. */
export interface Promises {
  /** Whether the faults take most replicas of some slots, which nodes must then empty. @default false */
  readonly losesMostReplicas?: boolean;
  /** Whether quorum reads and writes of plain keys must be linearizable. @default true */
  readonly isLinearizable?: boolean;
  /** Whether default reads of counters and changes must be linearizable too. @default false */
  readonly isReadOneCurrent?: boolean;
  /** How long after its expiry a value may still be read. @default 1000 */
  readonly expiryAllowanceMs?: number;
  /** The time that the cluster gets to stabilize after the faults stop. @default 60000 */
  readonly settleMs?: number;
  /** The time that replicas get to converge once the cluster is stable. @default 30000 */
  readonly convergeMs?: number;
}

/** Ends a run: stops callers and faults, waits for convergence, reads every key and checks the history. */
export function finish(world: World, promises: Promises = {}): void {
  restoreService(world, promises);
  if (world.eventCounts.has("discarding") && promises.losesMostReplicas !== true)
    throw new Violation("no acknowledged write lost", "a node emptied slots although most replicas survived");
  judge(world, promises);
  world.transfers?.check();
  if (promises.isLinearizable ?? true) world.nearReaders?.check();
  if (world.hasLookers) {
    judgeLookers(world);
    checkLookersAtRest(world);
  }
}

/** Stops callers and faults, and checks that replicas agree and that every key can be read. */
export function restoreService(world: World, promises: Promises = {}): void {
  world.drainWorkloads();
  world.healAll();
  world.network.profile = { ...world.network.profile, lossChance: 0, duplicateChance: 0 };
  world.awaitSettled("the cluster to come to rest", promises.settleMs ?? 60_000);
  awaitAgreement(world, promises);
  readEverything(world);
}

/** Waits until, for every key in the history, all replicas hold the same entry. */
function awaitAgreement(world: World, { convergeMs = 30_000 }: Promises): void {
  const boundMs = convergeMs;
  const keys = [...world.history.byKey().keys()];
  if (world.runUntil(() => findDivergence(world, keys).length === 0, boundMs)) return;
  const divergent = findDivergence(world, keys);
  throw new Violation(
    "convergence",
    `${divergent.length} of ${keys.length} keys differ between replicas after ${boundMs} ms of quiet:\n${divergent.slice(0, 10).join("\n")}`,
    world.queue.count,
  );
}

/** One quorum read of each key by a new client; each must be answered. */
export function readEverything(world: World): void {
  const reader = world.startClient(`reader${world.clients.size}`);
  for (const key of [...world.history.byKey().keys()]) {
    const operation = { f: "get", key, read: "quorum" } as const;
    const recorded = world.history.begin(reader.host, reader.host, operation, world.nowMs);
    let settled: Settled | undefined;
    reader.call(operation, 5000, (result) => {
      settled = result;
      world.history.end(recorded, result, world.nowMs);
    });
    world.await(`the last read of ${key}`, () => settled !== undefined, 6000);
    if (settled?.ok === false) {
      throw new Violation("liveness", `the last read of ${key} failed: ${settled.code} ${settled.message}`);
    }
  }
}

/** Runs the history checkers on every key. @throws {Violation} at the first violated guarantee */
export function judge(world: World, promises: Promises): void {
  world.keepsEntries = true;
  const registers = new Map<string, Recorded[]>();
  const expiring = new Map<string, Recorded[]>();
  const conditional = new Map<string, Recorded[]>();
  const isReadBound = ({ operation }: Recorded) =>
    promises.isReadOneCurrent === true ||
    (operation.f === "get" && (operation.read === "quorum" || isFreshRead(world, operation)));
  for (const [key, all] of world.history.byKey()) {
    const kind = /-([a-z])[^-]*$/.exec(key)?.[1];
    const isPlain = kind === "r" || kind === "t" || kind === "a";
    const operations = isPlain ? withoutEvictedMisses(world, all, isReadBound) : all;
    if (kind === "r") registers.set(key, operations);
    if (kind === "t") expiring.set(key, operations);
    if (kind === "a") conditional.set(key, operations);
    const isAtomic = !operations.some(isAsync);
    const bound = promises.isReadOneCurrent === true ? operations : withoutWeakReads(operations);
    if (kind === "m" && isAtomic && (promises.isLinearizable ?? true) && checkChanges(key, bound))
      world.count(UNDECIDED);
    if (kind !== "n" && kind !== "o") continue;
    world.checkOrExcuse(
      "counter evicted",
      world.evicted.of(key).length > 0,
      () => checkCounter(key, isAtomic ? bound : operations, isAtomic),
      () => checkCounter(key, operations, false),
    );
  }
  checkNoPhantoms(new Map([...registers, ...expiring, ...conditional]));
  const isInTime = (recorded: Recorded) => recorded.operation.f !== "get" || !world.isClockLate(recorded);
  const timed = [...expiring].map(([key, operations]) => [key, operations.filter(isInTime)] as const);
  const { expiryAllowanceMs = 1000 } = promises;
  world.checkOrExcuse(
    "expired read, late clock",
    true,
    () => checkNoExpiredReads(expiring, expiryAllowanceMs),
    () => checkNoExpiredReads(new Map(timed), expiryAllowanceMs),
  );
  const isBinding = ({ operation }: Recorded) => "write" in operation && operation.write !== "async";
  checkNoStaleReads("no acknowledged write lost", registers, {
    isWriteBinding: isBinding,
    isReadBound,
  });
  if (promises.isLinearizable ?? true) {
    const unknown = checkLinearizable(quorumOnly(registers));
    if (unknown.length > 0) world.count(UNDECIDED, unknown.length);
  }
}

/** Drops the keys that had asynchronous writes, and the single-replica reads of the other keys. */
function quorumOnly(byKey: ReadonlyMap<string, readonly Recorded[]>): Map<string, Recorded[]> {
  const result = new Map<string, Recorded[]>();
  for (const [key, operations] of byKey) {
    if (!operations.some(isAsync)) result.set(key, withoutWeakReads(operations));
  }
  return result;
}
