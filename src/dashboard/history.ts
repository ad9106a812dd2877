// The dashboard's history of the last 15 minutes: each node's samples, and the cluster's events. Pure.

import { sumOfNodes } from "./metrics.ts";
import {
  type ClusterEvent,
  type ClusterReport,
  SAMPLE_MS,
  SAMPLES_MAX,
  type Sample,
} from "./node-and-cluster-reports.ts";

/** Accumulates successive cluster reports, which have only what is new. */
export class History {
  readonly #samples = new Map<string, Sample[]>();
  /** The newest first. */
  events: readonly ClusterEvent[] = [];

  /** Adds a report's samples to the history. If `isWhole` is set, they replace the history. */
  add(report: Pick<ClusterReport, "isWhole" | "nodes" | "silentNodes" | "events">): void {
    this.events = report.events ?? this.events;
    if (report.isWhole) this.#samples.clear();
    for (const { id, samples } of [...report.nodes, ...report.silentNodes]) {
      const known = this.#samples.get(id) ?? [];
      this.#samples.set(id, known);
      // Skip the samples that are already stored: a node that rejoins sends its whole history again.
      const lastMs = known.at(-1)?.atMs ?? 0;
      known.push(...samples.filter(({ atMs }) => atMs > lastMs));
      known.splice(0, known.length - SAMPLES_MAX);
    }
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
}
