// The dashboard's health banner: a severity, a sentence, a start time and advice. Pure.

import { isInRing } from "../core/messages/members.ts";
import type { ClusterReport } from "./report.ts";

export interface Verdict {
  readonly degree: "safe" | "degraded" | "unsafe";
  readonly sentence: string;
  readonly sinceMs: number;
  readonly advice: string;
}

/** Returns the verdict of the first node that reports the cluster as not safe, or else the serving node's. */
export function verdictOf(report: ClusterReport): Verdict | undefined {
  const { nodes, self } = report;
  const own = nodes.find(({ id }) => id === self);
  if (own === undefined) return undefined;
  const unsafeNode = [own, ...nodes].find(({ isSafe }) => !isSafe);
  if (unsafeNode === undefined) {
    const sinceMs = nodes.reduce((latest, node) => Math.max(latest, node.safeSinceMs), 0);
    const advice = "Any one node may stop or fail now, and nothing is lost.";
    return { degree: "safe", sentence: own.verdict, sinceMs, advice };
  }
  const sinceMs = nodes
    .filter(({ isSafe }) => !isSafe)
    .reduce((first, node) => Math.min(first, node.safeSinceMs), unsafeNode.safeSinceMs);
  const isUnsafe = unsafeNode.verdict.startsWith("UNSAFE");
  const by = unsafeNode === own ? "" : ` (as ${unsafeNode.id} sees it)`;
  return {
    degree: isUnsafe ? "unsafe" : "degraded",
    sentence: `${unsafeNode.verdict}${by}`,
    sinceMs,
    advice: adviceFor(report, isUnsafe),
  };
}

function adviceFor({ members, phase, replicas }: ClusterReport, isUnsafe: boolean): string {
  const isChanging = phase !== "none";
  const dead = members
    .filter((each) => each.liveness === "dead" && isInRing(each.ringState))
    .map(({ id }) => id);
  if (dead.length > 0 && isChanging)
    return `Other nodes are copying the slots of ${dead.join(", ")}. Stop no node until this is green.`;
  if (dead.length > 0)
    return `Start ${dead.join(", ")} again, or another node in its place. Stop no other node until this is green.`;
  if (isUnsafe && replicas > 1) return "Add nodes: each key needs a replica on a second node.";
  if (isUnsafe) return "Start the nodes with --replicas 3 if values must survive the loss of a node.";
  if (isChanging) return "Slots are being copied; no action is needed. Stop no node until this is green.";
  return "The cluster will recover by itself shortly. Stop no node until this is green.";
}
