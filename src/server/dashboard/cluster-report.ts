// Collects the dashboard's cluster report by polling the other nodes. One polling round serves all open
// dashboards (single-flight), and none runs while no dashboard is open. The results of each round are kept,
// so a browser is sent only the rounds that it has not seen. If nothing is new, the browser's request is held
// open (long polling): polling the nodes again is cheaper than an empty response and a new HTTP request.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { AskReport, Report, ReportMessage } from "../../core/messages/node-info.ts";
import { rememberByLists } from "../../core/ring/memoize-list-pairs.ts";
import { isConnecting, type NodeStatus } from "../../core/status.ts";
import {
  type ClusterReport,
  type JournalEntry,
  type Move,
  type NodeReport,
  packReport,
  parseReport,
  SAMPLES_MAX,
  type Sample,
} from "../../dashboard/node-and-cluster-reports.ts";
import { clearTimeout, setTimeout, sleep } from "../../io/time/real-timers.ts";
import { MergedEvents } from "./merged-events.ts";

/** How long the reports from one poll of the other nodes are reused before polling again. */
const FRESH_MS = 800;
/** Long-poll timeout, after which the dashboard gets a report with nothing new. */
const LONG_POLL_MS = 2_500;
/** How long one poll of the other nodes waits for their reports. */
const REPLY_TIMEOUT_MS = 300;
/** A silent node's last report is shown for this many polling rounds, since the node may only be busy. */
const RECENT_ROUNDS = 3;
const IDLE_MS = 60_000;
/** In a cluster with more nodes than this, the dashboard polls less often and loads no chart history. */
const MEMBERS_WITH_HISTORY = 64;
/** How many different JSON responses are cached between two polls of the nodes. Others are built anew. */
const ANSWERS_MAX = 4;
/** Maximum slot transfers (source and target pairs) in a report; more would be unreadable. */
const MOVES_MAX = 100;
const EVENTS_SHOWN = 100;

export interface ClusterReportPorts {
  status(): NodeStatus;
  readonly view: ClusterView;
  own(sinceMs: number): NodeReport;
  nowMs(): number;
  /** Sends a message to another member. Returns false if it cannot be sent. */
  tell(member: MemberId, message: ReportMessage): boolean;
}

/** The data that one node has reported. Each sample is paired with the number of the poll that fetched it. */
interface CachedReport {
  last: NodeReport;
  round: number;
  readonly samples: (readonly [round: number, sample: Sample])[];
  /** The entries that the end of the poll will merge. */
  readonly journal: JournalEntry[];
}

/** Polls the members for their reports, and serves incremental cluster reports to dashboards. */
export class ClusterReports {
  readonly #ports: ClusterReportPorts;
  readonly #reports = new Map<string, CachedReport>();
  /** Members that were asked for their report and have not replied yet. */
  readonly #asked = new Set<MemberId>();
  /** Cached JSON responses, keyed by the number of the last poll that the requesting browser has seen. */
  readonly #answers = new Map<number, string>();
  readonly #merged = new MergedEvents();
  /** Begins at random, so that no browser's number from before a restart of this node is taken for known. */
  #round = Math.floor(Math.random() * 2 ** 52);
  /** The number of the oldest polling round whose results are still cached. */
  #firstRound = this.#round + 1;
  /** The number of the last poll that found new events. */
  #eventsRound = 0;
  /** The number of the last poll of the nodes that found something new to show. */
  #changedRound = 0;
  #summary = "";
  #endedMs = 0;
  #inFlight: Promise<void> | undefined;
  #end: () => void = () => {};
  #idle: NodeJS.Timeout | undefined;

  constructor(ports: ClusterReportPorts) {
    this.#ports = ports;
  }

  /** Returns a JSON {@link ClusterReport} of the changes since poll number `round`. Pass 0 for everything. */
  async since(round: number): Promise<string> {
    const untilMs = this.#ports.nowMs() + LONG_POLL_MS;
    await this.#refresh();
    while (this.#hasSeenAll(round) && this.#ports.nowMs() < untilMs) {
      await sleep(FRESH_MS);
      await this.#refresh();
    }
    const known = this.#answers.get(round);
    if (known !== undefined) return known;
    const answer = JSON.stringify(this.#reportSince(round));
    if (this.#answers.size < ANSWERS_MAX) this.#answers.set(round, answer);
    return answer;
  }

  #hasSeenAll(round: number): boolean {
    return !this.#isUnknown(round) && round >= this.#changedRound;
  }

  /** Whether a browser needs a full report, because the last poll that it saw is not in the cache. */
  #isUnknown(round: number): boolean {
    return round < this.#firstRound || round > this.#round;
  }

  #reportSince(round: number): ClusterReport {
    const isWhole = this.#isUnknown(round);
    const status = this.#ports.status();
    const since = isWhole ? 0 : round;
    const nodes = (areRecent: boolean): readonly NodeReport[] =>
      [...this.#reports.values()]
        .filter((cached) => this.#round - cached.round < RECENT_ROUNDS === areRecent)
        .map((cached) => newIn(cached, since));
    return {
      round: this.#round,
      isWhole,
      nowMs: this.#ports.nowMs(),
      nextMs: status.members.length > MEMBERS_WITH_HISTORY ? 5_000 : 1_000,
      self: status.id,
      clusterName: status.clusterName,
      replicas: status.replicas,
      tolerates: status.tolerates,
      isSecured: status.secrets !== undefined,
      members: status.members,
      lacking: status.isSafe ? {} : underReplicatedByOwner(this.#ports.view, status),
      phase: status.change.phase,
      change: status.change,
      isConnecting: isConnecting(status),
      copiesMin: status.copiesMin,
      moves: status.change.phase === "none" ? [] : movesOf(this.#ports.view),
      nodes: nodes(true),
      silentNodes: nodes(false).map(({ id, samples }) => ({ id, samples })),
      ...((isWhole || this.#eventsRound > round) && { events: this.#merged.events.slice(0, EVENTS_SHOWN) }),
    };
  }

  /** Handles a peer's report request or report. */
  onPeerMessage(from: MemberId, message: AskReport | Report): void {
    if (message.kind === "askReport") {
      const text = Buffer.from(packReport(this.#ports.own(message.sinceMs)));
      this.#ports.tell(from, { kind: "report", text });
      return;
    }
    // Ignore reports that were not requested. A late reply to an earlier request counts as requested.
    if (!this.#asked.delete(from)) return;
    const report = parseReport(Buffer.from(message.text).toString());
    // Store the report under the sender's authenticated ID, because the ID inside it could be forged.
    // A late reply belongs to the next round, because browsers have already been sent this one.
    if (report !== undefined)
      this.#cache({ ...report, id: from }, this.#round + Number(this.#inFlight === undefined));
    if (this.#asked.size === 0) this.#end();
  }

  #refresh(): Promise<void> {
    clearTimeout(this.#idle);
    this.#idle = setTimeout(() => this.#forget(), IDLE_MS).unref();
    if (this.#inFlight === undefined && this.#ports.nowMs() - this.#endedMs < FRESH_MS)
      return Promise.resolve();
    this.#inFlight ??= this.#poll().finally(() => {
      this.#inFlight = undefined;
      this.#noteChanges();
      this.#endedMs = this.#ports.nowMs();
    });
    return this.#inFlight;
  }

  /** Records whether the latest poll found a new status, sample or event. A change of uptime is ignored. */
  #noteChanges(): void {
    const { members, change } = this.#ports.status();
    const nodes = [...this.#reports.values()].map(({ last, round }) => [
      ...[last.id, last.isSafe, last.verdict, last.slotsDone, last.slotsReceived],
      this.#round - round < RECENT_ROUNDS,
    ]);
    const summary = JSON.stringify([members, change.phase, nodes]);
    const journals = [...this.#reports].map(([id, { journal }]) => ({ id, journal: journal.splice(0) }));
    if (this.#merged.add(journals)) this.#eventsRound = this.#round;
    const hasSamples = [...this.#reports.values()].some(({ samples }) => samples.at(-1)?.[0] === this.#round);
    if (summary !== this.#summary || hasSamples || this.#eventsRound === this.#round)
      this.#changedRound = this.#round;
    this.#summary = summary;
  }

  async #poll(): Promise<void> {
    this.#round++;
    this.#answers.clear();
    const { id: self, members } = this.#ports.status();
    this.#cache(this.#ports.own(this.#reports.get(self)?.last.untilMs ?? 0));
    const known = new Set<string>(members.map((member) => member.id));
    for (const member of this.#reports.keys()) if (!known.has(member)) this.#reports.delete(member);
    const hasHistory = members.length <= MEMBERS_WITH_HISTORY;
    this.#asked.clear();
    for (const { id: member, liveness } of members) {
      if (member === self || liveness === "dead") continue;
      const sinceMs =
        this.#reports.get(member)?.last.untilMs ?? (hasHistory ? 0 : this.#ports.nowMs() - 5_000);
      if (this.#ports.tell(member, { kind: "askReport", sinceMs })) this.#asked.add(member);
    }
    if (this.#asked.size === 0) return;
    await new Promise<void>((resolve) => {
      const late = setTimeout(resolve, REPLY_TIMEOUT_MS);
      this.#end = () => {
        clearTimeout(late);
        resolve();
      };
    });
  }

  #cache(report: NodeReport, round: number = this.#round): void {
    const cached = this.#reports.get(report.id) ?? { last: report, round: 0, samples: [], journal: [] };
    this.#reports.set(report.id, cached);
    cached.round = this.#round;
    cached.last = { ...report, samples: [], journal: [] };
    for (const sample of report.samples) cached.samples.push([round, sample]);
    cached.journal.push(...report.journal);
    cached.samples.splice(0, cached.samples.length - SAMPLES_MAX);
  }

  #forget(): void {
    this.#reports.clear();
    this.#asked.clear();
    this.#answers.clear();
    this.#firstRound = this.#round + 1;
  }
}

function newIn({ last, samples }: CachedReport, since: number): NodeReport {
  return { ...last, samples: samples.filter(([round]) => round > since).map(([, sample]) => sample) };
}

/** Counts, per owner node, the hash slots that have a replica that is not alive or not yet in sync. */
function underReplicatedByOwner(
  { ring }: ClusterView,
  { members }: NodeStatus,
): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  if (ring === undefined) return counts;
  const lacking = new Set(
    members.filter(({ liveness, isSettled }) => liveness !== "alive" || !isSettled).map(({ id }) => id),
  );
  for (const { list, slots } of ring.distinctLists) {
    if (list.some((id) => lacking.has(id))) counts[list[0]!] = (counts[list[0]!] ?? 0) + slots;
  }
  return counts;
}

/** The hash slots that are being moved between nodes, grouped by source node and target node. */
function movesOf(view: ClusterView): readonly Move[] {
  const { ring, previousRing, isSettled } = view;
  const counts = new Map<string, { to: MemberId; from: MemberId; slots: number }>();
  if (ring === undefined) return [];
  const movesBetween = rememberByLists((before, after) => {
    const from = before.find((id) => view.isUsable(id));
    if (from === undefined) return [];
    return after
      .filter((id) => !before.includes(id))
      .map((to) => {
        const move = counts.get(`${to} ${from}`) ?? { to, from, slots: 0 };
        counts.set(`${to} ${from}`, move);
        return move;
      });
  });
  const source = isSettled ? ring : (previousRing ?? ring);
  for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) {
    const after = isSettled ? view.newcomers(slot) : ring.preferenceList(slot);
    for (const move of movesBetween(source.preferenceList(slot), after)) move.slots++;
  }
  return [...counts.values()].sort((a, b) => b.slots - a.slots).slice(0, MOVES_MAX);
}
