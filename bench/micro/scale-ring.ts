// How evenly does a large hash ring spread data, and how much data does a join move?
//
// Baseline: a ring of five members. Ideal: all members store equal shares, and a join moves only the new
// member's share. For the CPU cost of a ring, see `bench/micro/ring.ts`.
//
// Run with `npm run bench -- scale-ring [MEMBERS,...]`.

import { pathToFileURL } from "node:url";
import type { MemberId } from "../../src/base/ids.ts";
import { parsePositiveInteger } from "../../src/benchmarks/arguments.ts";
import { Ring, type RingMember, ringParameters } from "../../src/core/ring/ring.ts";
import { idealMovedCopiesShare, movedCopiesShare } from "../../src/core/ring/ring-diff.ts";
import { loadHashes } from "../../src/io/hashes.ts";

/** The member counts to measure. The largest stays below the ring's limit, so that one more can join. */
export const RING_SIZES: readonly number[] = [5, 20, 50, 100, 300, 1_000];
const REPLICAS = 3;
/** The number of joins to average. The data moved varies by a few percent with the new member's name. */
const JOINS = 4;

/** The results for one ring size. Each ratio is ideally 1. */
export interface RingRow {
  readonly members: number;
  readonly zones: number;
  /** The data that a join moves, divided by the new member's fair share. The mean of four joins. */
  readonly moved: number;
  /** The largest number of hash slots that any member stores, divided by the mean. */
  readonly fullest: number;
  /** The largest number of hash slots for which any member is the first replica, divided by the mean. */
  readonly fullestOwner: number;
}

/** Measures the balance of a ring of equal members, spread evenly over zones, and what a join moves. */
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
