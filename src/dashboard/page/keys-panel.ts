// The dashboard's keys panel: key total, lookup and search, hot keys, largest keys and usage by prefix.

import { escapeControls, escapeWithinLines } from "../../base/text/escape-controls.ts";
import { countOf } from "../../base/text/text-table.ts";
import { estimateHotKeys, estimateKeys, estimatePrefixes, readsOf } from "../cluster-totals.ts";
import type { ClusterReport, KeyReport, SearchReport } from "../node-and-cluster-reports.ts";
import { byId, fill, make, setText } from "./dom.ts";
import { failureOf, formats } from "./formats.ts";
import { textOfValue } from "./value-preview.ts";

const SHOWN = 8;
/** Timeout for a key lookup or search. It is longer than the node's own time limit for a search. */
const ANSWER_MS_MAX = 10_000;

type Ranking = readonly (readonly [name: string, value: number])[];

/** Attaches the handler of the form that looks up a key or searches by prefix. */
export function startLookup(): void {
  byId("lookup").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = byId<HTMLInputElement>("key").value;
    for (const id of ["matches", "found"]) byId(id).replaceChildren();
    if (event.submitter?.id !== "search") lookUp(text);
    else void load(byId("matches"), `/page/search?${new URLSearchParams({ prefix: text })}`, matchesOf);
  });
}

function lookUp(key: string): void {
  void load(byId("found"), `/page/key?${new URLSearchParams({ key })}`, factsOf);
}

/** Fetches JSON and renders it into `target`. A late response is not shown if a newer request has started. */
async function load<T>(target: Element, url: string, render: (report: T) => readonly Node[]): Promise<void> {
  const placeholder = make("p", {}, "Looking…");
  target.replaceChildren(placeholder);
  try {
    const answer = await fetch(url, { signal: AbortSignal.timeout(ANSWER_MS_MAX) });
    if (!answer.ok) throw new Error(await answer.text());
    placeholder.replaceWith(...render((await answer.json()) as T));
  } catch (error) {
    setText(placeholder, failureOf(error, ANSWER_MS_MAX));
  }
}

function matchesOf({ keys, hasMore, problem }: SearchReport): readonly Node[] {
  const count = countOf(keys.length, "key");
  const summary = hasMore ? `${count} shown, and more match: use a longer prefix.` : `${count} found.`;
  const buttons = keys.map((key) => {
    const button = make("button", { type: "button" }, codeOf(key));
    button.addEventListener("click", () => lookUp(key));
    return make("li", {}, button);
  });
  return [
    make("p", {}, problem === undefined ? summary : `${summary} ${problem}.`),
    make("ul", {}, ...buttons),
  ];
}

function factsOf(report: KeyReport): readonly Node[] {
  const { outcome, slot, replicas, ttlMs = 0, tags = [], version, bytes = 0, format } = report;
  if (outcome === "forbidden") return [new Text("Your user may not read this key.")];
  const facts: (readonly [string, string])[] = [
    ["key", report.key],
    ["replicas", `${replicas.join(", ")} (slot ${slot})`],
  ];
  if (outcome === "failed") facts.push(["not read", report.reason ?? ""]);
  if (outcome === "absent") facts.push(["value", "none"]);
  if (outcome === "found") {
    facts.push(["time left", ttlMs === 0 ? "no expiry" : formats.duration(ttlMs)]);
    facts.push(["version", String(version)]);
    if (tags.length > 0) facts.push(["tags", tags.join(", ")]);
    facts.push(["size", `${formats.bytes(bytes)}, ${format}`]);
  }
  const rows = facts.flatMap(([name, text]) => [make("dt", {}, name), make("dd", {}, escapeControls(text))]);
  const list = make("dl", {}, ...rows);
  return outcome === "found"
    ? [list, make("pre", { tabindex: "0" }, escapeWithinLines(textOfValue(report)))]
    : [list];
}

/** Renders the key total, and the lists of hot keys, largest keys and usage by prefix. */
export function showCensus({ members, nodes }: ClusterReport): void {
  const total = estimateKeys({ members, nodes });
  const text = `About ${countOf(formats.count(total ?? 0), "key")}, estimated from the nodes that answer`;
  setText(byId("key-total"), total === undefined ? "" : text);
  const hasReads = nodes.some((node) => readsOf(node) > 0);
  if (hasReads || lastBusiest.length === 0 || nodes.every(({ busiest }) => busiest.length === 0))
    lastBusiest = highest(estimateHotKeys(nodes));
  list("busiest", lastBusiest, formats.share);
  const largest = new Map(nodes.flatMap((node) => node.largest));
  list("largest", highest([...largest]), formats.bytes);
  const prefixes = estimatePrefixes({ members, nodes })
    .slice(0, SHOWN)
    .map(
      ({ prefix, keys, bytes }) =>
        [
          prefix || "(others)",
          `~${countOf(formats.rate(Math.round(keys)), "key")}, ${formats.bytes(bytes)}`,
        ] as const,
    );
  fill(byId("prefixes"), prefixes, () => items(prefixes));
}

let lastBusiest: Ranking = [];

function list(id: string, pairs: Ranking, word: (value: number) => string): void {
  const lines = pairs.map(([key, value]) => [key, word(value)] as const);
  fill(byId(id), lines, () => items(lines));
}

function items(lines: readonly (readonly [name: string, text: string])[]): readonly Node[] {
  if (lines.length === 0) return [make("li", {}, "none yet")];
  return lines.map(([name, text]) => make("li", {}, codeOf(name), make("span", {}, text)));
}

/** Shows a key. Unescaped, a line break or a direction mark could make it look like other keys. */
function codeOf(key: string): Node {
  const text = escapeControls(key);
  return make("code", { title: text }, text);
}

function highest(pairs: Ranking): Ranking {
  return [...pairs].sort((a, b) => b[1] - a[1]).slice(0, SHOWN);
}
