// Question: how even is the ring of many members, and how much does a join move?
// Baseline: a ring of five. Ideal: every member has the mean of copies, and a join moves the joiner's share.
//
// Run: `npm run bench -- scale-ring [MEMBERS,...]`. `bench/micro/ring.ts` has what a ring costs.

import { pathToFileURL } from "node:url";
import type { MemberId } from "../../src/base/ids.ts";
import { parsePositiveInteger } from "../../src/benchmarks/arguments.ts";
import { Ring, type RingMember, ringParameters } from "../../src/core/ring/ring.ts";
import { idealMovedCopiesShare, movedCopiesShare } from "../../src/core/ring/ring-diff.ts";
import { loadHashes } from "../../src/io/hashes.ts";

/** Sizes from one machine to the largest ring, nearly: one more joins. */
export const RING_SIZES: readonly number[] = [5, 20, 50, 100, 300, 1_000];
const REPLICAS = 3;
/** Joins of other names; what one moves differs by some percent. */
const JOINS = 4;

/** One ring; all ratios are 1 in the ideal. */
export interface RingRow {
  readonly members: number;
  readonly zones: number;
  /** Copies that a join moves over the joiner's share: the mean of four joins. */
  readonly moved: number;
  /** Copies of the member that has most over the mean. */
  readonly fullest: number;
  /** The same of first copies. */
  readonly fullestOwner: number;
}

/** Measures a ring of equal members, in equal zones as far as they divide, and joins to it. */
export async function measureRing(members: number, zones: number): Promise<RingRow> {
  const hashes = await loadHashes();
  const memberOf = (index: number, name = `node-${index + 1}`): RingMember => {
    return { id: name as MemberId, weight: 1, zone: zones === 1 ? "" : `zone-${index % zones}` };
  };
  const present = Array.from({ length: members }, (_, index) => memberOf(index));
  const build = (all: readonly RingMember[]) => Ring.build(all, ringParameters(REPLICAS), hashes);
  const ring = build(present);
  let moved = 0;
  for (let join = 0; join < JOINS; join++) {
    const next = build([...present, memberOf(members, `joiner-${join}`)]);
    moved += movedCopiesShare(ring, next) / idealMovedCopiesShare(ring, next) / JOINS;
  }
  const overMean = (counts: readonly number[]) =>
    (Math.max(...counts) * members) / counts.reduce((sum, count) => sum + count, 0);
  return {
    ...{ members, zones, moved },
    fullest: overMean(ring.members.map(({ id }) => ring.slotsReplicatedBy(id))),
    fullestOwner: overMean(ring.members.map(({ id }) => ring.slotsOwnedBy(id))),
  };
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  const given = process.argv[2]?.split(",").map((size) => parsePositiveInteger("members", size));
  console.log("members   zones   moved by a join   fullest, copies   fullest, first copies");
  for (const zones of [1, 3]) {
    for (const size of given ?? RING_SIZES) {
      const { moved, fullest, fullestOwner } = await measureRing(size, zones);
      const ratios = [moved.toFixed(2).padStart(18), fullest.toFixed(2).padStart(18)];
      console.log(
        `${String(size).padStart(7)}${String(zones).padStart(8)}${ratios.join("")}${fullestOwner.toFixed(2).padStart(24)}`,
      );
    }
  }
}
