// The dashboard's keys panel: key lookup, hot keys, largest keys and usage by prefix.

import type { ClusterReport, KeyReport, NodeReport } from "../report.ts";
import { byId, fill, make } from "./dom.ts";
import { textOfValue } from "./value.ts";
import { words } from "./words.ts";

const SHOWN = 8;

/** Attaches the lookup form's handler. */
export function startLookup(): void {
  const [form, input, found] = [
    byId<HTMLFormElement>("lookup"),
    byId<HTMLInputElement>("key"),
    byId("found"),
  ];
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const key = input.value;
    found.replaceChildren("Looking…");
    look(key).then(
      (report) => found.replaceChildren(...factsOf(report)),
      (error: Error) => found.replaceChildren(error.message),
    );
  });
}

async function look(key: string): Promise<KeyReport> {
  const answer = await fetch(`/page/key?key=${encodeURIComponent(key)}`);
  if (!answer.ok) throw new Error(await answer.text());
  return (await answer.json()) as KeyReport;
}

function factsOf(report: KeyReport): readonly Node[] {
  const { outcome, slot, replicas, ttlMs = 0, tags = [], version, bytes = 0, format } = report;
  if (outcome === "forbidden") return [new Text("Your user may not read this key.")];
  const facts: (readonly [string, string])[] = [["replicas", `${replicas.join(", ")} (slot ${slot})`]];
  if (outcome === "failed") facts.push(["not read", report.reason ?? ""]);
  if (outcome === "absent") facts.push(["value", "none"]);
  if (outcome === "found") {
    facts.push(
      ["time left", ttlMs === 0 ? "no expiry" : words.duration(ttlMs)],
      ["version", String(version)],
    );
    if (tags.length > 0) facts.push(["tags", tags.join(", ")]);
    facts.push(["size", `${words.bytes(bytes)}, ${format}`]);
  }
  const list = make(
    "dl",
    {},
    ...facts.flatMap(([name, text]) => [make("dt", {}, name), make("dd", {}, text)]),
  );
  return outcome === "found" ? [list, make("pre", { tabindex: "0" }, textOfValue(report))] : [list];
}

/** The lists below the form. */
export function showCensus({ nodes }: ClusterReport): void {
  const reads = nodes.map(({ samples }) => samples.reduce((sum, { hits, misses }) => sum + hits + misses, 0));
  const all = reads.reduce((sum, count) => sum + count, 0);
  // Weight each node by its share of all reads, or equally while there are no reads.
  const weights = reads.map((count) => (all === 0 ? 1 / Math.max(1, nodes.length) : count / all));
  if (all > 0 || lastBusiest.length === 0)
    lastBusiest = summed(nodes, ({ busiest }, index) =>
      busiest.map(([key, share]) => [key, share * weights[index]!]),
    );
  list("busiest", lastBusiest, words.share);
  const largest = new Map(nodes.flatMap((node) => node.largest));
  list("largest", highest([...largest]), words.bytes);
  const bytes = summed(nodes, ({ prefixes }) => prefixes.map((each) => [each.prefix, each.bytes]));
  const keys = new Map(summed(nodes, ({ prefixes }) => prefixes.map((each) => [each.prefix, each.keys])));
  const prefixes = bytes.map(
    ([prefix, sum]) =>
      [prefix || "(others)", `${words.rate(keys.get(prefix) ?? 0)} keys, ${words.bytes(sum)}`] as const,
  );
  fill(byId("prefixes"), prefixes, () => items(prefixes));
}

let lastBusiest: readonly (readonly [string, number])[] = [];

function list(
  id: string,
  pairs: readonly (readonly [string, number])[],
  word: (value: number) => string,
): void {
  const lines = pairs.map(([key, value]) => [key, word(value)] as const);
  fill(byId(id), lines, () => items(lines));
}

function items(lines: readonly (readonly [name: string, text: string])[]): readonly Node[] {
  if (lines.length === 0) return [make("li", {}, "none yet")];
  return lines.map(([name, text]) =>
    make("li", {}, make("code", { title: name }, name), make("span", {}, text)),
  );
}

function summed(
  nodes: readonly NodeReport[],
  pairsOf: (node: NodeReport, index: number) => readonly (readonly [string, number])[],
): readonly (readonly [string, number])[] {
  const sums = new Map<string, number>();
  for (const [index, node] of nodes.entries())
    for (const [name, value] of pairsOf(node, index)) sums.set(name, (sums.get(name) ?? 0) + value);
  return highest([...sums]);
}

function highest(pairs: readonly (readonly [string, number])[]): readonly (readonly [string, number])[] {
  return [...pairs].sort((a, b) => b[1] - a[1]).slice(0, SHOWN);
}
