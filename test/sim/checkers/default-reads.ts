// Checks that a default read sees every acknowledged quorum write, unless there are two clusters.

import type { World } from "../world/world.ts";
import { describeRecorded, type Recorded } from "./history.ts";
import { withoutEvictedMisses } from "./misses.ts";
import { findStaleReads } from "./registers.ts";
import { Violation } from "./violation.ts";

/** Whether the read has the default options, under which it is fresh or fails. */
export function isFreshRead(world: World, operation: Recorded["operation"]): boolean {
  const isDefault = operation.f === "get" && operation.read === "one" && operation.readFrom === undefined;
  return (
    isDefault &&
    [...world.nodes.values()].every(({ options }) => (options?.defaultWrite ?? "quorum") === "quorum")
  );
}

/** Misses are checked only if the scenario promises to keep its entries. @throws {Violation} */
export function checkDefaultReads(world: World): void {
  const { history, circumstances } = world.defaultReaders;
  const byKey = world.history.byKey();
  const isBinding = ({ operation }: Recorded) => "write" in operation && operation.write !== "async";
  for (const [key, all] of history.byKey()) {
    const reads = all.filter(
      ({ type, value }) => type === "ok" && (value !== undefined || world.keepsEntries),
    );
    const writes = byKey.get(key)?.filter(({ operation }) => operation.f !== "get");
    // The scenario has started a new history since.
    if (writes === undefined) continue;
    const operations = withoutEvictedMisses(world, [...writes, ...reads], () => false);
    world.count("sim: default reads checked", operations.length - writes.length);
    const isBound = ({ operation }: Recorded) => isFreshRead(world, operation);
    for (const { read, missed } of findStaleReads(operations, isBinding, isBound)) {
      const { clusters, lists } = circumstances.get(read)!;
      if (world.excuses("stale read, two clusters", clusters > 1)) continue;
      const replicas = [...new Set(lists.map(String))].join(" or ");
      throw new Violation(
        "default reads are current",
        `${describeRecorded(read)}\nmissed ${describeRecorded(missed)}\non ${replicas}`,
      );
    }
  }
}
