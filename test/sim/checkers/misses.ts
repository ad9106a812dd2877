// Checks that every miss of an acknowledged key has a cause: a delete, or the expiry or eviction of a value
// that no acknowledged write had replaced when the read began. The eviction of other keys is not a cause,
// except at the limit of the purge log (docs/api/limits.md, "Node memory").

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { majorityOf } from "../../../src/core/cluster/cluster-view.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { bareValue, isEvictionExempt } from "../../../src/core/shared/entry-metadata.ts";
import type { World } from "../world/world.ts";
import { describeRecorded, type Recorded } from "./history.ts";
import { Violation } from "./violation.ts";

/** How far the cluster's clocks may be ahead when a value expires. */
const EXPIRY_ALLOWANCE_MS = 1_000;

interface Eviction {
  readonly value: string;
  readonly atMs: number;
}

/** The values that stores have evicted for lack of memory, by key. */
export class EvictedValues {
  readonly #byKey = new Map<string, Eviction[]>();

  add(key: string, eviction: Eviction): void {
    const evictions = this.#byKey.get(key) ?? [];
    evictions.push(eviction);
    this.#byKey.set(key, evictions);
  }

  of(key: string): readonly Eviction[] {
    return this.#byKey.get(key) ?? [];
  }
}

/**
 * Called when a replica lacks a version, and its purge log has overflowed so that it cannot rule out having
 * purged a newer one. An ordinary value may then be discarded, unless a quorum of its holders is reachable.
 */
export function noteUnprovenValue(world: World, { key, version }: Pick<Entry, "key" | "version">): void {
  const { running, network } = world;
  const slot = slotOfKey(key);
  const holders = running.filter(({ store }) => store?.head(slot, key)?.version === version);
  const reachable = holders.filter(
    ({ id, isResponsive }) => isResponsive && running.every((other) => network.isConnected(id, other.id)),
  );
  if (reachable.length >= majorityOf(world.replicas)) return;
  const entry = holders[0]?.store?.peek(slot, key);
  if (entry?.value === undefined || isEvictionExempt(entry)) return;
  if (world.eviction === "volatile" && entry.expiresAt === 0) return;
  world.unproven.add(key, { value: new TextDecoder().decode(bareValue(entry).value), atMs: world.nowMs });
}

/**
 * Returns the operations of one key, without the misses that an eviction explains. The register checkers need
 * this, because they accept only a delete as the cause of a miss.
 *
 * @param isBound Whether a read must see every acknowledged write
 * @throws {Violation} at the first such read that misses without a cause
 */
export function withoutEvictedMisses(
  world: World,
  operations: readonly Recorded[],
  isBound: (read: Recorded) => boolean,
): Recorded[] {
  const writes = operations.filter(
    ({ operation, type, outcome }) =>
      type !== "fail" &&
      (operation.f === "set" ? outcome !== false : ["delete", "clear"].includes(operation.f)),
  );
  return operations.filter((read) => {
    if (read.operation.f !== "get" || read.type !== "ok" || read.value !== undefined) return true;
    const last = lastAcknowledged(writes, read);
    const current = writes.filter((write) => write.callMs <= read.returnMs && !isReplaced(write, last));
    if (
      world.excuses(
        "miss, evicted",
        current.some((write) => wasEvicted(world, write, read)),
      )
    )
      return false;
    if (last === undefined || !isBound(read) || current.some((write) => leavesNothing(write, read)))
      return true;
    if (
      world.excuses(
        "miss, full purge log",
        current.some((write) => isListed(world.unproven, write, read)),
      )
    )
      return false;
    if (
      world.excuses(
        "miss, wrong clock",
        current.some((write) => mayExpireEarly(world, write)),
      )
    )
      return true;
    const text = `${describeRecorded(read)}\nalthough nothing deleted, expired or evicted ${describeRecorded(last)}`;
    throw new Violation("every miss has a cause", text);
  });
}

/** Of the quorum writes that were acknowledged before the read began, the one that began last. */
function lastAcknowledged(writes: readonly Recorded[], read: Recorded): Recorded | undefined {
  return writes.findLast(
    ({ operation, type, returnMs }) =>
      type === "ok" && returnMs < read.callMs && "write" in operation && operation.write !== "async",
  );
}

function isReplaced(write: Recorded, last: Recorded | undefined): boolean {
  return last !== undefined && write !== last && write.type === "ok" && write.returnMs <= last.callMs;
}

export function wasEvicted(world: World, write: Recorded, read: Recorded): boolean {
  return isListed(world.evicted, write, read);
}

function isListed(values: EvictedValues, { operation }: Recorded, read: Recorded): boolean {
  if (operation.f !== "set") return false;
  return values
    .of(operation.key)
    .some(({ value, atMs }) => value === operation.value && atMs <= read.returnMs);
}

function leavesNothing({ operation, callMs }: Recorded, read: Recorded): boolean {
  if (operation.f !== "set") return true;
  return operation.ttlMs > 0 && callMs + operation.ttlMs - EXPIRY_ALLOWANCE_MS <= read.returnMs;
}

function mayExpireEarly(world: World, write: Recorded): boolean {
  if (write.operation.f !== "set" || write.operation.ttlMs === 0) return false;
  return world.isClockLate(write) || [...world.nodes.values()].some(({ loop }) => loop.clock.wasOff);
}
