// Builds the ring of a layout, and adds a node. Each result is a table row: the name, the fullest member over
// its share, the copies moved over those needed, and the failure that the layout tolerates.

import { type MemberId, SLOT_COUNT } from "../../src/base/ids.ts";
import { type LayoutMember, layoutOf, plannedRingOf } from "../../src/core/ring/layout.ts";
import { Ring, ringParameters } from "../../src/core/ring/ring.ts";
import { movedCopiesShare } from "../../src/core/ring/ring-diff.ts";
import { loadHashes } from "../../src/io/hashes.ts";

const REPLICAS = 3;
const COPIES = REPLICAS * SLOT_COUNT;
const hashes = await loadHashes();

function member(index: number, { zone = `machine.${index}`, weight = 1 } = {}): LayoutMember {
  return { id: `node-${index}` as MemberId, address: `host-${index}:7400`, zone, weight };
}

function row(name: string, members: readonly LayoutMember[], newcomer: LayoutMember): string[] {
  const before = plannedRingOf(Ring.build(members, ringParameters(REPLICAS), hashes), members, hashes);
  const after = plannedRingOf(before, [...members, newcomer], hashes);
  const loads = members.map(({ id }) => before.slotsReplicatedBy(id) / (COPIES * before.idealShare(id)));
  const moved = (COPIES * movedCopiesShare(before, after)) / after.slotsReplicatedBy(newcomer.id);
  return [name, Math.max(...loads).toFixed(2), moved.toFixed(2), layoutOf(before, members).tolerates];
}

export function machines(name: string, weights: readonly number[]): string[] {
  return row(
    name,
    weights.map((weight, index) => member(index, { weight })),
    member(weights.length),
  );
}

/** The new node joins the last zone. */
export function zones(sizes: readonly number[]): string[] {
  const names = sizes.flatMap((size, index) => Array<string>(size).fill(`z${index}`));
  const members = names.map((zone, index) => member(index, { zone }));
  return row(`zones of ${sizes.join(", ")}`, members, member(names.length, { zone: names.at(-1)! }));
}
