// How evenly the ring spreads copies, from `ringhold bench ring`. This is computed, so one round is enough.

import { buildRings, figuresOf } from "../../../src/benchmarks/ring/layouts.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import type { Table } from "../table.ts";

const LAYOUTS = [[10], [100], ...[3, 33, 100].map((size) => [size, size, size])];

export async function measure(): Promise<Table> {
  const hashes = await loadHashes();
  const rows = LAYOUTS.map((zones) => {
    const { nodes, fullest, join } = figuresOf(buildRings({ zones, replicas: 3 }, hashes));
    const name = zones.length === 1 ? `${nodes} machines` : `zones of ${zones.join(", ")}`;
    return [name, fullest.toFixed(2), (join.moved / join.ideal).toFixed(2)];
  });
  return {
    head: ["layout", "fullest node over its share", "copies moved by a join over those needed"],
    rows,
  };
}
