// A chaos scenario for a large cluster under load, with several availability zones and one network namespace
// per node (namespaces.ts). First, new nodes join. Then all nodes restart: one at a time in the first zone,
// and a whole zone at a time in the others. Finally, one zone loses power, is removed from the ring, and
// rejoins as new members. No call may fail, and no acknowledged write may be lost.
//
// So many processes on one machine are slow, so the load is light and timings have no limits. The load
// generator's own delay is reported, to distinguish a busy machine from a slow cluster.

import { setTimeout as sleep } from "node:timers/promises";
import { LoadGenerator } from "../src/benchmarks/traffic/load-generator.ts";
import type { LocalCluster } from "../src/local/local-cluster.ts";
import type { NodeHost } from "../src/local/state-directory.ts";
import { waitFor } from "../src/local/wait.ts";
import { withLocalSession } from "./local-session.ts";
import { HostNetwork, type HostNumber } from "./namespaces.ts";
import { check, loadChecks, lossChecks, type Round, type ScenarioResult } from "./scenarios.ts";

/** The cluster size and load of the multi-zone scenario. */
export interface ZonesOptions {
  /** The final number of nodes, at most 64. The last fifth of them join under load. */
  readonly nodes: number;
  /** The number of zones. It must be at least 3, so that two copies of each key survive a zone outage. */
  readonly zones: number;
  /** Calls a second. @default 30 */
  readonly rate?: number | undefined;
  /** The number of keys that the load uses. @default 2000 */
  readonly keys?: number | undefined;
  readonly onProgress?: (line: string) => void;
}

const SECRET = "a secret of nodes in zones";
const PORT = 7400;
/** The timeout is long, so that a slow machine fails no call. */
const CALL_TIMEOUT_MS = 30_000;
/** The timeout for a node to start or the cluster to recover, which can take minutes on a busy machine. */
const PATIENCE_MS = 600_000;
const RETURN_EVERY_MS = 1_000;

/** Runs the multi-zone scenario. @throws {Error} if network namespaces cannot be created */
export async function liveInZones(options: ZonesOptions): Promise<ScenarioResult> {
  const { nodes, zones, rate = 30, keys = 2_000, onProgress = () => {} } = options;
  const obstacle = HostNetwork.obstacle();
  if (obstacle !== undefined) throw new Error(`no hosts can be made: ${obstacle}`);
  using network = HostNetwork.create(nodes);
  const places = Array.from({ length: nodes }, (_, index) => placeOf(network, index + 1, zones));
  const firstCount = Math.floor((nodes * 4) / 5);
  const hostsOf = (zone: number) =>
    places.map((_, index) => index + 1).filter((host) => host % zones === zone);
  const lost = hostsOf(0);
  const session = {
    ...{ places: places.slice(0, firstCount), secret: SECRET, basePort: PORT },
    readyTimeoutMs: PATIENCE_MS,
    // Keep a dead node in the ring for longer than a restart takes when all nodes share one machine.
    nodeArguments: ["--dead-grace", `${10 + nodes}s`],
    client: { timeout: CALL_TIMEOUT_MS },
  };
  return await withLocalSession(session, async ({ cluster, cache, readyMs }) => {
    onProgress(`${firstCount} nodes in ${zones} zones, ready after ${Math.round(readyMs / 1000)} s`);
    const load = new LoadGenerator(cache, { keys, rate });
    // Let the nodes finish their startup work before adding load.
    await untilSafe(cluster);
    await load.fill();
    const phases = {
      [`${nodes - firstCount} join, one after another`]: () => joinAll(cluster, places.slice(firstCount)),
      "the nodes of a zone are restarted in turn": () => restartEach(cluster, hostsOf(1)),
      "the other zones are restarted in turn": async () => {
        for (let zone = 2; zone <= zones; zone++) await restartTogether(cluster, hostsOf(zone % zones));
      },
      [`a zone of ${lost.length} is lost`]: () => loseAll(cluster, network, lost),
      "it comes back as new nodes": () => returnAll(cluster, network, lost),
    };
    const rounds: Round[] = [];
    load.start();
    try {
      for (const [name, run] of Object.entries(phases)) {
        await run();
        const round = { node: name, load: load.takeResult(), hurtSilenceMs: load.takeLongestStallMs() };
        rounds.push({ ...round, deadMs: undefined });
        onProgress(phaseLine(round));
      }
    } finally {
      await load.stop();
    }
    const verdict = await load.verify();
    const results = [...rounds.map((round) => round.load), load.result()];
    return {
      scenario: `${nodes} nodes in ${zones} zones`,
      ...{ rounds, verdict },
      checks: [
        ...loadChecks(results, undefined),
        ...lossChecks(verdict),
        check("load itself late, ms", Math.max(...results.map((each) => each.ownDelayMaxMs)), undefined),
      ],
      failures: [
        ...results.flatMap(({ failures, staleExamples }) => [...failures, ...staleExamples]),
        ...verdict.examples,
      ],
    };
  });
}

function placeOf(network: HostNetwork, host: HostNumber, zones: number): NodeHost {
  const environment = { RINGHOLD_ZONE: `zone-${host % zones}` };
  return { host: network.address(host), launcher: network.launcher(host), environment };
}

const nameOf = (host: HostNumber): string => `node-${host}`;
const untilSafe = (cluster: LocalCluster) => cluster.untilSafe({ timeoutMs: PATIENCE_MS });

/** Adds the nodes one at a time, each once the previous one is ready, and waits for full replication. */
async function joinAll(cluster: LocalCluster, places: readonly NodeHost[]): Promise<void> {
  for (const place of places) await cluster.add({ place, timeoutMs: PATIENCE_MS });
  await untilSafe(cluster);
}

async function restartEach(cluster: LocalCluster, hosts: readonly HostNumber[]): Promise<void> {
  for (const host of hosts) await restartTogether(cluster, [host]);
}

/** Restarts the nodes on these hosts at once, and waits until all data is fully replicated again. */
async function restartTogether(cluster: LocalCluster, hosts: readonly HostNumber[]): Promise<void> {
  await Promise.all(hosts.map((host) => cluster.restart(nameOf(host), { timeoutMs: PATIENCE_MS })));
  await untilSafe(cluster);
}

/** Powers off the hosts, and waits until the other nodes have evicted them and re-replicated their data. */
async function loseAll(
  cluster: LocalCluster,
  network: HostNetwork,
  hosts: readonly HostNumber[],
): Promise<void> {
  await Promise.all(hosts.map((host) => network.plug(host, false)));
  await Promise.all(hosts.map((host) => cluster.kill(nameOf(host))));
  const names = new Set(hosts.map(nameOf));
  const witness = cluster.nodes().find(({ name }) => !names.has(name))!;
  await waitFor(
    async () => {
      // A busy node may not answer in time. In that case, poll again.
      const status = await cluster.status(witness.name).catch(() => undefined);
      return status?.members.every(({ id, ringState }) => !names.has(id) || ringState === "evicted");
    },
    { what: "the zone to be evicted", timeoutMs: PATIENCE_MS, intervalMs: 1_000 },
  );
  await untilSafe(cluster);
}

/** Powers the hosts on again, one per second, without waiting for the earlier ones to join. */
async function returnAll(
  cluster: LocalCluster,
  network: HostNetwork,
  hosts: readonly HostNumber[],
): Promise<void> {
  await Promise.all(
    hosts.map(async (host, index) => {
      await sleep(index * RETURN_EVERY_MS);
      await network.plug(host, true);
      await cluster.restart(nameOf(host), { timeoutMs: PATIENCE_MS });
    }),
  );
  await untilSafe(cluster);
}

function phaseLine({ node: name, load }: Pick<Round, "node" | "load">): string {
  const { elapsedMs, calls, failed, silenceMaxMs, ownDelayMaxMs } = load;
  return `${name}: ${Math.round(elapsedMs / 1000)} s, ${calls} calls, ${failed} failed, longest silence ${Math.round(silenceMaxMs)} ms, load itself late by ${Math.round(ownDelayMaxMs)} ms`;
}
