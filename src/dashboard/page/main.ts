// The dashboard's entry point: polls its node once a second and renders the report. Polling pauses while the
// tab is hidden.

import { SLOT_COUNT } from "../../base/ids.ts";
import { byName, compareNames } from "../../base/text/name-order.ts";
import { countOf } from "../../base/text/text-table.ts";
import { findSlowMembers } from "../../core/liveness/slow-members.ts";
import { isInRing } from "../../core/messages/members.ts";
import { describeProgress } from "../../core/rebalance/copy-progress.ts";
import type { MemberStatus } from "../../core/status.ts";
import { describeContents, replicationOf } from "../cluster-totals.ts";
import { verdictOf, warningsOf } from "../health-banner.ts";
import { History } from "../history.ts";
import type { ClusterEvent, ClusterReport, Move, NodeReport } from "../node-and-cluster-reports.ts";
import { type Change, stepsFor } from "../operator-commands.ts";
import { timeAxisOf } from "../time-axis.ts";
import { Charts } from "./charts.ts";
import { Colours } from "./colours.ts";
import { byId, fill, make, setOptions, setText } from "./dom.ts";
import { failureOf, formats } from "./formats.ts";
import { showCensus, startLookup } from "./keys-panel.ts";
import { NodeTable, stateOf } from "./node-table.ts";
import { RingView } from "./ring-view.ts";

const ASK_MS_MAX = 5_000;
const AGAIN_MS = 1_000;
/** Rows of the node table that are visible without scrolling. */
const ROWS_SEEN = 11;
/** Limit on the node table's rows: a browser needs 0.3 s to lay out a thousand rows after each change. */
const ROWS_MAX = 100;

const history = new History();
const colours = new Colours();
const chosen = byId<HTMLSelectElement>("chosen");
const charts = new Charts(byId("charts"));
const table = new NodeTable(colours, (member) => choose(member === chosen.value ? "" : member));
const ring = new RingView(byId<HTMLCanvasElement>("ring"), (member) => describeArc(member));
let latest: ClusterReport | undefined;

async function poll(): Promise<void> {
  for (;;) {
    await untilVisible();
    let pauseMs = AGAIN_MS;
    try {
      const answer = await fetch(`/page/cluster?since=${latest?.round ?? 0}`, {
        signal: AbortSignal.timeout(ASK_MS_MAX),
      });
      // Further attempts would count as guesses, and lock this address out.
      if (answer.status === 401) break;
      if (answer.ok) {
        latest = (await answer.json()) as ClusterReport;
        history.add(latest);
        show(latest);
        pauseMs = latest.nextMs;
      } else showUnknown(`${latest?.self ?? "This node"} refuses the dashboard`, await answer.text());
    } catch (error) {
      showNoAnswer(failureOf(error, ASK_MS_MAX));
    }
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  showUnknown("Your login is no longer valid", "Reload the page to log in again.");
}

function untilVisible(): Promise<void> {
  return new Promise((resolve) => {
    const check = () => {
      if (document.hidden) return;
      document.removeEventListener("visibilitychange", check);
      resolve();
    };
    document.addEventListener("visibilitychange", check);
    check();
  });
}

function show(report: ClusterReport): void {
  const members = byName(report.members).filter(
    ({ ringState }) => isInRing(ringState) || ringState === "joining",
  );
  const size = countOf(formats.count(members.length), "node");
  setText(byId("cluster"), `${report.clusterName} · ${size} · as ${report.self} sees it`);
  showVerdict(report);
  showRing(report, members);
  const slow = new Set(findSlowMembers(report.self, members).map(({ id }) => id));
  const rows = members.map((member) => ({
    member,
    isSlow: slow.has(member.id),
    isUnreachable: !member.isReachable && !report.isConnecting,
    report: report.nodes.find(({ id }) => id === member.id),
    last: history.of(member.id).at(-1),
  }));
  // If the table scrolls, unhealthy nodes come first.
  const order = ["bad", "news", "good"];
  if (rows.length > ROWS_SEEN)
    rows.sort((a, b) => order.indexOf(stateOf(a)[1]) - order.indexOf(stateOf(b)[1]));
  const shown = rows.filter(({ member }, index) => index < ROWS_MAX || member.id === chosen.value);
  table.show(shown, chosen.value);
  const left = rows.length - shown.length;
  const more = `${formats.count(left)} more. Choose one below to see it here, too.`;
  setText(byId("nodes-left"), left === 0 ? "" : more);
  setOptions(chosen, [["", "all nodes"], ...members.map(({ id }) => [id, id] as const)]);
  showCharts(report);
  showJournal(report);
  showCensus(report);
  showSteps();
}

function showVerdict(report: ClusterReport): void {
  const verdict = verdictOf(report);
  if (verdict === undefined) return;
  const { degree, sentence, advice, sinceMs } = verdict;
  byId("verdict").dataset.degree = degree;
  document.title = `${sentence.split(/\W/)[0]} · Ringhold ${report.clusterName}`;
  setText(byId("sentence"), sentence);
  setText(byId("contents"), isStarting(report) ? "" : describeContents(report));
  const since = sinceMs === undefined ? "" : `For ${formats.duration(report.nowMs - sinceMs)}. `;
  setText(byId("advice"), since + advice);
  setText(byId("warnings"), warningsOf(report).join(" "));
}

/** Shows that the serving node does not answer, with links to the dashboards of other nodes. */
function showNoAnswer(reason: string): void {
  const others =
    latest?.members.filter(({ id, liveness }) => id !== latest?.self && liveness === "alive") ?? [];
  const links = others
    .slice(0, 5)
    .flatMap(({ id, address }) => [" ", make("a", { href: `${location.protocol}//${address}/` }, id)]);
  showUnknown(
    `${latest?.self ?? "This node"} is not responding`,
    `${reason}. Retrying every second.`,
    ...(links.length > 0 ? [" Other nodes also serve the dashboard:", ...links] : []),
  );
}

/** Shows why the page has no current report. */
function showUnknown(sentence: string, ...advice: readonly (string | Node)[]): void {
  byId("verdict").dataset.degree = "silent";
  document.title = `${sentence} · Ringhold`;
  ring.show({ arcs: [], moves: [], centre: ["Unknown", "without a report"] });
  byId("ring").setAttribute("aria-label", "Unknown");
  for (const id of ["ring-note", "contents", "warnings"]) setText(byId(id), "");
  setText(byId("sentence"), sentence);
  byId("advice").replaceChildren(...advice);
}

function showRing(report: ClusterReport, members: readonly MemberStatus[]): void {
  const { moves, nodes } = report;
  // In a planned change the old replicas keep their copies until the new ones are in sync.
  const degree = verdictOf(report)?.degree;
  const lacking = degree === "changing" ? {} : report.lacking;
  const arcs = members.map(({ id, zone, share, liveness }) => ({
    ...{ id, zone, share, colour: colours.of(id) },
    lacking: (lacking[id] ?? 0) / SLOT_COUNT,
    isAlive: liveness !== "dead",
  }));
  const { slotsComplete, caption } = replicationOf({ ...report, lacking });
  ring.show({ arcs, moves, centre: caption });
  const known =
    slotsComplete < SLOT_COUNT && degree === "degraded"
      ? "Inner band: keys that wait for a copy"
      : `${formats.count(slotsComplete)} of ${formats.count(SLOT_COUNT)} slots have all their copies`;
  const text = isStarting(report) ? "The copies are not known yet" : known;
  const shares = members.map(({ id, share }) => `${id} ${formats.share(share)}`);
  byId("ring").setAttribute("aria-label", `${text}. ${shares.join(", ")}`);
  if (!isPointed) setText(byId("ring-note"), text);
  const copying = nodes.filter(({ slotsTotal }) => slotsTotal > 0);
  const progress = copying.map((node) => [node.id, node.slotsDone, node.slotsReceived, node.slotsTotal]);
  fill(byId("moves"), [progress, moves], () => copying.map((node) => transferItem(node, moves)));
}

/** Whether the serving node knows too little to speak for the cluster. */
function isStarting({ isConnecting, members }: ClusterReport): boolean {
  return isConnecting || members.every(({ slotsOwned }) => slotsOwned === 0);
}

function transferItem(node: NodeReport, moves: readonly Move[]): Node {
  const { id, slotsReceived, slotsTotal, copyingMs } = node;
  const from = moves
    .filter(({ to }) => to === id)
    .map((move) => move.from)
    .sort(compareNames);
  const value = slotsReceived === undefined ? {} : { value: String(slotsReceived) };
  const progress = make("progress", { max: String(slotsTotal), ...value });
  const label = `${id}: ${describeProgress([{ ...node, elapsedMs: copyingMs }])}`;
  const sources = from.length > 0 ? [make("small", {}, `from ${from.join(", ")}`)] : [];
  return make("li", {}, make("label", {}, label, progress), ...sources);
}

let isPointed = false;

function describeArc(id: string | undefined): void {
  isPointed = id !== undefined;
  ring.choose(id ?? chosen.value);
  const member = latest?.members.find((each) => each.id === id);
  if (member === undefined || latest === undefined) return;
  const lacking = latest.lacking[member.id] ?? 0;
  const missing = lacking === 0 ? "" : `; ${formats.count(lacking)} lack a copy`;
  const slots = `${countOf(formats.count(member.slotsOwned), "slot")}, ${formats.share(member.share)}`;
  setText(byId("ring-note"), `${member.id}: ${slots}${missing}`);
}

function choose(member: string): void {
  chosen.value = member;
  ring.choose(member);
  if (latest !== undefined) show(latest);
}

function showCharts({ nodes, nowMs }: ClusterReport): void {
  const samples = chosen.value === "" ? history.ofAll() : history.of(chosen.value);
  const time = timeAxisOf(samples, nowMs);
  setText(byId("charts-title"), `Last ${formats.duration(time.spanMs)}`);
  charts.show(samples, nodes[0]?.boundsMs ?? [], time);
}

function showJournal({ nodes }: ClusterReport): void {
  const { events } = history;
  const items = (): readonly Node[] => events.map((event) => journalItem(event, nodes.length > 2));
  fill(byId("journal"), [events, nodes.length > 2], items);
}

function journalItem({ atMs, member, what, degree, by }: ClusterEvent, hasWitnesses: boolean): Node {
  const time = make("time", { datetime: new Date(atMs).toISOString() }, formats.clock(atMs));
  // If only one node reported the event, show its name: that node may itself be the faulty one.
  const isAlone = by.length === 1 && by[0] !== member && hasWitnesses;
  const text = make("span", { "data-degree": degree }, make("b", {}, member), ` ${what}`);
  return make("li", {}, time, text, ...(isAlone ? [make("small", {}, `says ${by[0]}`)] : []));
}

function showSteps(): void {
  if (latest === undefined) return;
  const change = byId<HTMLSelectElement>("what").value as Change;
  const inRing = latest.members.filter(({ ringState }) => isInRing(ringState));
  const members = inRing.filter(({ liveness }) => liveness === "alive");
  byId("whom-part").hidden = change === "add";
  byId("value-part").hidden = change === "add" || change === "remove";
  const whom = byId<HTMLSelectElement>("whom");
  const choices = inRing.map(({ id }) => [id, id] as const);
  setOptions(whom, choices);
  const value = byId<HTMLInputElement>("value").value.trim();
  const { isSecured } = latest;
  const isUnavailable = verdictOf(latest)?.degree === "unavailable";
  const steps = stepsFor({ change, member: whom.value, value, members, isSecured, isUnavailable });
  fill(byId("steps"), steps, () =>
    steps.map(({ what, command }) => {
      const copy = make("button", { type: "button" }, "Copy");
      copy.addEventListener("click", () => void copyText(command, copy));
      return make("li", {}, `${what}:`, make("span", {}, make("code", { tabindex: "0" }, command), copy));
    }),
  );
}

async function copyText(text: string, button: HTMLElement): Promise<void> {
  // The clipboard API exists only in secure contexts (localhost or TLS).
  const isCopied = await navigator.clipboard?.writeText(text).then(
    () => true,
    () => false,
  );
  setText(button, isCopied === true ? "Copied" : "Copy it manually");
}

startLookup();
chosen.addEventListener("change", () => choose(chosen.value));
byId("change").addEventListener("input", showSteps);
byId("change").addEventListener("submit", (event) => event.preventDefault());
void poll();
