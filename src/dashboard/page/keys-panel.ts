// The dashboard's keys panel: lookup and search, hot keys, largest keys and usage by namespace and prefix.

import { namespaceOf, pathOf } from "../../base/keys/nested-names.ts";
import { escapeControls, escapeWithinLines } from "../../base/text/escape-controls.ts";
import { countOf } from "../../base/text/text-table.ts";
import {
  estimateHotKeys,
  estimatePrefixes,
  largestKeysOf,
  listedShares,
  type Ranking,
} from "../cluster-totals.ts";
import { abbreviated, keyOfText, textOfKey, textOfPrefix } from "../key-text.ts";
import type { ClusterReport, KeyReport, SearchReport } from "../node-and-cluster-reports.ts";
import { byId, fill, make, setText } from "./dom.ts";
import { failureOf, formats } from "./formats.ts";
import { textOfValue } from "./value-preview.ts";

const SHOWN = 8;
/** Timeout for a key lookup or search. It is longer than the node's own time limit for a search. */
const ANSWER_MS_MAX = 10_000;
/** The most rows of namespaces that are drawn. A search also finds the smaller ones. */
const ROWS_MAX = 1_000;

/** The prefixes of the namespaces in the latest report. */
let namespaces: readonly string[] = [];

/** Attaches the handler of the form that looks up a key or searches by prefix. */
export function startLookup(): void {
  byId("lookup").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = keyOfText(byId<HTMLInputElement>("key").value);
    byId("matches").replaceChildren();
    if (event.submitter?.id === "search") search(text);
    else lookUp(text);
  });
}

/** Lists the keys that begin with the text or are in a namespace of that name, and similar namespaces. */
function search(text: string): void {
  const isSimilar = (name: string): boolean => text !== "" && name.toLowerCase().includes(text.toLowerCase());
  const similar = namespaces.filter((prefix) => pathOf(prefix).some(isSimilar)).slice(0, ROWS_MAX);
  const named = similar.filter((prefix) => pathOf(prefix).at(-1) === text);
  const query = new URLSearchParams([text, ...named.slice(0, SHOWN)].map((prefix) => ["prefix", prefix]));
  byId("found").replaceChildren();
  void load(byId("matches"), `/page/search?${query}`, (report: SearchReport) => [
    ...matchesOf(report),
    ...(similar.length === 0 ? [] : listOf("Namespaces that match:", similar.map(prefixButton))),
  ]);
}

function lookUp(key: string): void {
  void load(byId("found"), `/page/key?${new URLSearchParams({ key })}`, factsOf);
}

/** Fetches JSON, renders it into `target` and scrolls there. A newer request discards a late response. */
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
  // If the answer is higher than the screen, its start matters most.
  for (const part of [target, target.firstElementChild]) part?.scrollIntoView({ block: "nearest" });
}

function matchesOf({ keys, hasMore, problem }: SearchReport): readonly Node[] {
  const count = countOf(keys.length, "key");
  const summary = hasMore ? `${count} shown, and more match: use a longer prefix.` : `${count} found.`;
  return listOf(problem === undefined ? summary : `${summary} ${problem}.`, buttonsOf(keys));
}

function listOf(title: string, buttons: readonly Node[]): readonly Node[] {
  return [make("p", {}, title), make("ul", {}, ...buttons.map((button) => make("li", {}, button)))];
}

function factsOf(report: KeyReport): readonly Node[] {
  const { outcome, slot, replicas, state, ttlMs = 0, tags = [], version, bytes = 0, format } = report;
  if (outcome === "forbidden") return [make("p", {}, "Your user may not read this key.")];
  const facts: (readonly [string, string])[] = [
    ["key", textOfKey(report.key)],
    ["replicas", `${replicas.join(", ")} (slot ${slot})`],
  ];
  if (outcome === "failed") facts.push(["not read", report.reason ?? ""]);
  if (state !== undefined) facts.push(["state", state]);
  else if (outcome === "absent") facts.push(["value", "none"]);
  if (outcome === "found") {
    const left = ttlMs < 1_000 ? formats.ms(ttlMs) : formats.duration(ttlMs);
    facts.push(["time left", ttlMs === 0 ? "no expiry" : left]);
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

/** Renders the lists of hot keys, largest keys and usage by namespace and prefix. */
export function showCensus({ members, nodes }: ClusterReport): void {
  showRanking("busiest", estimateHotKeys(nodes), formats.share);
  showRanking("largest", largestKeysOf(nodes), formats.bytes);
  const all = listedShares(estimatePrefixes({ members, nodes }), SHOWN);
  namespaces = all.map(({ prefix }) => namespaceOf(prefix)).filter(Boolean);
  const prefixes = all.slice(0, ROWS_MAX);
  const names = prefixes.map(({ prefix }) => prefix);
  fill(byId("prefixes"), names, () => items(names.map(prefixButton)));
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
  return keys.map((key, index) => buttonOf(key, labels[index]!, () => lookUp(key)));
}

/** Returns a button that lists the keys of a namespace or prefix. */
function prefixButton(prefix: string): Node {
  if (prefix === "") return make("code", {}, "(others)");
  return buttonOf(prefix, textOfPrefix(prefix), () => {
    byId<HTMLInputElement>("key").value = textOfKey(prefix);
    search(prefix);
  });
}

function buttonOf(stored: string, label: string, onClick: () => void): Node {
  const button = make("button", { type: "button", title: textOfKey(stored) }, make("code", {}, label));
  button.addEventListener("click", onClick);
  return button;
}
