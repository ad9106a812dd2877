// Merges the nodes' journals into one list of events, in which several reports of an event become one line.
// The serving node does that for all its dashboards, so they show the same events whenever they poll. Pure.

import { MEMBERS_MAX } from "../../core/messages/limits.ts";
import type { ClusterEvent, JournalEntry, NodeReport } from "../../dashboard/node-and-cluster-reports.ts";
import { ABSENCES } from "./event-log.ts";

/** Reports of a passing event that are further apart than this are of two events. */
const SAME_MS = 15_000;
/** The oldest events beyond this are dropped. */
const EVENTS_MAX = 500;
const LASTING: ReadonlySet<string> = new Set(Object.values(ABSENCES));

export class MergedEvents {
  /** The time of each node's latest event, the most recent reporter last. */
  readonly #notedMs = new Map<string, number>();
  readonly #events: ClusterEvent[] = [];

  /** The events, the newest first. */
  get events(): readonly ClusterEvent[] {
    return this.#events;
  }

  /** Adds the journals' entries that are new, and returns whether there were any. */
  add(nodes: readonly Pick<NodeReport, "id" | "journal">[]): boolean {
    const reported = nodes.flatMap(({ id, journal }) =>
      journal
        .filter(({ atMs }) => atMs > (this.#notedMs.get(id) ?? 0))
        .map((entry) => [{ ...entry, member: entry.member || id }, id] as const),
    );
    for (const [entry, id] of reported.sort(([a], [b]) => a.atMs - b.atMs)) this.#note(entry, id);
    return reported.length > 0;
  }

  #note(entry: JournalEntry, by: string): void {
    this.#notedMs.delete(by);
    this.#notedMs.set(by, entry.atMs);
    if (this.#notedMs.size > MEMBERS_MAX) this.#notedMs.delete(this.#notedMs.keys().next().value!);
    const index = this.#events.findIndex((event) => this.#isSame(event, entry, by));
    const [same] = index === -1 ? [] : this.#events.splice(index, 1);
    const atMs = Math.min(entry.atMs, same?.atMs ?? entry.atMs);
    const event = { ...entry, atMs, by: [...new Set(same?.by).add(by)] };
    this.#events.splice(this.#events.findLastIndex((other) => other.atMs > atMs) + 1, 0, event);
    this.#events.splice(EVENTS_MAX);
  }

  /**
   * Whether a report is of this event. It is not if the member recovered or failed between the two. An
   * absence lasts until then: a node that starts later reports it late, and one that restarts does so again.
   */
  #isSame(event: ClusterEvent, entry: JournalEntry, by: string): boolean {
    if (event.member !== entry.member || event.what !== entry.what) return false;
    const [fromMs, toMs] = [Math.min(event.atMs, entry.atMs), Math.max(event.atMs, entry.atMs)];
    if (!LASTING.has(entry.what) && (toMs - fromMs >= SAME_MS || event.by.includes(by))) return false;
    const isReversal = ({ member, degree, atMs }: JournalEntry): boolean =>
      member === entry.member &&
      (degree === "good") !== (entry.degree === "good") &&
      atMs > fromMs &&
      atMs < toMs;
    return !this.#events.some(isReversal);
  }
}
