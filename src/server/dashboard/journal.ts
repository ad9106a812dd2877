// What happened to the cluster as this node saw it, in order and in words, the oldest making room. What a
// node sees many times in a row is one line.

import type { NodeEvent } from "../../core/events.ts";
import { JOURNAL_MAX, type JournalEntry } from "../../dashboard/report.ts";

/** The same is not said again so soon. */
const REPEAT_MS = 60_000;

type Line = Omit<JournalEntry, "atMs">;

/** The line of an event; `undefined` for what people need not know. Pure. */
export function lineOf(event: NodeEvent): Line | undefined {
  switch (event.type) {
    case "memberLiveness":
      if (event.liveness === "alive") return about(event.member, "is alive", "good");
      if (event.liveness === "suspect") return about(event.member, "is suspected", "news");
      return about(event.member, "is dead", "bad");
    case "memberRingState":
      if (event.ringState === "active") return about(event.member, "joined the ring", "good");
      if (event.ringState === "left") return about(event.member, "left", "news");
      if (event.ringState === "evicted") return about(event.member, "was evicted", "bad");
      return undefined;
    case "memberPlace":
      return about(
        event.member,
        `has weight ${event.weight}${event.zone && ` in zone ${event.zone}`}`,
        "news",
      );
    case "duplicateId":
      return about(event.member, `has a double at ${event.address}`, "bad");
    case "quarantined":
      return about(event.member, "says what cannot be, and is not heard for a while", "bad");
    case "settled":
      return about("", "has all copies that it should", "good");
    case "overload":
      return event.isOverloaded
        ? about("", "is overloaded and refuses calls", "bad")
        : about("", "takes all calls again", "good");
    case "stalled":
      return event.ms < 1_000
        ? undefined
        : about("", `stood still for ${(event.ms / 1000).toFixed(1)} s`, "bad");
    case "clockOff":
      return event.isOff
        ? about("", "has a wrong clock, and takes no writes", "bad")
        : about("", "has the right time again", "good");
    case "filledFromFew":
      return about("", "may have lost acknowledged writes: too few copies were left", "bad");
    case "leaving":
      return about("", "begins to leave", "news");
    default:
      return undefined;
  }
}

function about(member: string, what: string, degree: Line["degree"]): Line {
  return { member, what, degree };
}

/** Members that are known to have been heard of. Of further ones the next change counts as the first word. */
const MEMBERS_MAX = 2_048;

/** See the top of the file. */
export class Journal {
  readonly #entries: JournalEntry[] = [];
  /** Members, and what was heard of them; who was heard of last comes last. */
  readonly #heard = new Set<string>();

  note(event: NodeEvent, atMs: number): void {
    const isFirst = this.#isFirstWord(event);
    const line = lineOf(event);
    if (line !== undefined && !isFirst) this.#add({ ...line, atMs });
  }

  /** A node that starts learns what the others are. That did not happen just now. */
  #isFirstWord(event: NodeEvent): boolean {
    if (event.type !== "memberLiveness" && event.type !== "memberRingState") return false;
    const about = `${event.type} ${event.member}`;
    const isFirst = !this.#heard.delete(about);
    this.#heard.add(about);
    const [oldest] = this.#heard;
    if (this.#heard.size > 2 * MEMBERS_MAX) this.#heard.delete(oldest!);
    return isFirst;
  }

  /** This node itself did something, or something was done to it; nothing when that was said a moment ago. */
  say(what: string, degree: Line["degree"], atMs: number): void {
    const isSaid = this.#entries.some((entry) => entry.what === what && atMs - entry.atMs < REPEAT_MS);
    if (!isSaid) this.#add({ atMs, member: "", what, degree });
  }

  /** What happened later. */
  since(ms: number): readonly JournalEntry[] {
    return this.#entries.filter(({ atMs }) => atMs > ms);
  }

  #add(entry: JournalEntry): void {
    this.#entries.push(entry);
    if (this.#entries.length > JOURNAL_MAX) this.#entries.shift();
  }
}
