// The dashboard's event log: cluster events as this node saw them, in order. The oldest are dropped when it
// is full, and a repeated message is logged once.

import { SLOT_COUNT } from "../../base/ids.ts";
import type { NodeEvent } from "../../core/events.ts";
import { JOURNAL_MAX, type JournalEntry } from "../../dashboard/node-and-cluster-reports.ts";

/** Identical messages are suppressed for this long. */
const REPEAT_MS = 60_000;

/** The lines that say that a member is away. They hold until a good line about it follows. */
export const ABSENCES = {
  suspect: "is suspected",
  dead: "is dead",
  left: "left",
  evicted: "was evicted",
} as const;

type Line = Omit<JournalEntry, "atMs">;

/** The dashboard's log line for an event; `undefined` for events that are not shown. */
export function lineOf(event: NodeEvent): Line | undefined {
  switch (event.type) {
    case "memberLiveness":
      if (event.liveness === "alive") return about(event.member, "is alive", "good");
      return about(event.member, ABSENCES[event.liveness], "news");
    case "memberRingState":
      if (event.ringState === "active") return about(event.member, "joined the ring", "good");
      if (event.ringState !== "left" && event.ringState !== "evicted") return undefined;
      return about(event.member, ABSENCES[event.ringState], "news");
    case "memberPlace": {
      const zone = event.zone && ` in zone ${event.zone}`;
      return about(event.member, `has weight ${event.weight}${zone}`, "news");
    }
    case "duplicateId":
      return about(event.member, `has a duplicate process at ${event.address}`, "bad");
    case "quarantined":
      return about(event.member, "sent forged messages and is quarantined", "bad");
    case "settled":
      return about("", "has all its replicas in sync", "good");
    case "overload":
      return event.isOverloaded
        ? about("", "is overloaded and refuses calls", "bad")
        : about("", "is no longer overloaded", "good");
    case "stalled":
      return event.ms < 1_000 ? undefined : about("", `stalled for ${(event.ms / 1000).toFixed(1)} s`, "bad");
    case "clockOff":
      return event.isOff
        ? about("", "has a wrong clock, and takes no writes", "bad")
        : about("", "has a correct clock again", "good");
    case "filledFromFew":
      return about("", "may have lost acknowledged writes: too few copies were left", "bad");
    case "availability":
      return event.isAvailable
        ? about("", "sees the outage end", "good")
        : about("", "sees an outage: too many nodes are missing, and writes fail", "bad");
    case "discarding":
      return about("", `discards ${event.what}`, "bad");
    case "majorityRecovered": {
      const kept =
        event.slotsKept === 0 ? "no keys" : `the keys of ${event.slotsKept} of ${SLOT_COUNT} slots`;
      return about("", `founded a new cluster with ${kept}, without ${event.missing.join(", ")}`, "bad");
    }
    case "clusterSuperseded": {
      const also = event.hasDiverged ? ", which empties the slots that this side changed" : "";
      return about("", `discarded its data to join another cluster${also}`, "bad");
    }
    case "leaving":
      return about("", "begins to leave the cluster", "news");
    default:
      return undefined;
  }
}

/** The line for a connection that the node did not admit. Only some reasons are a refusal. */
export function lineOfDropped(reason: string): [what: string, degree: Line["degree"]] {
  if (reason === "time" || reason === "ERR_TIMEOUT")
    return ["closed a connection whose handshake timed out", "news"];
  if (reason === "ERR_UNREACHABLE") return ["lost a connection during its handshake", "news"];
  return [`refuses connections (${reason})`, "bad"];
}

function about(member: string, what: string, degree: Line["degree"]): Line {
  return { member, what, degree };
}

/** The most members that the log tracks. If one is forgotten, its next status event is not logged. */
const MEMBERS_MAX = 2_048;

/** A bounded log of human-readable cluster events. */
export class EventLog {
  readonly #entries: JournalEntry[] = [];
  /** The strings "<event type> <member ID>" of the events seen so far, the most recent last. */
  readonly #seen = new Set<string>();

  note(event: NodeEvent, atMs: number): void {
    const isFirst = this.#isFirstEvent(event);
    const line = lineOf(event);
    if (line !== undefined && !isFirst) this.#add({ ...line, atMs });
  }

  /** Whether this is a member's first status event. That event gives its initial state and is not logged. */
  #isFirstEvent(event: NodeEvent): boolean {
    if (event.type !== "memberLiveness" && event.type !== "memberRingState") return false;
    const about = `${event.type} ${event.member}`;
    const isFirst = !this.#seen.delete(about);
    this.#seen.add(about);
    const [oldest] = this.#seen;
    if (this.#seen.size > 2 * MEMBERS_MAX) this.#seen.delete(oldest!);
    return isFirst;
  }

  /** Logs a message about this node, unless it was logged recently. */
  say(what: string, degree: Line["degree"], atMs: number): void {
    const isSaid = this.#entries.some((entry) => entry.what === what && atMs - entry.atMs < REPEAT_MS);
    if (!isSaid) this.#add({ atMs, member: "", what, degree });
  }

  since(ms: number): readonly JournalEntry[] {
    return this.#entries.filter(({ atMs }) => atMs > ms);
  }

  #add(entry: JournalEntry): void {
    this.#entries.push(entry);
    if (this.#entries.length > JOURNAL_MAX) this.#entries.shift();
  }
}
