// The dashboard's history of the last 15 minutes: each node's samples, and one merged journal of events. An
// event that several nodes report at about the same time becomes one line. Pure.

import { sumOfNodes } from "./metrics.ts";
import {
  type ClusterReport,
  type JournalEntry,
  SAMPLE_MS,
  SAMPLES_MAX,
  type Sample,
} from "./node-and-cluster-reports.ts";

/** Reports of the same event that are at most this far apart are merged into one line of the event log. */
const SAME_MS = 15_000;
const LINES_MAX = 500;

/** A journal event, merged from the reports of one or more nodes. */
export interface Line extends JournalEntry {
  /** IDs of the nodes that reported the event. */
  readonly by: readonly string[];
}

/** Accumulates samples and journal entries from successive cluster reports. */
export class History {
  readonly #samples = new Map<string, Sample[]>();
  /** The time of each node's latest event. */
  readonly #notedMs = new Map<string, number>();
  #lines: Line[] = [];

  /** Adds a report's metrics and events to the history. If `isWhole` is set, they replace the history. */
  add({ isWhole, nodes }: Pick<ClusterReport, "isWhole" | "nodes">): void {
    if (isWhole) {
      this.#samples.clear();
      this.#notedMs.clear();
      this.#lines = [];
    }
    for (const { id, samples } of nodes) {
      const known = this.#samples.get(id) ?? [];
      this.#samples.set(id, known);
      // Skip the samples that are already stored: a node that rejoins sends its whole history again.
      const lastMs = known.at(-1)?.atMs ?? 0;
      known.push(...samples.filter(({ atMs }) => atMs > lastMs));
      known.splice(0, known.length - SAMPLES_MAX);
    }
    const reported = nodes.flatMap(({ id, journal }) =>
      journal
        .filter(({ atMs }) => atMs > (this.#notedMs.get(id) ?? 0))
        .map((entry) => [{ ...entry, member: entry.member || id }, id] as const),
    );
    for (const [entry, id] of reported.sort(([a], [b]) => a.atMs - b.atMs)) this.#note(entry, id);
  }

  /** The merged journal lines, newest first. */
  get lines(): readonly Line[] {
    return this.#lines;
  }

  /** A node's samples, the oldest first. */
  of(node: string): readonly Sample[] {
    return this.#samples.get(node) ?? [];
  }

  /** Returns the samples summed over all nodes, the oldest first. */
  ofAll(): readonly Sample[] {
    const byStep = new Map<number, Sample[]>();
    for (const samples of this.#samples.values()) {
      for (const sample of samples) {
        const step = Math.floor(sample.atMs / SAMPLE_MS);
        const others = byStep.get(step);
        if (others === undefined) byStep.set(step, [sample]);
        else others.push(sample);
      }
    }
    const steps = [...byStep].sort(([a], [b]) => a - b);
    // Drop the last interval if some nodes have not reported it yet.
    const isHalf = steps.length > 1 && steps.at(-1)![1].length < steps.at(-2)![1].length;
    return (isHalf ? steps.slice(0, -1) : steps).map(([, samples]) => sumOfNodes(samples));
  }

  #note(entry: JournalEntry, by: string): void {
    this.#notedMs.set(by, entry.atMs);
    const index = this.#lines.findIndex((line) => !line.by.includes(by) && this.#isSame(line, entry));
    const [same] = index === -1 ? [] : this.#lines.splice(index, 1);
    const line = {
      ...entry,
      atMs: Math.min(entry.atMs, same?.atMs ?? entry.atMs),
      by: [...(same?.by ?? []), by],
    };
    this.#lines.splice(this.#lines.findLastIndex(({ atMs }) => atMs > line.atMs) + 1, 0, line);
    this.#lines.length = Math.min(this.#lines.length, LINES_MAX);
  }

  /** Whether two reports are of one event. They are not if the member recovered or failed between them. */
  #isSame(one: JournalEntry, other: JournalEntry): boolean {
    if (one.member !== other.member || one.what !== other.what) return false;
    const [fromMs, toMs] = [Math.min(one.atMs, other.atMs), Math.max(one.atMs, other.atMs)];
    const isReversal = ({ member, degree, atMs }: JournalEntry): boolean =>
      member === one.member &&
      (degree === "good") !== (one.degree === "good") &&
      atMs > fromMs &&
      atMs < toMs;
    return toMs - fromMs < SAME_MS && !this.#lines.some(isReversal);
  }
}
