// The backend of `createCache` when RINGHOLD_JOIN is set: runs a node in this process that joins those seeds.

import { CacheError } from "../base/errors.ts";
import { monotonicMs } from "../io/clock.ts";
import { sleep } from "../io/real-timers.ts";
import type { RunningServer } from "../server/node.ts";
import { type NodeOptions, type ResolvedNodeOptions, resolveNodeOptions } from "../server/options.ts";
import { type Backend, type BackendPlan, ownClientOptions } from "./backend.ts";
import { Siblings } from "./local-node-registry.ts";
import { placeNode } from "./port-conflict-fallback.ts";
import { stopOnSignals } from "./stop-on-signals.ts";

/** How long `createCache` waits for its node to join. Forming a new cluster through DNS takes 5 s. */
const READY_TIMEOUT_MS_DEFAULT = 10_000;
const POLL_MS = 50;

/**
 * Starts the node, and resolves once it has joined the cluster or `readyTimeout` has passed. After a timeout,
 * the node keeps trying to join in the background.
 *
 * @throws {CacheError} ERR_INVALID_OPTION; ERR_UNAUTHORIZED or ERR_PROTOCOL when every seed refuses the node
 */
export async function openEmbeddedBackend({ client, node, waits }: BackendPlan): Promise<Backend> {
  const options = { readyTimeout: READY_TIMEOUT_MS_DEFAULT, ...node };
  const resolved = resolveNodeOptions(options, () => "unnamed");
  const siblings = new Siblings(resolved.cluster, resolved.seeds);
  const waitMs = waits ? resolved.readyTimeoutMs || Number.POSITIVE_INFINITY : 0;
  const server = await joinCluster({ options, resolved, siblings }, monotonicMs() + waitMs);
  const forgetSignals = stopOnSignals(server);
  void server.ended.then(forgetSignals);
  server.ready.then(
    () => void server.ended.then(siblings.add(server.address)),
    // Ignore the rejection, which means that the node stopped before it joined the cluster.
    () => {},
  );
  return { client: ownClientOptions(server, client), release: () => server.stop() };
}

interface JoinPlan {
  readonly options: NodeOptions;
  readonly resolved: ResolvedNodeOptions;
  readonly siblings: Siblings;
}

async function joinCluster(plan: JoinPlan, deadlineMs: number): Promise<RunningServer> {
  const { options, resolved, siblings } = plan;
  const extraSeeds = siblings.addresses().filter((address) => !resolved.seeds.includes(address));
  const server = await placeNode({ ...options, join: [...resolved.seeds, ...extraSeeds] }, resolved);
  const settled = new AbortController();
  void Promise.allSettled([server.ready]).then(() => settled.abort());
  while (!settled.signal.aborted && monotonicMs() < deadlineMs) {
    await sleep(POLL_MS, settled.signal);
    const errors = server.seedErrors();
    const refusal = refusalOf([...errors.values()]);
    // The extra seeds are nodes of other workers on this machine. A new cluster forms only when all seeds
    // answer, so this node is stuck if such a worker has exited. A stuck node is restarted below, without the
    // seed of that worker.
    const isStuck = extraSeeds.some((seed) => errors.has(seed) && !siblings.addresses().includes(seed));
    if (refusal === undefined && !isStuck) continue;
    await server.stop();
    if (refusal !== undefined) throw refusal;
    return joinCluster(plan, deadlineMs);
  }
  return server;
}

/** Returns an error if every seed node rejected this node. Only a configuration change can fix that. */
function refusalOf(errors: readonly Error[]): CacheError | undefined {
  const isRefusal = (error: Error): error is CacheError =>
    error instanceof CacheError && (error.code === "ERR_UNAUTHORIZED" || error.code === "ERR_PROTOCOL");
  if (!errors.every(isRefusal) || errors[0] === undefined) return undefined;
  const reasons = errors.map(({ message }) => message).join("; ");
  return new CacheError(errors[0].code, `The cluster refuses this process's node: ${reasons}`, {
    cause: errors[0],
  });
}
