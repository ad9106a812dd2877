// Turns each node event into a log line (fixed text and level, plus the event's fields), a counter, and a
// call to the embedding program's listener. The compiler checks that every event type is covered.
//
// Levels: `error` needs an operator, `warn` is a fault that heals by itself, `info` is membership and
// lifecycle, and `debug` is the rest, including everything that can happen per request.

import type { BoundedTable, NodeEvent } from "../../core/events.ts";
import { EVENT_LABELS } from "./event-labels.ts";
import type { NodeLogger } from "./logger.ts";
import type { MetricWriter } from "./metric-writer.ts";

/** Counted in milliseconds, and shown in seconds. */
const STALLED = "stalled_seconds_total";
/** The tables that drop their oldest items in ordinary use. */
const ROLLING_TABLES: readonly BoundedTable[] = [
  "invalidationRules",
  "publishedMessages",
  "trackedReads",
  "scripts",
];

export interface EventDescription {
  readonly level: "error" | "warn" | "info" | "debug";
  /** The log message. The event's fields are logged beside it. */
  readonly text: string;
  /** The counter's name, without the `ringhold_` prefix. */
  readonly counter: string;
  readonly help: string;
  /** The amount added to the counter. @default 1 */
  readonly by?: number;
  /** The counter's label, whose value comes from a closed set. */
  readonly label?: readonly [name: string, value: string];
}

const LOG_LINES: Record<NodeEvent["type"], readonly [level: EventDescription["level"], text: string]> = {
  memberLiveness: ["info", "member liveness changed"],
  memberRingState: ["info", "member ring state changed"],
  memberAddress: ["info", "member address changed"],
  memberPlace: ["info", "member weight or zone changed"],
  refuted: ["warn", "refuted a suspicion of this node"],
  duplicateId: ["error", "another process uses this name: stop one of them or give it another name"],
  forged: ["warn", "refused a forged message: check that this member belongs to the cluster"],
  quarantined: ["error", "a member is quarantined for forged messages: identify its process"],
  overload: ["warn", "overloaded: requests of clients are refused"],
  stalled: ["warn", "event loop stalled"],
  clockLeapt: ["warn", "the clock leapt forward: it was set, or this machine was paused"],
  genesis: ["info", "founded a cluster"],
  waitingForSeeds: ["warn", "no cluster yet: waiting for these nodes"],
  ringChanged: ["info", "ring changed"],
  peerReachable: ["info", "peer reachable"],
  fillStarted: ["info", "copying slots from other replicas"],
  fillFinished: ["info", "finished copying slots from other replicas"],
  settled: ["info", "settled"],
  filledFromFew: [
    "warn",
    "slots are in sync again, but were copied from too few replicas: writes may be lost",
  ],
  hintStored: ["debug", "hint stored: an unreachable replica missed a write"],
  hintsReplayed: ["info", "hints replayed: sent a replica the writes that it had missed"],
  hintsDropped: ["warn", "hints dropped, their slots will be synced instead"],
  tableOverflow: ["warn", "a table has reached its limit"],
  caughtUp: ["info", "caught up with missed writes"],
  readRepaired: ["debug", "read repaired"],
  writeReissued: ["debug", "write re-issued with a newer version"],
  writeDeduplicated: ["debug", "recognised a retried write, and did not apply it again"],
  noQuorum: ["debug", "no quorum"],
  clockOff: ["error", "this node's clock is off: it uses the other nodes' time until the clock is set right"],
  versionRefused: ["warn", "refused a version from the future: the member's clock is ahead"],
  evicting: ["warn", "evicting a dead member from the cluster"],
  availability: ["error", "the cache is unavailable: too many nodes are missing, see ringhold status"],
  discarding: ["warn", "discarding entries that may be stale"],
  recoveryBlocked: [
    "error",
    "the majority is missing: if those nodes have stopped for good, run the command, which can empty the cache",
  ],
  majorityRecovered: ["warn", "the majority is lost: continuing in a new cluster without the missing nodes"],
  clusterSuperseded: ["warn", "another cluster takes precedence: discarding all data and joining it"],
  leaving: ["info", "leaving"],
  released: ["info", "left the ring"],
};

/** The log lines of the events which say that this process or its machine was paused. */
export const PAUSE_LINES: readonly string[] = [LOG_LINES.stalled[1], LOG_LINES.clockLeapt[1]];

const COUNTERS: Record<NodeEvent["type"], readonly [counter: string, help: string]> = {
  memberLiveness: ["member_liveness_changes_total", "Changes of a member's liveness in this node's view"],
  memberRingState: [
    "member_ring_state_changes_total",
    "Changes of a member's ring state in this node's view",
  ],
  memberAddress: ["member_address_changes_total", "Changes of a member's address"],
  memberPlace: ["member_place_changes_total", "Changes of a member's weight or zone"],
  refuted: ["refutations_total", "Times this node refuted a suspicion that it had failed"],
  duplicateId: ["duplicate_ids_total", "Times two live processes were seen to use one name"],
  forged: ["forgeries_refused_total", "Seconds in which a member sent forged messages, by kind"],
  quarantined: ["quarantines_total", "Times a member was quarantined for forged messages"],
  overload: ["overload_changes_total", "Times this node started or stopped shedding load"],
  stalled: [STALLED, "Time the event loop was stalled"],
  clockLeapt: ["clock_leaps_total", "Times the wall clock went forward by more than 100 ms at once"],
  genesis: ["genesis_total", "Clusters that this node bootstrapped or discovered"],
  waitingForSeeds: ["seed_waits_total", "Times this node logged that it is waiting for its seeds"],
  ringChanged: ["ring_changes_total", "Times this node switched to a new slot assignment"],
  peerReachable: ["peer_reachability_changes_total", "Times a peer became reachable or unreachable"],
  fillStarted: ["fills_started_total", "Times this node began to copy slots from other replicas"],
  fillFinished: ["filled_entries_total", "Entries copied from other replicas into new or empty slots"],
  settled: ["settled_total", "Slot reassignments after which this node had all its data in sync"],
  filledFromFew: [
    "slots_filled_from_few_total",
    "Slots marked in sync although they were copied from too few replicas",
  ],
  hintStored: ["hints_stored_total", "Writes recorded for an unreachable replica (hinted handoff)"],
  hintsReplayed: ["hints_replayed_total", "Missed writes delivered to a replica by hinted handoff"],
  hintsDropped: ["hints_dropped_total", "Hints dropped, by reason"],
  tableOverflow: ["table_overflows_total", "Items that a full table dropped or refused"],
  caughtUp: ["catch_ups_total", "Times this node fetched the writes that it had missed"],
  readRepaired: ["read_repairs_total", "Replicas brought up to date by a read"],
  writeReissued: [
    "writes_reissued_total",
    "Writes retried with a newer version after a replica rejected theirs",
  ],
  writeDeduplicated: ["writes_deduplicated_total", "Retried writes that were deduplicated"],
  noQuorum: ["no_quorum_total", "Requests that failed because there was no quorum"],
  clockOff: ["clock_off_total", "Times this node's clock was found to be off"],
  versionRefused: ["versions_refused_total", "Versions refused because they were too far ahead"],
  evicting: ["members_evicted_total", "Members this node took out of the ring"],
  availability: ["availability_changes_total", "Times an outage began or ended in this node's view"],
  discarding: ["discards_total", "Times this node discarded entries that may have been stale"],
  recoveryBlocked: ["recovery_waits_total", "Times this node logged that it cannot recover by itself"],
  majorityRecovered: ["recoveries_total", "Times this node founded a new cluster after a lost majority"],
  clusterSuperseded: [
    "clusters_superseded_total",
    "Times this node discarded its data to join another cluster",
  ],
  leaving: ["leaves_total", "Times this node began to leave the cluster"],
  released: ["releases_total", "Times this node finished transferring its slots and left"],
};

const CLOCK_RIGHT: EventDescription = {
  level: "info",
  text: "this node's clock is right again",
  counter: "clock_right_total",
  help: "Times this node's clock was found to be right again",
};

/** Returns the log line and the counter of an event. */
export function describe(event: NodeEvent): EventDescription {
  const [level, text] = LOG_LINES[event.type];
  const [counter, help] = COUNTERS[event.type];
  return { level, text, counter, help, ...detailsOf(event) };
}

/** Returns the log and counter settings that depend on the event's fields, overriding its type's defaults. */
function detailsOf(event: NodeEvent): Partial<EventDescription> | undefined {
  switch (event.type) {
    case "memberLiveness":
      return { label: ["liveness", event.liveness] };
    case "memberRingState":
      return { label: ["state", event.ringState] };
    case "forged":
      return { label: ["what", event.what] };
    case "overload":
      if (event.isOverloaded) return { label: ["overloaded", "true"] };
      return { text: "no longer overloaded", label: ["overloaded", "false"] };
    case "peerReachable":
      if (event.isReachable) return { label: ["reachable", "true"] };
      return { text: "peer unreachable", label: ["reachable", "false"] };
    case "availability":
      if (!event.isAvailable) return { label: ["available", "false"] };
      return { level: "info", text: "the cache is available again", label: ["available", "true"] };
    case "genesis":
      return event.isFounder ? undefined : { text: "found the cluster" };
    case "clockOff":
      return event.isOff ? undefined : CLOCK_RIGHT;
    case "stalled":
      return { by: event.ms };
    case "fillFinished":
      return { by: event.entries };
    case "filledFromFew":
      return { by: event.slots };
    case "hintsReplayed":
      return { by: event.count };
    case "hintsDropped":
      return { by: event.count, label: ["reason", event.reason] };
    case "tableOverflow":
      return {
        by: event.count,
        label: ["table", event.table],
        ...(ROLLING_TABLES.includes(event.table) && { level: "debug" }),
      };
    case "readRepaired":
      return { by: event.replicas };
    case "noQuorum":
      return { label: ["operation", event.write ? "write" : "read"] };
    default:
      return undefined;
  }
}

/** Logs each node event, counts it for the metrics, and passes it to the application's listener. */
export class EventRecorder {
  readonly #logger: NodeLogger;
  readonly #listener: ((event: NodeEvent) => void) | undefined;
  readonly #counters = new Map<string, { help: string; samples: Map<string, CounterSample> }>();

  constructor(logger: NodeLogger, listener?: (event: NodeEvent) => void) {
    this.#logger = logger;
    this.#listener = listener;
    // Prometheus sees no increase in a counter's first sample, so every series starts at 0.
    for (const [type, [counter, help]] of Object.entries(COUNTERS)) {
      const [name, counts = {}] = EVENT_LABELS[type as NodeEvent["type"]] ?? [];
      if (name === undefined) this.#count({ counter, help, by: 0 });
      else
        for (const value of Object.keys(counts)) this.#count({ counter, help, by: 0, label: [name, value] });
    }
    this.#count({ ...CLOCK_RIGHT, by: 0 });
  }

  /**
   * Logs, counts and forwards one event. An exception from the listener is logged and ignored.
   *
   * @param more Additional fields for the log line.
   */
  record(event: NodeEvent, more?: object): void {
    const description = describe(event);
    this.#count(description);
    const { type: _, ...facts } = event;
    this.#logger[description.level](more === undefined ? facts : { ...facts, ...more }, description.text);
    try {
      this.#listener?.(event);
    } catch (error) {
      this.#logger.error({ err: error, event: event.type }, "the onEvent listener threw an exception");
    }
  }

  /** Writes a counter for each event type. */
  write(writer: MetricWriter): void {
    for (const [counter, { help, samples }] of this.#counters) {
      const divisor = counter === STALLED ? 1_000 : 1;
      const name = `ringhold_${counter}`;
      writer.metric(name, "counter", help);
      for (const { labels, value } of samples.values()) writer.sample(name, labels, value / divisor);
    }
  }

  #count({ counter, help, by = 1, label }: Omit<EventDescription, "level" | "text">): void {
    let entry = this.#counters.get(counter);
    if (entry === undefined) {
      entry = { help, samples: new Map() };
      this.#counters.set(counter, entry);
    }
    const key = label?.[1] ?? "";
    const sample = entry.samples.get(key);
    if (sample !== undefined) sample.value += by;
    else entry.samples.set(key, { labels: label === undefined ? {} : { [label[0]]: label[1] }, value: by });
  }
}

interface CounterSample {
  readonly labels: Readonly<Record<string, string>>;
  value: number;
}
