// Checks that a default read sees every acknowledged quorum write. Each excuse is one item under "Stale
// reads" in docs/guarantees.md, and its uses are counted.

import type { Circumstances } from "../callers/default-readers.ts";
import type { World } from "../world/world.ts";
import { describeRecorded, type Recorded } from "./history.ts";
import { withoutEvictedMisses } from "./misses.ts";
import { findStaleReads } from "./registers.ts";
import { Violation } from "./violation.ts";

/** What the manual means by "briefly". */
const BRIEFLY_MS = 5_000;

interface StaleRead extends Circumstances {
  readonly read: Recorded;
  readonly missed: Recorded;
}

const EXCUSES: Readonly<Record<string, (stale: StaleRead, world: World) => boolean>> = {
  "two clusters": ({ clusters }) => clusters > 1,
  "a replica was cut off": ({ read, lists }, { cuts }) =>
    cuts.some(
      ({ hosts, fromMs, untilMs }) =>
        fromMs <= read.returnMs &&
        read.callMs <= untilMs + BRIEFLY_MS &&
        lists.flat().some((id) => hosts.includes(id)),
    ),
  "the first replica got the write late": ({ read, missed, lists }, { connections }) =>
    read.callMs <= missed.returnMs + BRIEFLY_MS &&
    connections.late
      .of(missed.operation.key)
      .some(
        ({ to, sentMs, arrivedMs }) =>
          sentMs >= missed.callMs &&
          sentMs <= missed.returnMs &&
          arrivedMs > read.callMs &&
          lists.some(([first]) => first === to),
      ),
  "two replicas failed": ({ faultAgesMs }) => faultAgesMs.filter((ms) => ms <= BRIEFLY_MS).length > 1,
};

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
    for (const { read, missed } of findStaleReads(operations, isBinding)) {
      const stale = { read, missed, ...circumstances.get(read)! };
      if (
        Object.entries(EXCUSES).some(([name, applies]) =>
          world.excuses(`stale read, ${name}`, applies(stale, world)),
        )
      )
        continue;
      const replicas = [...new Set(stale.lists.map(String))].join(" or ");
      throw new Violation(
        "default reads are current",
        `${describeRecorded(read)}\nmissed ${describeRecorded(missed)}\non ${replicas}`,
      );
    }
  }
}
