// No call fails through an everyday fault of real processes, at a light load, with default options and the
// default timeout. Run it alone (`npm run test:availability`): other tests could take the processors for
// longer than that timeout.
// @module-tag posix

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { loadTarget } from "../../../cluster/load-target.ts";
import {
  LoadGenerator,
  type LoadResult,
  type Verdict,
} from "../../../src/benchmarks/traffic/load-generator.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { disableFailover } from "../../support/no-failover.ts";

const RATE = 100;
/** How long a node stays away. It exceeds the timeout, so a call cannot just wait for the node. */
const AWAY_MS = 2_000;

type Fault = (cluster: TestCluster) => Promise<void>;

const kill: Fault = async (cluster) => {
  await cluster.kill("node-1");
  await sleep(AWAY_MS);
};

const pause: Fault = async (cluster) => {
  await cluster.pause("node-1");
  await sleep(AWAY_MS);
  await cluster.resume("node-1");
  await cluster.untilSafe();
};

const deploy: Fault = async (cluster) => {
  for (const name of cluster.names) {
    await cluster.restart(name);
    await cluster.untilSafe();
  }
};

const scaleDown: Fault = async (cluster) => {
  for (const name of cluster.names.slice(2)) await cluster.kill(name, "SIGTERM");
  await sleep(AWAY_MS);
};

async function loadThrough(fault: Fault, nodes: number): Promise<{ result: LoadResult; verdict: Verdict }> {
  await using cluster = await startCluster({ nodes });
  const cache = await cluster.connect();
  const load = new LoadGenerator(loadTarget(cache), { rate: RATE, keys: 500 });
  await load.fill();
  load.start();
  try {
    await sleep(500);
    await fault(cluster);
    await sleep(500);
  } finally {
    await load.stop();
  }
  return { result: load.result(), verdict: await load.verify() };
}

test.each([
  ["one of three nodes is killed", kill, 3],
  ["one of three nodes is paused", pause, 3],
  ["three nodes restart in turn", deploy, 3],
  ["four nodes scale down to two", scaleDown, 4],
])("get, set, delete and increment all succeed while %s", async (_, fault, nodes) => {
  const { result, verdict } = await loadThrough(fault, nodes);

  expect(result).toMatchObject({ failures: [], staleExamples: [], skipped: 0 });
  expect(result.calls).toBeGreaterThan(RATE);
  expect(verdict).toMatchObject({ lost: 0, phantoms: 0 });
});

test("calls of a client without failover time out while a node is killed", async () => {
  const { result } = await loadThrough(async (cluster) => {
    const restore = disableFailover();
    await kill(cluster).finally(restore);
  }, 3);

  expect(result.failedByCode.ERR_TIMEOUT).toBeGreaterThan(0);
});
