// Ring benchmark. Question: how evenly are copies spread, and how many move when a node joins or is removed?
// Baseline: modulo hashing. Ideal: every node holds its share, and only the copies of that one node move.
// The figures are computed with the cluster's own ring, and do not depend on the machine.

import { parseArgs } from "node:util";
import { type Column, countOf, formatPercent, renderTable } from "../../base/text/text-table.ts";
import { RING_MEMBERS_MAX } from "../../core/ring/ring.ts";
import { loadHashes } from "../../io/hashes.ts";
import { parsePositiveInteger, parseReplicas, runBenchmark } from "../arguments.ts";
import { maybeSaveChart } from "../svg.ts";
import { RING_USAGE } from "../usage.ts";
import { ringChart } from "./chart.ts";
import { buildRings, type Figures, figuresOf } from "./layouts.ts";

/** Leaves room for the node that joins. */
const NODES_MAX = RING_MEMBERS_MAX - 1;
/** More sizes are refused: all their rings are held at once. */
const SIZES_MAX = 128;
const WEIGHT_MAX = 64;

const OPTIONS = {
  nodes: { type: "string", default: "5,10,50" },
  replicas: { type: "string" },
  zones: { type: "string" },
  weights: { type: "string" },
  svg: { type: "string", default: "" },
  json: { type: "boolean", default: false },
} as const;

interface Settings {
  /** For each ring, the number of nodes in each zone. */
  readonly layouts: readonly (readonly number[])[];
  readonly replicas: number;
  readonly weights: readonly number[];
  readonly svgFile: string;
  readonly isJson: boolean;
}

/** Runs `ringhold bench ring`, and returns the exit code. */
export function runRing(args: readonly string[]): Promise<number> {
  return runBenchmark({ help: RING_USAGE, read: readSettings, run: measure }, args);
}

async function measure(settings: Settings): Promise<void> {
  const { layouts, replicas, weights, svgFile, isJson } = settings;
  const hashes = await loadHashes();
  const rings = layouts.map((zones) => buildRings({ zones, replicas, weights }, hashes));
  const results = rings.map(figuresOf);
  const text = isJson ? JSON.stringify({ replicas, weights, results }) : render(results, replicas);
  process.stdout.write(`${text}\n`);
  if (svgFile !== "" && !maybeSaveChart(ringChart(rings), settings)) process.exitCode = 1;
}

function render(results: readonly Figures[], replicas: number): string {
  const titles = [
    "nodes",
    "fullest",
    "join moves",
    "at best",
    "modulo",
    "removal moves",
    "at best",
    "modulo",
  ];
  const columns: Column[] = titles.map((title) => ({ title, align: "right" }));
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

function readSettings(args: readonly string[]): Settings {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const zoneCount = values.zones === undefined ? undefined : parsePositiveInteger("zones", values.zones);
  const sizes = itemsOf(values.nodes);
  if (sizes.length > SIZES_MAX)
    throw new Error(`--nodes takes at most ${SIZES_MAX} sizes, received ${sizes.length}`);
  const weights = values.weights === undefined ? [] : itemsOf(values.weights);
  return {
    layouts: sizes.map((size) => parseLayout(size, zoneCount)),
    replicas: parseReplicas(values.replicas),
    weights: weights.map((weight) => parsePositiveInteger("weights", weight, WEIGHT_MAX)),
    svgFile: values.svg,
    isJson: values.json,
  };
}

/** Splits a list. PowerShell turns the commas of an unquoted argument into spaces. */
function itemsOf(list: string): string[] {
  return list.replaceAll(/\s*\+\s*/g, "+").match(/[^\s,]+/g) ?? [list];
}

/** Parses one size, such as `10` or `3+3+1`, to the number of nodes in each zone. */
function parseLayout(size: string, zoneCount: number | undefined): number[] {
  // In a list, 1,024 would be two sizes.
  if (/^0\d/.test(size))
    throw new Error(`--nodes is a list: write a size without a comma, received ,${size}`);
  const zones = size.split("+").map((part) => parsePositiveInteger("nodes", part, NODES_MAX));
  const nodes = parsePositiveInteger("nodes", `${zones.reduce((sum, each) => sum + each)}`, NODES_MAX);
  if (zoneCount === undefined) return zones;
  if (zones.length > 1) throw new Error(`--nodes ${size} names its zones already: omit --zones`);
  if (zoneCount > nodes)
    throw new Error(`--zones ${zoneCount} is more than the ${countOf(nodes, "node")} of a size in --nodes`);
  return Array.from({ length: zoneCount }, (_, zone) => Math.ceil((nodes - zone) / zoneCount));
}
