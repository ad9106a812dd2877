// Starts a node that joins the seeds of RINGHOLD_JOIN, in a host or in the application's process.

import { CacheError } from "../../base/errors.ts";
import { sleep } from "../../io/time/real-timers.ts";
import { isClusterRefusal, isRefusal } from "../../server/links/seed-discovery.ts";
import type { RunningServer } from "../../server/node.ts";
import { type NodeOptions, resolveNodeOptions } from "../../server/options.ts";
import { LocalNodeRegistry } from "./local-node-registry.ts";
import { type Placement, placeNode } from "./port-conflict-fallback.ts";

const POLL_MS = 50;

export interface JoinPlan {
  readonly placement: Placement;
  /** Members to try as seeds too. */
  readonly formerPeers: readonly string[];
  /** Whether the node runs in a host. */
  readonly isShared: boolean;
  /** Ends the wait. The node then keeps trying to join. */
  readonly signal: AbortSignal;
  /** Called again if the node has to restart. */
  onListening?(server: RunningServer): void;
}

/**
 * Starts the node, and resolves once it has joined the cluster.
 *
 * @throws {CacheError} ERR_INVALID_OPTION; ERR_UNAUTHORIZED or ERR_PROTOCOL when every seed refuses the node
 */
export async function joinCluster(options: NodeOptions, plan: JoinPlan): Promise<RunningServer> {
  const { cluster, seeds } = resolveNodeOptions(options);
  const siblings = new LocalNodeRegistry(cluster, seeds);
  const known = new Set([...siblings.addresses(), ...plan.formerPeers]);
  const extraSeeds = [...known].filter((address) => !seeds.includes(address));
  const server = await placeNode({ ...options, join: [...seeds, ...extraSeeds] }, plan.placement);
  plan.onListening?.(server);
  const settled = new AbortController();
  void Promise.allSettled([server.ready]).then(([{ status }]) => {
    if (status === "fulfilled") void server.ended.then(siblings.add(server.address, plan.isShared));
    settled.abort();
  });
  while (!settled.signal.aborted && !plan.signal.aborted) {
    await sleep(POLL_MS, settled.signal);
    const errors = server.seedErrors();
    const refusal = refusalOf([...errors.values()]);
    // An extra seed that has exited can keep a new cluster from forming. The node then restarts without it.
    const isStuck = extraSeeds.some((seed) => errors.has(seed) && !siblings.addresses().includes(seed));
    if (refusal === undefined && !isStuck) continue;
    await server.stop();
    if (refusal !== undefined) throw refusal;
    return joinCluster(options, { ...plan, formerPeers: [] });
  }
  return server;
}

/** Returns an error if a live cluster or every seed rejected this node. Only other options can fix that. */
function refusalOf(all: readonly Error[]): CacheError | undefined {
  const errors = all.some(isClusterRefusal) ? all.filter(isClusterRefusal) : all;
  if (!errors.every(isRefusal) || errors[0] === undefined) return undefined;
  const reasons = errors.map(({ message }) => message).join("; ");
  return new CacheError(errors[0].code, `The cluster refuses this process's node: ${reasons}`, {
    cause: errors[0],
  });
}
