// The dashboard's JSON reports: one from each node, and one for the whole cluster. Nodes of different builds
// exchange them, so missing fields get empty defaults and unknown fields are ignored.

import type { ChangeStatus } from "../core/rebalance/ring-change-status.ts";
import type { Tolerance } from "../core/ring/fault-domains.ts";
import type { MemberStatus } from "../core/status.ts";

/** One node's metrics for an interval of a few seconds. Counts cover that interval only. */
export interface Sample {
  /** End of the interval, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  /** Length of the interval. */
  readonly ms: number;
  /** Calls answered, including the failed calls that `errors` counts. */
  readonly calls: number;
  readonly errors: number;
  readonly hits: number;
  readonly misses: number;
  readonly evictions: number;
  /** Memory that the store uses; `bytesMax` is the store's budget. */
  readonly bytes: number;
  readonly bytesMax: number;
  readonly clients: number;
  /** How many of the `clients` are Redis connections. Missing if none is. */
  readonly redisClients?: number;
  /** The worst event loop lag during the sample's interval. */
  readonly lateMs: number;
  /** Call counts by latency: one count per bucket in `NodeReport.boundsMs`, then one for all slower calls. */
  readonly times: readonly number[];
}

export interface JournalEntry {
  readonly atMs: number;
  /** The member that the event is about; "" for the reporting node. */
  readonly member: string;
  /** The event's description, shown after the member's name, such as `is dead`. */
  readonly what: string;
  readonly degree: "good" | "news" | "bad";
}

/** An event, merged from the journals of one or more nodes. */
export interface ClusterEvent extends JournalEntry {
  /** IDs of the nodes that reported the event. */
  readonly by: readonly string[];
}

/** Keys and bytes within one prefix or namespace, estimated by sampling. */
export interface PrefixShare {
  /** As it is stored; "" for the keys that have neither. */
  readonly prefix: string;
  readonly keys: number;
  readonly bytes: number;
}

export interface NodeReport {
  readonly id: string;
  /** End of the time period that this report's `samples` and `journal` cover. */
  readonly untilMs: number;
  readonly uptimeMs: number;
  readonly isSafe: boolean;
  readonly verdict: string;
  /** When `isSafe` last changed, or an outage of some hash slots began or ended, whichever was latest. */
  readonly safeSinceMs: number;
  readonly keys: number;
  /** How many of the `keys` are in slots that the node is about to gain, or has just lost. */
  readonly keysInTransit: number;
  /** Rebalancing progress: how many hash slots the node has copied, out of `slotsTotal`. */
  readonly slotsDone: number;
  readonly slotsTotal: number;
  /** See `ChangeStatus.slotsReceived`. */
  readonly slotsReceived?: number | undefined;
  readonly copyingMs: number;
  /** Upper bounds of the latency histogram's buckets (`Sample.times`). */
  readonly boundsMs: readonly number[];
  readonly samples: readonly Sample[];
  readonly journal: readonly JournalEntry[];
  /** Memory that entries use, without what removed ones have left; `bytesMax` is the store's budget. */
  readonly liveBytes: number;
  readonly bytesMax: number;
  /** The reads that `busiest` refers to. Older reads count less, at the same rate on all nodes. */
  readonly recentReads: number;
  /** The node's most frequently read keys, each with its share of the reads. */
  readonly busiest: readonly (readonly [key: string, share: number])[];
  /** The estimated reads of each further key that the node tracks. */
  readonly otherReads: readonly number[];
  readonly prefixes: readonly PrefixShare[];
  /** The largest keys that the node has found in all the slots that it holds. */
  readonly largest: readonly (readonly [key: string, bytes: number])[];
}

/** A slot transfer in progress: member `to` copies this many slots from member `from`. */
export interface Move {
  readonly to: string;
  readonly from: string;
  readonly slots: number;
}

/** The cluster report that the dashboard polls. */
export interface ClusterReport {
  /** A cursor. The dashboard sends it with its next request, to receive only the data added since. */
  readonly round: number;
  /** True if the report has the full history of metrics and events; false if it has only what is new. */
  readonly isWhole: boolean;
  readonly nowMs: number;
  /** Delay before the dashboard should poll again. */
  readonly nextMs: number;
  /** ID of the node that serves this report. */
  readonly self: string;
  readonly clusterName: string;
  readonly replicas: number;
  /** The largest failure that the cluster survives with all replicas in sync: a zone, machine or process. */
  readonly tolerates: Tolerance;
  /** Whether commands need the cluster's secret. */
  readonly isSecured: boolean;
  readonly members: readonly MemberStatus[];
  /** For each node ID, how many of the hash slots that the node owns have too few replicas. */
  readonly lacking: Readonly<Record<string, number>>;
  readonly phase: "none" | "rehearsing" | "settling";
  readonly change: ChangeStatus;
  /** Whether the serving node is starting, so that `copiesMin` and `isReachable` show only its own links. */
  readonly isConnecting: boolean;
  /** The fewest usable copies that any key has. */
  readonly copiesMin: number;
  readonly moves: readonly Move[];
  /** The reports of the nodes that answered the latest poll. */
  readonly nodes: readonly NodeReport[];
  /** What the other nodes reported before they fell silent. */
  readonly silentNodes: readonly Pick<NodeReport, "id" | "samples">[];
  /** The latest events of all nodes, the newest first. Missing if they have not changed. */
  readonly events?: readonly ClusterEvent[];
}

export interface KeyReport {
  readonly key: string;
  readonly slot: number;
  /** IDs of the key's replicas, in preference list order. */
  readonly replicas: readonly string[];
  /** `found`, or the reason why there is no value to show. */
  readonly outcome: "found" | "absent" | "failed" | "forbidden";
  /** The error message, if `outcome` is `failed`. */
  readonly reason?: string;
  /** The key's state and its reason, as `ringhold explain` prints them. Missing if no replica gave it. */
  readonly state?: string;
  readonly version?: number;
  /** Remaining TTL in milliseconds; 0 for no expiry. */
  readonly ttlMs?: number;
  readonly tags?: readonly string[];
  readonly format?:
    | "bytes"
    | "text"
    | "number"
    | "msgpack"
    | "hash"
    | "set"
    | "sortedSet"
    | "list"
    | undefined;
  /** The stored size with tags and other metadata, as in `NodeReport.largest`. */
  readonly bytes?: number;
  /** The value in base64; omitted if the value is too large to display. */
  readonly value?: string;
}

/** The result of a search for keys by prefix. */
export interface SearchReport {
  /** Matching keys, sorted. If there are more than the limit, these are an arbitrary selection. */
  readonly keys: readonly string[];
  /** Whether more keys matched than are listed. */
  readonly hasMore: boolean;
  /** The reason why the key search is incomplete; absent if it covered all keys. */
  readonly problem?: string;
}

/** Length of a sample. All nodes align their intervals by the wall clock. */
export const SAMPLE_MS = 3_000;
/** Samples kept per node: 15 minutes. Older ones are dropped. */
export const SAMPLES_MAX = 300;
/** Events kept per node. Older ones are dropped. */
export const JOURNAL_MAX = 200;
/** The most namespaces and prefixes in a node's report. The smallest are left out. */
export const PREFIXES_MAX = 1_024;
const LIST_MAX = 64;
/** Enough for the longest key. */
const TEXT_MAX = 1_024;

/** The order of a sample's fields when it is serialized as a compact array. The `times` counts follow. */
const COLUMNS = [
  ...["atMs", "ms", "calls", "errors", "hits", "misses", "evictions"],
  ...["bytes", "bytesMax", "clients", "lateMs"],
] as readonly Exclude<keyof Sample, "times">[];

/** Serializes a node's report as JSON, for sending to another node. */
export function packReport(report: NodeReport): string {
  const samples = report.samples.map((sample) => [...COLUMNS.map((name) => sample[name]), ...sample.times]);
  // Released nodes would take a further column for a latency count.
  const redisClients = report.samples.map((sample) => sample.redisClients ?? 0);
  return JSON.stringify({ ...report, samples, redisClients });
}

/**
 * Parses a node's report leniently: missing numbers become 0, and lists and strings are truncated to their
 * bounds. Returns `undefined` if the text is not a report.
 */
export function parseReport(text: string): NodeReport | undefined {
  let raw: Raw;
  try {
    raw = recordOf(JSON.parse(text));
  } catch {
    return undefined;
  }
  if (typeof raw.id !== "string") return undefined;
  const redisClients = listOf(raw.redisClients, SAMPLES_MAX, numberOf);
  return {
    id: textOf(raw.id),
    untilMs: numberOf(raw.untilMs),
    uptimeMs: numberOf(raw.uptimeMs),
    isSafe: raw.isSafe === true,
    verdict: textOf(raw.verdict),
    safeSinceMs: numberOf(raw.safeSinceMs),
    keys: numberOf(raw.keys),
    keysInTransit: numberOf(raw.keysInTransit),
    slotsReceived: raw.slotsReceived === undefined ? undefined : numberOf(raw.slotsReceived),
    slotsDone: numberOf(raw.slotsDone),
    slotsTotal: numberOf(raw.slotsTotal),
    copyingMs: numberOf(raw.copyingMs),
    boundsMs: listOf(raw.boundsMs, LIST_MAX, numberOf),
    samples: listOf(raw.samples, SAMPLES_MAX, sampleOf).map((sample, index) =>
      redisClients[index] ? { ...sample, redisClients: redisClients[index] } : sample,
    ),
    journal: listOf(raw.journal, JOURNAL_MAX, entryOf),
    liveBytes: numberOf(raw.liveBytes),
    bytesMax: numberOf(raw.bytesMax),
    recentReads: numberOf(raw.recentReads),
    busiest: listOf(raw.busiest, LIST_MAX, pairOf),
    otherReads: listOf(raw.otherReads, LIST_MAX, numberOf),
    prefixes: listOf(raw.prefixes, PREFIXES_MAX, prefixOf),
    largest: listOf(raw.largest, LIST_MAX, pairOf),
  };
}

type Raw = Readonly<Record<string, unknown>>;

function sampleOf(raw: unknown): Sample {
  const numbers = listOf(raw, COLUMNS.length + LIST_MAX, numberOf);
  const named = Object.fromEntries(COLUMNS.map((name, index) => [name, numbers[index] ?? 0]));
  return { ...named, times: numbers.slice(COLUMNS.length) } as unknown as Sample;
}

function entryOf(raw: unknown): JournalEntry {
  const { atMs, member, what, degree } = recordOf(raw);
  const known = degree === "good" || degree === "bad" ? degree : "news";
  return { atMs: numberOf(atMs), member: textOf(member), what: textOf(what), degree: known };
}

function prefixOf(raw: unknown): PrefixShare {
  const { prefix, keys, bytes } = recordOf(raw);
  return { prefix: textOf(prefix), keys: numberOf(keys), bytes: numberOf(bytes) };
}

function pairOf(raw: unknown): readonly [string, number] {
  const [name, number] = Array.isArray(raw) ? (raw as readonly unknown[]) : [];
  return [textOf(name), numberOf(number)];
}

function recordOf(raw: unknown): Raw {
  return typeof raw === "object" && raw !== null ? (raw as Raw) : {};
}

function listOf<T>(raw: unknown, countMax: number, item: (raw: unknown) => T): readonly T[] {
  return Array.isArray(raw) ? raw.slice(0, countMax).map((each) => item(each)) : [];
}

function numberOf(raw: unknown): number {
  return typeof raw === "number" && Number.isFinite(raw) ? raw : 0;
}

function textOf(raw: unknown): string {
  return typeof raw === "string" ? raw.slice(0, TEXT_MAX) : "";
}
