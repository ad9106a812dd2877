// The life of a large cluster in some zones, with real nodes on hosts of their own (namespaces.ts) and under
// load: new nodes join one after another; all are restarted, those of one zone in turn, and then each other
// zone in one go; a whole zone loses its power and is evicted, and its nodes come back as new members, one a
// second. Nobody who calls may notice, and nothing that was acknowledged may be gone.
//
// So many processes on one machine are slow, so the load is small, and how long things take is only stated.
// How late the load itself was tells a busy machine from a slow cluster.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LoadGenerator } from "../src/benchmarks/traffic/load-generator.ts";
import type { LocalCluster } from "../src/local/local-cluster.ts";
import type { NodeHost } from "../src/local/state-directory.ts";
import { waitFor } from "../src/local/wait.ts";
import { withLocalSession } from "./local-session.ts";
import { HostNetwork, type HostNumber } from "./namespaces.ts";
import { check, loadChecks, lossChecks, type Round, type ScenarioResult } from "./scenarios.ts";

/** How large, and how hard. */
export interface ZonesOptions {
  /** In the end; the last fifth joins under load. At most 64. */
  readonly nodes: number;
  /** At least 3, so that two copies of each key are left without one of them. */
  readonly zones: number;
  /** Calls a second. @default 30 */
  readonly rate?: number;
  /** Keys under load. @default 2000 */
  readonly keys?: number;
  readonly onProgress?: (line: string) => void;
}

const SECRET = "a secret of nodes in zones";
const PORT = 7400;
/** Generous: that the machine is slow is to fail no call. */
const CALL_TIMEOUT_MS = 30_000;
/** For one node to be ready, or all to be safe: minutes, where others use the processors too. */
const PATIENCE_MS = 600_000;
const RETURN_EVERY_MS = 1_000;

/** @throws {Error} where no hosts can be made */
export async function liveInZones(options: ZonesOptions): Promise<ScenarioResult> {
  const { nodes, zones, rate = 30, keys = 2_000, onProgress = () => {} } = options;
  const obstacle = HostNetwork.obstacle();
  if (obstacle !== undefined) throw new Error(`no hosts can be made: ${obstacle}`);
  const network = HostNetwork.create(nodes);
  const root = mkdtempSync(join(tmpdir(), "ringhold-zones-"));
  const removeRoot = (): void => rmSync(root, { recursive: true, force: true });
  process.once("exit", removeRoot);
  try {
    const secretFile = join(root, "secret");
    writeFileSync(secretFile, SECRET, { mode: 0o600 });
    const places = Array.from({ length: nodes }, (_, index) => placeOf(network, index + 1, zones));
    const firstCount = Math.floor((nodes * 4) / 5);
    const hostsOf = (zone: number) =>
      places.map((_, index) => index + 1).filter((host) => host % zones === zone);
    const lost = hostsOf(0);
    const session = {
      ...{ places: places.slice(0, firstCount), secretFile, basePort: PORT },
      readyTimeoutMs: PATIENCE_MS,
      // Longer than a restart takes where so many share the processors.
      nodeArguments: ["--dead-grace", `${10 + nodes}s`],
      client: { timeout: CALL_TIMEOUT_MS, secret: SECRET },
    };
    return await withLocalSession(session, async ({ cluster, cache, readyMs }) => {
      onProgress(`${firstCount} nodes in ${zones} zones, ready after ${Math.round(readyMs / 1000)} s`);
      const load = new LoadGenerator(cache, { keys, rate });
      // Nodes that have just started have enough to do.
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
  } finally {
    network.remove();
    process.off("exit", removeRoot);
    removeRoot();
  }
}

function placeOf(network: HostNetwork, host: HostNumber, zones: number): NodeHost {
  const environment = { RINGHOLD_ZONE: `zone-${host % zones}` };
  return { host: network.address(host), launcher: network.launcher(host), environment };
}

const nameOf = (host: HostNumber): string => `node-${host}`;
const untilSafe = (cluster: LocalCluster) => cluster.untilSafe({ timeoutMs: PATIENCE_MS });

/** The next as soon as the one before is ready. */
async function joinAll(cluster: LocalCluster, places: readonly NodeHost[]): Promise<void> {
  for (const place of places) await cluster.add({ place, timeoutMs: PATIENCE_MS });
  await untilSafe(cluster);
}

async function restartEach(cluster: LocalCluster, hosts: readonly HostNumber[]): Promise<void> {
  for (const host of hosts) await restartTogether(cluster, [host]);
}

/** The next may follow: all copies are where they belong. */
async function restartTogether(cluster: LocalCluster, hosts: readonly HostNumber[]): Promise<void> {
  await Promise.all(hosts.map((host) => cluster.restart(nameOf(host), { timeoutMs: PATIENCE_MS })));
  await untilSafe(cluster);
}

/** Until the others have evicted all of them and made their copies anew. */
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
      // A busy one may not answer in time.
      const status = await cluster.status(witness.name).catch(() => undefined);
      return status?.members.every(({ id, ringState }) => !names.has(id) || ringState === "evicted");
    },
    { what: "the zone to be evicted", timeoutMs: PATIENCE_MS, intervalMs: 1_000 },
  );
  await untilSafe(cluster);
}

/** One a second, whether those before have joined or not. */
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
