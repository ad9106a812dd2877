// Asks a node whether it is ready and safe. A probe decides that, and needs no login. The facts behind a
// refusal come from the node's status.

import { isReplacing, missingMembers, type NodeStatus } from "../core/status.ts";
import { fetchNodeStatus, httpGet, type NodeHttpOptions } from "./node-http.ts";

/** Why a node is not ready, or not safe. */
export interface Refusal {
  /** For people only. */
  readonly reason: string;
  /** Missing if the node did not give it. */
  readonly status?: NodeStatus | undefined;
}

/** Returns why the node at `address` does not serve requests; `undefined` if it does. */
export async function whyNotReady(address: string, login: NodeHttpOptions): Promise<Refusal | undefined> {
  const refusal = await refusalOf(address, "/readyz", login);
  const { genesisId, isReady, verdict } = refusal?.status ?? {};
  return genesisId && !isReady ? { ...refusal, reason: `not ready: ${verdict}` } : refusal;
}

/** Whether the node at `address` serves requests, and reaches enough other nodes for quorums. */
export async function hasQuorum(address: string): Promise<boolean> {
  return (await httpGet(address, "/readyz?quorum=true").catch(() => undefined))?.status === 200;
}

/** Returns which copies the node at `address` misses; `undefined` if the cluster has all that it can hold. */
export async function whyUnsafe(address: string, login: NodeHttpOptions): Promise<Refusal | undefined> {
  const refusal = await refusalOf(address, "/safez", login);
  const status = refusal?.status;
  if (status === undefined || status.isSafe) return refusal;
  return hasOnlyCopyInPlace(status) ? whyNotReady(address, login) : { status, reason: status.verdict };
}

/** Whether an outage or a join of this node has to do with members that are missing. */
export function missesMembers({ id, members, slotsUnavailable }: NodeStatus): boolean {
  const isJoining = members.some((member) => member.id === id && member.ringState === "joining");
  return (slotsUnavailable > 0 || isJoining) && missingMembers(members).length > 0;
}

/** Whether a node that is not ready can go on only when other nodes answer. */
export function needsOtherNodes(status: NodeStatus): boolean {
  if (status.ringId === "") return true;
  if (!missesMembers(status)) return false;
  return status.slotsUnavailable > 0 || !isReplacing(status, missingMembers(status.members));
}

/** Whether the cluster keeps one copy of each key, and has that in place. It never reports SAFE. */
function hasOnlyCopyInPlace(status: NodeStatus): boolean {
  const { replicas, members, isCatchingUp, slotsWarming } = status;
  if (missesMembers(status)) return false;
  if (replicas > 1) return members.filter(({ slotsReplicated }) => slotsReplicated > 0).length === 1;
  return members.length === 1 || (!isCatchingUp && slotsWarming === 0);
}

async function refusalOf(
  address: string,
  path: string,
  login: NodeHttpOptions,
): Promise<Refusal | undefined> {
  const answer = await httpGet(address, path).catch(() => undefined);
  if (answer === undefined) return { reason: "no answer" };
  if (answer.status === 200) return undefined;
  return { reason: answer.body.trim(), status: await fetchNodeStatus(address, login).catch(() => undefined) };
}
