// The dashboard's keys panel: lookup and search, hot keys, largest keys and usage by prefix.

import { escapeControls, escapeWithinLines } from "../../base/text/escape-controls.ts";
import { countOf } from "../../base/text/text-table.ts";
import { estimateHotKeys, estimatePrefixes, largestKeysOf, type Ranking } from "../cluster-totals.ts";
import { abbreviated, keyOfText, textOfKey } from "../key-text.ts";
import type { ClusterReport, KeyReport, SearchReport } from "../node-and-cluster-reports.ts";
import { byId, fill, make, setText } from "./dom.ts";
import { failureOf, formats } from "./formats.ts";
import { textOfValue } from "./value-preview.ts";

const SHOWN = 8;
/** Timeout for a key lookup or search. It is longer than the node's own time limit for a search. */
const ANSWER_MS_MAX = 10_000;

/** Attaches the handler of the form that looks up a key or searches by prefix. */
export function startLookup(): void {
  byId("lookup").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = keyOfText(byId<HTMLInputElement>("key").value);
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
  return [
    make("p", {}, problem === undefined ? summary : `${summary} ${problem}.`),
    make("ul", {}, ...buttonsOf(keys).map((button) => make("li", {}, button))),
  ];
}

function factsOf(report: KeyReport): readonly Node[] {
  const { outcome, slot, replicas, ttlMs = 0, tags = [], version, bytes = 0, format } = report;
  if (outcome === "forbidden") return [new Text("Your user may not read this key.")];
  const facts: (readonly [string, string])[] = [
    ["key", textOfKey(report.key)],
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

/** Renders the lists of hot keys, largest keys and usage by prefix. */
export function showCensus({ members, nodes }: ClusterReport): void {
  showRanking("busiest", estimateHotKeys(nodes), formats.share);
  showRanking("largest", largestKeysOf(nodes), formats.bytes);
  const prefixes = estimatePrefixes({ members, nodes }).slice(0, SHOWN);
  const names = prefixes.map(({ prefix }) => escapeControls(prefix) || "(others)");
  fill(byId("prefixes"), names, () => items(names.map((name) => make("code", {}, name))));
  showAmounts(
    "prefixes",
    prefixes.map(
      ({ keys, bytes }) => `~${countOf(formats.rate(Math.round(keys)), "key")}, ${formats.bytes(bytes)}`,
    ),
  );
}

function showRanking(id: string, ranking: Ranking, format: (amount: number) => string): void {
  const shown = ranking.slice(0, SHOWN);
  const keys = shown.map(([key]) => key);
  fill(byId(id), keys, () => items(buttonsOf(keys)));
  showAmounts(
    id,
    shown.map(([, amount]) => format(amount)),
  );
}

function items(names: readonly Node[]): readonly Node[] {
  return names.length === 0
    ? [make("li", {}, "none")]
    : names.map((name) => make("li", {}, name, make("span")));
}

/** Amounts change with every report. Rebuilding the list for them would lose a click or the focus. */
function showAmounts(id: string, amounts: readonly string[]): void {
  const spans = byId(id).querySelectorAll("span");
  for (const [index, amount] of amounts.entries()) setText(spans[index]!, amount);
}

/** Returns a button for each key, which looks it up. */
function buttonsOf(keys: readonly string[]): readonly Node[] {
  const labels = abbreviated(keys.map(textOfKey));
  return keys.map((key, index) => {
    const button = make(
      "button",
      { type: "button", title: textOfKey(key) },
      make("code", {}, labels[index]!),
    );
    button.addEventListener("click", () => lookUp(key));
    return button;
  });
}
