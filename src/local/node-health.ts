// Interprets a node's `/readyz` and `/safez`, which answer with the verdict of core/status.ts.

import { httpGet } from "./node-http.ts";

/** The verdicts of a cluster that has the only copy of each key in place. It never reports SAFE. */
const SINGLE_COPY_IN_PLACE = /every key has 1 copy, (add nodes|because replicas is set to 1)$/;

/** Returns why the node at `address` does not serve requests, or "" if it does. */
export function notReadyReason(address: string): Promise<string> {
  return refusalOf(address, "/readyz");
}

/** Whether the node at `address` serves requests, and reaches enough other nodes for quorums. */
export async function hasQuorum(address: string): Promise<boolean> {
  return (await refusalOf(address, "/readyz?quorum=true")) === "";
}

/** Returns which copies the node at `address` misses, or "" if the cluster has all that it can hold. */
export async function unsafeReason(address: string): Promise<string> {
  const reason = await refusalOf(address, "/safez");
  return SINGLE_COPY_IN_PLACE.test(reason) ? notReadyReason(address) : reason;
}

/** Whether a reason for not being ready lists members that are missing. */
export function namesMissingNodes(reason: string): boolean {
  return /UNAVAILABLE|WAITING to join/.test(reason);
}

/** Whether a node with this reason for not being ready can go on only when other nodes answer. */
export function needsOtherNodes(reason: string): boolean {
  return /UNAVAILABLE|no cluster yet|WAITING:|joins are blocked/.test(reason);
}

async function refusalOf(address: string, path: string): Promise<string> {
  const answer = await httpGet(address, path).catch(() => undefined);
  return answer?.status === 200 ? "" : answer?.body.trim() || "no answer";
}
