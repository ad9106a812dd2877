// `ringhold/testing`. test/system/availability/resilience-examples.test.ts runs it in other test runners.
// @module-tag posix

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { identifyProcess, processState } from "../../../../src/io/os/os-process.ts";
import { StateDirectory } from "../../../../src/local/state-directory.ts";
import { startCluster } from "../../../../src/testing/index.ts";
import { resolveClusterPlan } from "../../../../src/testing/options.ts";
import { COMMAND, ROOT } from "../../../support/ensure-built.ts";
import { RawRedis } from "../../../support/raw-redis.ts";

/** Other test files load the machine. The availability tests use the default timeout. */
const CLIENT = { timeout: 5_000 };

test("isolate cuts a node off in both directions, and heal brings it the writes that it missed", async () => {
  await using cluster = await startCluster();
  const cache = await cluster.connect(CLIENT);
  // The last node has dialled the others, so its connections do not pass its own relay.
  await cluster.isolate("node-3");

  await cache.set("user:1", "Ada");

  await cluster.untilDead("node-3");
  await vi.waitFor(async () => expect((await cluster.status("node-3")).verdict).toMatch(/^UNAVAILABLE/));
  expect((await cluster.status("node-3")).store.entries).toBe(0);
  await expect(cluster.untilSafe({ timeout: 0 })).rejects.toMatchObject({
    code: "ERR_TIMEOUT",
    message: expect.stringContaining("node-3 is dead"),
  });
  await cluster.heal();
  await cluster.untilSafe();
  expect((await cluster.status("node-3")).store.entries).toBe(1);
});

test("add and remove keep the keys, and update names and url, for running and killed nodes", async () => {
  await using cluster = await startCluster({ nodes: 2, node: { memory: "8mb" } });
  const cache = await cluster.connect(CLIENT);
  await cache.set("user:1", "Ada");

  expect(await cluster.add()).toBe("node-3");
  await cluster.untilSafe();
  await cluster.kill("node-1");
  await cluster.remove("node-1");
  await cluster.untilSafe();
  await cluster.remove("node-2");
  await cluster.untilSafe();

  const { address, store } = await cluster.status("node-3");
  expect(cluster).toMatchObject({ names: ["node-3"], url: `ringhold://${address}` });
  expect(store.bytesMax).toBe(8 * 1024 * 1024);
  expect(await cache.get("user:1")).toBe("Ada");
});

test("add, kill and remove take several nodes, and the loss of a zone loses no key", async () => {
  await using cluster = await startCluster({ zones: 3, node: { memory: "8mb" } });
  const cache = await cluster.connect(CLIENT);
  const keys = Array.from({ length: 200 }, (_, index) => `key ${index}`);
  await cache.setMany(keys.map((key) => [key, key] as const));

  expect(await cluster.add(3)).toEqual(["node-4", "node-5", "node-6"]);
  await cluster.untilSafe();
  const { members } = await cluster.status("node-1");
  const zone = members.filter((member) => member.zone === "zone-2").map(({ id }) => id);
  expect(zone.sort()).toEqual(["node-2", "node-5"]);
  await cluster.kill(zone);
  expect(await cache.getMany(keys)).toEqual(keys);
  await cluster.remove(zone);
  await cluster.untilSafe();
  await cluster.remove(["node-1", "node-3"]);

  expect([cluster.names, await cache.getMany(keys)]).toEqual([["node-4", "node-6"], keys]);
});

test("add, kill and remove change nothing when an argument is wrong", async () => {
  await using cluster = await startCluster({ nodes: 2 });

  for (const call of [
    cluster.add(0),
    cluster.add(63),
    cluster.kill([]),
    cluster.kill(["node-1", "node-9"]),
  ].map((each) => each.catch((error) => error)))
    expect(await call).toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
  await expect(cluster.remove(cluster.names)).rejects.toThrow("no running node would be left");

  expect((await cluster.status("node-1")).members.map(({ liveness }) => liveness)).toEqual([
    "alive",
    "alive",
  ]);
});

test("node.redisRedirects sends Redis clients to the addresses of redisUrls, which faults affect", async () => {
  await using cluster = await startCluster({ redis: true, node: { redisRedirects: true } });
  const addresses = cluster.redisUrls.map((url) => new URL(url).host);
  const [first] = (await cluster.connect(CLIENT)).locate("key").replicas;
  const owner = addresses[cluster.names.indexOf(first!)];
  const redis = await RawRedis.open(addresses.find((address) => address !== owner)!);
  onTestFinished(() => redis.close());

  await expect.poll(() => redis.ask("GET key"), CLIENT).toMatch(new RegExp(`^-MOVED \\d+ ${owner}\r`));
});

test("redisUrl leads each new connection to the first node that serves, through every fault", async () => {
  await using cluster = await startCluster({ redis: true });
  const pidAt = async (url: string): Promise<string | undefined> => {
    const redis = await RawRedis.open(new URL(url).host);
    return /process_id:(\d+)/.exec(await redis.ask("INFO server").finally(() => redis.close()))?.[1];
  };
  const { redisUrl } = cluster;
  const [first, second, third] = await Promise.all(cluster.redisUrls.map(pidAt));
  const faults = [
    () => cluster.isolate("node-1", { from: "clients" }),
    () => cluster.isolate("node-1", { from: "nodes" }),
    () => cluster.partition(["node-1"], ["node-2", "node-3"]),
    () => cluster.pause("node-1"),
    () => cluster.kill("node-1"),
  ];

  for (const fault of faults) {
    await cluster.heal();
    if (fault === faults.at(-1)) await cluster.resume("node-1");
    await expect.poll(() => pidAt(redisUrl), CLIENT).toBe(first);
    await fault();
    expect([second, third]).toContain(await pidAt(redisUrl));
  }

  await cluster.kill("node-2");
  await cluster.untilDead("node-2");
  expect(await pidAt(redisUrl)).toBe(third);
  await cluster.kill("node-3");
  const [host, port] = new URL(redisUrl).host.split(":");
  await once(connect(Number(port), host).resume(), "close");
  expect(cluster.redisUrl).toBe(redisUrl);
});

test("delay lengthens a round trip, under fake timers too", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  await using cluster = await startCluster({ nodes: 1 });
  const cache = await cluster.connect(CLIENT);
  await cluster.delay("node-1", "200ms");
  const startMs = vi.getRealSystemTime();

  await cache.get("user:1");

  expect(vi.getRealSystemTime() - startMs).toBeGreaterThanOrEqual(199);
});

test("env connects another process while this one is blocked, whatever the environment had", async () => {
  await using cluster = await startCluster({ nodes: 1, node: { cluster: "shop", secret: "s".repeat(16) } });
  const env = {
    RINGHOLD_JOIN: "127.0.0.1:1",
    RINGHOLD_USER: "web",
    RINGHOLD_CLUSTER: "other",
    ...cluster.env,
  };
  const program = 'require("ringhold").createCache({ timeout: 5000 }).then((cache) => cache.set("a", 1))';

  execFileSync(process.execPath, ["-e", program], { cwd: ROOT, env });

  expect(await (await cluster.connect(CLIENT)).get("a")).toBe(1);
});

test("calls reject with a code for a wrong argument, a killed node and a stopped cluster", async () => {
  await using cluster = await startCluster({ nodes: 1, relays: false });
  const cache = await cluster.connect();
  expect({ ...cluster }.redisUrls).toEqual([]);
  expect(() => cluster.redisUrl).toThrow("start it with redis: true");

  await expect(cluster.kill("n1")).rejects.toMatchObject({
    code: "ERR_INVALID_ARGUMENT",
    message: "There is no node n1 in this cluster: it has node-1",
  });
  await expect(cluster.partition(["node-1"], ["n2"])).rejects.toThrow("There is no node n2");
  await expect(cluster.delay("node-1", "slow")).rejects.toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
  await expect(cluster.isolate("node-1")).rejects.toMatchObject({ code: "ERR_UNSUPPORTED" });
  await cluster.kill("node-1");
  await expect(cluster.pause("node-1")).rejects.toMatchObject({ code: "ERR_UNREACHABLE" });
  await expect(cluster.untilSafe({ timeout: 0 })).rejects.toThrow("no node is running");
  expect(await cluster.log("node-1")).toContain("ready node-1");
  const interrupted = cluster.untilSafe().catch((error) => error);
  await cluster.stop();
  expect(await interrupted).toMatchObject({ code: "ERR_CLOSED" });
  await expect(cluster.restart("node-1")).rejects.toMatchObject({ code: "ERR_CLOSED" });
  await expect(cache.get("a")).rejects.toMatchObject({ code: "ERR_CLOSED" });
});

test.each([
  ["nodes", { nodes: 0 }],
  ["redis", { redis: 6379 }],
  ["redis", { node: { redisUnordered: true } }],
  ["redis", { node: { redisRedirects: true } }],
  ["zones", { zones: 0 }],
  ["count", { count: 3 }],
  ["memory", { node: { memory: "lots" } }],
  ["listen", { node: { listen: "127.0.0.1:7400" } }],
])("startCluster rejects a wrong option %s by its name", async (option, options) => {
  await expect(startCluster(options as never)).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    details: { option },
  });
});

test("startCluster starts its nodes with --redis-unordered for node.redisUnordered", async () => {
  const options = { nodes: 1, redis: true, node: { redisUnordered: true } };

  await using cluster = await startCluster(options);

  expect(resolveClusterPlan(options).nodeArguments).toEqual(["--redis-unordered"]);
  expect(cluster.redisUrls).toHaveLength(1);
});

test("startCluster rejects with the log of a node that cannot start", async () => {
  await expect(startCluster({ nodes: 1, node: { data: COMMAND } })).rejects.toMatchObject({
    code: "ERR_UNREACHABLE",
    message: expect.stringMatching(
      /^node-1 exited during start-up.*\nThe log of node-1:\n.*is not a folder/s,
    ),
  });
});

test("startCluster on macOS waits for ps only before the nodes start", { tags: "ps" }, async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  });
  const imitation = `Object.defineProperty(process, "platform", { value: "darwin" });
    const children = require("node:child_process");
    const { execFileSync } = children;
    children.execFileSync = (program, ...rest) => {
      require("node:fs").appendFileSync(__dirname + "/blocked", program);
      return execFileSync(program, ...rest);
    };`;
  writeFileSync(join(folder, "macos.cjs"), imitation);
  vi.stubEnv("NODE_OPTIONS", `--require ${join(folder, "macos.cjs")}`);
  await using cluster = await startCluster({ nodes: 1, node: { data: folder } });

  await cluster.pause("node-1");
  await cluster.restart("node-1");
  await cluster.untilSafe();

  // The supervisor identifies itself.
  expect(readFileSync(join(folder, "blocked"), "utf8")).toBe("ps");
});

test.each(["is killed with its process group", "ends without stop"])(
  "startCluster leaves no process, not even a paused one, and no file when the test runner %s",
  async (how) => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-test-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const program = `require("ringhold/testing").startCluster({ nodes: 1 }).then(async (cluster) => {
      await cluster.connect();
      await cluster.pause("node-1");
      console.log("paused");
      process.stdin.resume();
    })`;
    const runner = spawn(process.execPath, ["-e", program], {
      cwd: ROOT,
      env: { TMPDIR: folder },
      detached: true,
    });
    await once(runner.stdout, "data");
    const { owner, nodes } = new StateDirectory(join(folder, readdirSync(folder)[0]!)).readOrThrow();
    const node = identifyProcess(nodes[0]!.process!.pid)!;

    if (how === "ends without stop") runner.stdin.end();
    else process.kill(-runner.pid!, "SIGKILL");

    await vi.waitFor(() => expect([owner!, node].map(processState)).toEqual(["gone", "gone"]));
    expect(readdirSync(folder)).toEqual([]);
  },
);
