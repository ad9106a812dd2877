// How evenly are copies spread with zones and weights, and how many does a join move?
//
// `fullest` is the most copies on a member over its share by weight. `moved` is the copies that change hands
// when one node joins, over those that the new node gets. Both are ideally 1, and neither depends on the
// machine. Run with `npm run bench -- placement`.

import { type MemberId, SLOT_COUNT } from "../../src/base/ids.ts";
import { renderTable } from "../../src/base/text/text-table.ts";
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

function machines(name: string, weights: readonly number[]): string[] {
  return row(
    name,
    weights.map((weight, index) => member(index, { weight })),
    member(weights.length),
  );
}

/** The new node joins the last zone. */
function zones(sizes: readonly number[]): string[] {
  const names = sizes.flatMap((size, index) => Array<string>(size).fill(`z${index}`));
  const members = names.map((zone, index) => member(index, { zone }));
  return row(`zones of ${sizes.join(", ")}`, members, member(names.length, { zone: names.at(-1)! }));
}

const rows = [
  ...[4, 10, 30, 100].map((count) => machines(`${count} machines`, Array<number>(count).fill(1))),
  machines("6 machines, one of weight 2", [2, 1, 1, 1, 1, 1]),
  ...[3, 10, 33, 100].map((size) => zones([size, size, size])),
  ...[
    [3, 3, 3, 1],
    [3, 2, 1],
    [3, 3, 1],
    [5, 1],
  ].map(zones),
];
const columns = ["layout", "fullest", "moved", "tolerates"].map((title) => ({ title }));
console.log(renderTable(columns, rows).join("\n"));
