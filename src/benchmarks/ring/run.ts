// Ring benchmark. Question: how evenly are copies spread, and how many move when a node joins or is removed?
// Baseline: modulo hashing. Ideal: every node holds its share, and only the copies of that one node move.
// The figures are computed with the cluster's own ring, and do not depend on the machine.

import { columnsOf, countOf, formatPercent, renderTable } from "../../base/text/text-table.ts";
import { RING_MEMBERS_MAX } from "../../core/ring/ring.ts";
import { loadHashes } from "../../io/hashes.ts";
import { maybeSaveChart } from "../svg.ts";
import { ringChart } from "./chart.ts";
import { buildRings, type Figures, figuresOf } from "./layouts.ts";

/** Leaves room for the node that joins. */
const NODES_MAX = RING_MEMBERS_MAX - 1;
/** More sizes are refused: all their rings are held at once. */
const SIZES_MAX = 128;

interface Settings {
  /** For each ring, the number of nodes in each zone. */
  readonly layouts: readonly (readonly number[])[];
  readonly replicas: number;
  readonly weights: readonly number[];
  readonly svgFile: string;
  readonly isJson: boolean;
}

/** Runs `ringhold bench ring`. Returns false if the chart cannot be written. */
export async function runRing(settings: Settings): Promise<boolean> {
  const { layouts, replicas, weights, svgFile, isJson } = settings;
  const hashes = await loadHashes();
  const rings = layouts.map((zones) => buildRings({ zones, replicas, weights }, hashes));
  const results = rings.map(figuresOf);
  const text = isJson ? JSON.stringify({ replicas, weights, results }) : render(results, replicas);
  process.stdout.write(`${text}\n`);
  return svgFile === "" || maybeSaveChart(ringChart(rings), settings);
}

function render(results: readonly Figures[], replicas: number): string {
  const changes = ["join moves", "removal moves"].flatMap((title) => [title, "at best", "modulo"]);
  const columns = columnsOf([], ["nodes", "fullest", ...changes]);
  const rows = results.map(({ nodes, zones, fullest, join, removal, tolerates }) => [
    zones.length === 0 ? `${nodes}` : `${nodes} (${zones.join("+")})`,
    fullest.toFixed(2),
    ...[join, removal].flatMap((each) =>
      each === null ? ["-", "-", "-"] : [each.moved, each.ideal, each.modulo].map(formatPercent),
    ),
    tolerates,
  ]);
  return [
    ...renderTable([...columns, { title: "tolerates" }], rows),
    "",
    "fullest    the most copies on one node, over its fair share",
    `moves      the share of all copies that go to another node, with --replicas ${replicas}`,
    "at best    if only the share of the new or removed node moved",
    "modulo     if a key were on node hash % nodes, and its other copies on the next nodes",
    "tolerates  the largest single failure after which every key can still be written",
  ].join("\n");
}

/** Returns the layouts for `--nodes` and `--zones`. @throws {Error} naming the option to change */
export function layoutsOf(sizes: Settings["layouts"], zoneCount: number | undefined): Settings["layouts"] {
  if (sizes.length > SIZES_MAX)
    throw new Error(`--nodes takes at most ${SIZES_MAX} sizes, received ${sizes.length}`);
  return sizes.map((zones) => {
    const nodes = zones.reduce((sum, each) => sum + each);
    if (nodes > NODES_MAX)
      throw new Error(`--nodes must be a whole number from 1 to ${NODES_MAX}, received ${nodes}`);
    if (zoneCount === undefined) return zones;
    if (zones.length > 1) throw new Error(`--nodes ${zones.join("+")} names its zones already: omit --zones`);
    if (zoneCount > nodes)
      throw new Error(`--zones ${zoneCount} is more than the ${countOf(nodes, "node")} of a size in --nodes`);
    return Array.from({ length: zoneCount }, (_, zone) => Math.ceil((nodes - zone) / zoneCount));
  });
}
