// @module-tag posix
// Checks each cell of the failover table in docs/redis.md, with the client options that it gives. All clients
// of one kind go through each event together, and the events share a cluster.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { resolveClusterPlan } from "../../../src/testing/options.ts";
import { SupervisorProcess } from "../../../src/testing/supervisor-process.ts";
import { type Client, LIBRARIES } from "../../support/redis-failover/clients.ts";
import { startLoadBalancer } from "../../support/redis-failover/load-balancer.ts";
import { HAS_REDIS_PY } from "../../support/redis-failover/redis-py.ts";
import { KEY_COUNT, Traffic } from "../../support/redis-failover/traffic.ts";

/** Less than the minute after which the other nodes remove a dead one. */
const FAILOVER_MS_MAX = 40_000;
/** A client that has not moved by then, nor when all others have, stays with its node. */
const STAYING_MS = 12_000;
const VICTIM = "node-1";

const MANUAL = readFileSync(new URL("../../../docs/redis.md", import.meta.url), "utf8");
const [HEAD, , ...ROWS] = /^\| client \|.*?(?=\n\n)/ms
  .exec(MANUAL)![0]
  .split("\n")
  .map((line) => line.slice(2, -2).split(" | "));

type Cluster = SupervisorProcess;

interface ClusterEvent {
  begin(cluster: Cluster): Promise<unknown>;
  /** Ends a fault. */
  end?(cluster: Cluster): Promise<unknown>;
}

const untilSafe = (cluster: Cluster) => cluster.call("untilSafe", 120_000);

const EVENTS: Readonly<Record<string, ClusterEvent>> = {
  kill: {
    begin: (cluster) => cluster.call("kill", [VICTIM], "SIGKILL"),
    end: (cluster) => cluster.call("restart", VICTIM),
  },
  pause: {
    begin: (cluster) => cluster.call("pause", VICTIM),
    end: (cluster) => cluster.call("resume", VICTIM),
  },
  "cut off": {
    async begin(cluster) {
      await cluster.call("isolate", VICTIM, { from: "nodes" });
      await expect
        .poll(() => probe(cluster, "readyz?quorum=true"), { timeout: 20_000 })
        .toEqual([503, 200, 200]);
      expect(await probe(cluster, "readyz")).toEqual([200, 200, 200]);
    },
    async end(cluster) {
      await cluster.call("heal");
      await expect
        .poll(() => probe(cluster, "readyz?quorum=true"), { timeout: 60_000 })
        .toEqual([200, 200, 200]);
    },
  },
  "rolling restart": {
    async begin(cluster) {
      for (const name of (await cluster.call("layout")).names) {
        await cluster.call("kill", [name], "SIGTERM");
        await cluster.call("restart", name);
        await untilSafe(cluster);
      }
    },
  },
  join: { begin: (cluster) => cluster.call("add", 1).then(() => untilSafe(cluster)) },
  removal: { begin: (cluster) => cluster.call("remove", [VICTIM]) },
};

async function probe(cluster: Cluster, path: string): Promise<number[]> {
  const addresses = (await cluster.call("layout")).url.replace("ringhold://", "").split(",");
  return Promise.all(addresses.map(async (address) => (await fetch(`http://${address}/${path}`)).status));
}

interface Application {
  readonly library: string;
  readonly client: Client;
  readonly traffic: Traffic;
  /** The table's cell. */
  readonly promised: string;
}

/** Starts a client of each library. Those with one address begin on the victim. */
async function startApplications(cluster: Cluster, way: string, event: string): Promise<Application[]> {
  const nodePorts = (await cluster.call("layout")).redisUrls.map((url) => Number(new URL(url).port));
  const libraries = Object.entries(LIBRARIES).filter(([name]) => HAS_REDIS_PY || name !== "redis-py");
  const started = libraries.map(async ([library, open]) => {
    const row = ROWS.find(([name, to]) => library.startsWith(name!) && to === way)!;
    const isCluster = way === "cluster";
    let [turn, step] = [0, 0];
    const choose = (): number => {
      turn += step;
      return nodePorts[turn % nodePorts.length]!;
    };
    const ports = isCluster ? nodePorts : [await startLoadBalancer(choose)];
    const client = await open({ isCluster, ports, options: /`(.*)`/.exec(row[2]!)?.[1] ?? "" });
    await client.set("ready");
    step = 1;
    const traffic = new Traffic(client, `${event}:${library}:`);
    onTestFinished(() => {
      traffic.stop();
      client.close();
    });
    return { library, client, traffic, promised: row[HEAD!.indexOf(event)]! };
  });
  return Promise.all(started);
}

async function untilServed(applications: readonly Application[]): Promise<void> {
  const unserved = () =>
    applications
      .filter(({ traffic }) => !traffic.isServed)
      .map(({ library, traffic }) => `${library}: ${traffic.errors.at(-1)}`);
  await expect.poll(unserved, { timeout: FAILOVER_MS_MAX }).toEqual([]);
}

async function checkColumn(cluster: Cluster, way: string, event: string): Promise<void> {
  const { begin, end } = EVENTS[event]!;
  await untilSafe(cluster);
  const all = await startApplications(cluster, way, event);
  const staying = all.filter(({ promised }) => promised === "no");

  const watched = sleep(staying.length === 0 ? 0 : STAYING_MS);
  try {
    await begin(cluster);
    for (const { traffic } of all) traffic.restart();
    await untilServed(all.filter(({ promised }) => promised === "yes"));
    await watched;
    for (const { library, traffic } of staying) expect(traffic.isServed, library).toBe(false);
  } finally {
    await end?.(cluster);
  }

  await untilSafe(cluster);
  for (const { traffic } of all) traffic.restart();
  await untilServed(all);
  for (const { library, client, traffic } of all) {
    if (event === "join") expect.soft(traffic.errors, library).toEqual([]);
    expect.soft(await client.count(`${event}:${library}:*`), library).toBe(KEY_COUNT);
    expect
      .soft(
        traffic.errors.filter((text) => /MOVED|LOADING|TTL exhausted/i.test(text)),
        library,
      )
      .toEqual([]);
  }
}

test("The failover table has a column for each event that is tested, and only known answers", () => {
  expect(HEAD!.slice(3)).toEqual(Object.keys(EVENTS));
  expect(new Set(ROWS.flatMap((row) => row.slice(3)))).toEqual(new Set(["yes", "no", "by chance"]));
});

for (const [way, flags, tags] of [
  ["one name", [], []],
  ["cluster", ["--redis-redirects", "--redis-unordered"], []],
  ["one name", ["--redis-unordered"], ["soak"]],
  ["cluster", ["--redis-redirects"], ["soak"]],
] as const) {
  describe(`Redis clients (${[way, ...flags].join(" ")})`, { tags: [...tags] }, () => {
    let cluster: Cluster;

    beforeAll(async () => {
      const plan = { ...resolveClusterPlan({ redis: true }), nodeArguments: ["--memory", "64mb", ...flags] };
      cluster = new SupervisorProcess(plan, undefined);
      await cluster.call("start");
    });
    afterAll(() => cluster.stop());

    test.each(Object.keys(EVENTS))("do what the column %j says, and then list all keys", (event) =>
      checkColumn(cluster, way, event),
    );
  });
}
