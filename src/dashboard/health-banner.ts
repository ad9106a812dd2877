// The dashboard's health banner: a severity, a sentence, a start time and advice. Pure.

import { findSlowMembers } from "../core/liveness/slow-members.ts";
import { isInRing } from "../core/messages/members.ts";
import { summarizePlannedChange } from "../core/rebalance/planned-change-summary.ts";
import type { Tolerance } from "../core/ring/fault-domains.ts";
import type { ClusterReport } from "./node-and-cluster-reports.ts";

export interface Verdict {
  /** `fragile`: every key has all its copies, but the failure of one node would interrupt writes. */
  readonly degree: "safe" | "fragile" | "changing" | "degraded" | "unsafe" | "unavailable";
  readonly sentence: string;
  /** Missing for a planned change, whose sentence has its progress. */
  readonly sinceMs?: number;
  readonly advice: string;
}

const TOLERANCE_ADVICE: Readonly<Record<Tolerance, string>> = {
  zone: "If one zone fails, no key is lost and writes continue.",
  machine: "If one machine fails, no key is lost and writes continue.",
  process:
    "If one process fails, no key is lost and writes continue. To survive the loss of a machine, keep each key's copies on three machines.",
  nothing:
    "Every write needs both copies, and keys are lost with a machine that holds both. Run three or more nodes with --replicas 3 to keep writing when one fails.",
};
const WAIT = "Stop no node until this says SAFE.";

/** Returns the worst cluster health that any node reports. Ties go to the node that serves the dashboard. */
export function verdictOf(report: ClusterReport): Verdict | undefined {
  const { nodes, self, tolerates } = report;
  const own = nodes.find(({ id }) => id === self);
  if (own === undefined) return undefined;
  const change = summarizePlannedChange(
    [report],
    nodes.map((node) => ({ ...node, elapsedMs: node.copyingMs })),
  );
  if (change !== undefined)
    return {
      degree: "changing",
      sentence: change,
      advice: `This is a planned change, and no action is needed. ${WAIT}`,
    };
  const unsafe = [own, ...nodes].filter(({ isSafe }) => !isSafe);
  const unavailable = unsafe.filter(({ verdict }) => verdict.startsWith("UNAVAILABLE"));
  const witnesses = unavailable.length > 0 ? unavailable : unsafe;
  const [worst] = witnesses;
  if (worst === undefined) {
    const degree = tolerates === "nothing" ? "fragile" : "safe";
    const sinceMs = Math.max(...nodes.map(({ safeSinceMs }) => safeSinceMs));
    return { degree, sentence: own.verdict, sinceMs, advice: TOLERANCE_ADVICE[tolerates] };
  }
  const sinceMs = Math.min(...witnesses.map(({ safeSinceMs }) => safeSinceMs));
  const by = worst === own ? "" : ` (as ${worst.id} sees it)`;
  if (unavailable.length > 0) {
    // An UNAVAILABLE health message has the form "which calls fail; what happens next".
    const [failing, ...next] = worst.verdict.split("; ");
    const advice = next.length === 0 ? WAIT : `Next, ${next.join("; ")}. ${WAIT}`;
    return { degree: "unavailable", sentence: `${failing}${by}`, sinceMs, advice };
  }
  const isUnsafe = worst.verdict.startsWith("UNSAFE");
  const advice = adviceFor(report, isUnsafe);
  return { degree: isUnsafe ? "unsafe" : "degraded", sentence: `${worst.verdict}${by}`, sinceMs, advice };
}

/** Names the slow nodes, and the names that two processes use. */
export function warningsOf({ self, members }: Pick<ClusterReport, "self" | "members">): readonly string[] {
  const duplicates = members.filter(({ duplicateAddress }) => duplicateAddress !== undefined);
  return [
    ...findSlowMembers(self, members).map(({ text }) => `${text}.`),
    ...duplicates.map(
      ({ id, duplicateAddress }) => `A second process named ${id} stands by at ${duplicateAddress}.`,
    ),
  ];
}

function adviceFor({ self, members, phase, replicas }: ClusterReport, isUnsafe: boolean): string {
  const isChanging = phase !== "none";
  const dead = members
    .filter((each) => each.liveness === "dead" && isInRing(each.ringState))
    .map(({ id }) => id);
  if (dead.length > 0 && isChanging)
    return `Other nodes are copying the slots of ${dead.join(", ")}. ${WAIT}`;
  if (dead.length > 0) return `Start ${dead.join(", ")} again, or another node in its place. ${WAIT}`;
  if (isUnsafe && replicas > 1) return "Add nodes: each key needs a replica on a second node.";
  if (isUnsafe) return "Start the nodes with --replicas 3 if values must survive the loss of a node.";
  if (isChanging) return `Slots are being copied; no action is needed. ${WAIT}`;
  if (findSlowMembers(self, members).length > 0) return `Check the slow node's network and CPU. ${WAIT}`;
  return `No action is needed yet. ${WAIT}`;
}
