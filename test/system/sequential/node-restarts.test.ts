// Restarts and replacements of the background node in real processes, and what survives them.
// @module-tag linux
// @module-tag soak

import { spawnSync } from "node:child_process";
import { chownSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, type TestContext, test, vi } from "vitest";
import { startNode } from "../../../src/embedded.ts";
import type { HostChannel } from "../../../src/hosting/channel/host-channel.ts";
import { authenticateToHost } from "../../../src/hosting/channel/host-handshake.ts";
import { MeetingPoint } from "../../../src/hosting/channel/meeting-point.ts";
import { processGroup } from "../../../src/hosting/channel/process-identity.ts";
import {
  Application,
  COUNT,
  FILL,
  maybeKill,
  newAddresses,
  statusAt,
  type Variables,
} from "../../support/application.ts";

const PATIENCE = { timeout: 90_000, interval: 100 };
const OPTIONS = JSON.stringify({ node: { readyTimeout: "2m", stopTimeout: "2m", probation: 0 } });
const LOCAL = { RINGHOLD_JOIN: "" };
const LOCK = 'cache.lock("job", { lease: "10m", timeout: 3000 }).then(() => "held")';
const OPEN =
  'import { createCache } from "ringhold"; const cache = await createCache(JSON.parse(process.env.OPTIONS));';

vi.setConfig({ maxConcurrency: 3 });

/** Starts an application with 200 keys in a cluster of one. */
async function start(context: TestContext, more: Variables = {}) {
  const app = new Application(context);
  const [address = ""] = await newAddresses(1);
  const variables = { OPTIONS, RINGHOLD_JOIN: address, ...more };
  const first = await app.repl(variables);
  await first.run(FILL);
  return { app, address, variables, first, hosts: app.hosts() };
}

/** Opens a connection to the host of a member without a secret. */
async function connectToHost(address: string): Promise<HostChannel> {
  const topic = `node of ringhold at ${address} `;
  const channel = (await new MeetingPoint({ topic, places: [] }).connect())!;
  await authenticateToHost(channel, { topic, secrets: () => [] });
  return channel;
}

/** How many reads these nodes have answered. */
async function readsAt(addresses: readonly string[]): Promise<number> {
  const pages = await Promise.all(addresses.map(async (at) => (await fetch(`http://${at}/metrics`)).text()));
  const lines = pages.join("\n").matchAll(/^ringhold_requests_total\{kind="get".* (\d+)$/gm);
  return [...lines].reduce((sum, [, count]) => sum + Number(count), 0);
}

async function awaitMessage(channel: HostChannel, kind: string): Promise<void> {
  for await (const message of channel) if (message.kind === kind) return;
  throw new Error(`The host sent no ${kind}`);
}

describe.concurrent("A restart of the application", () => {
  test("keeps the node's process, keys and locks, and applies a changed option", async (context) => {
    const { app, variables, first, hosts } = await start(context);
    await first.run(LOCK);
    await first.end("SIGTERM");

    const next = await app.repl({ ...variables, RINGHOLD_VALUE_BYTES_MAX: "1kb" });

    expect([await next.run(COUNT), await next.run(LOCK), app.hosts()]).toEqual([200, "ERR_LOCKED", hosts]);
    expect(await next.run('cache.set("large", "x".repeat(5000))')).toBe("ERR_TOO_LARGE");
  });

  test("keeps the keys when the application ends again before its node is ready", async (context) => {
    const { app, address, variables, first } = await start(context);
    const [silent] = await newAddresses(1);
    await first.end("SIGTERM");
    const unready = app.start(["repl.js"], {
      ...variables,
      RINGHOLD_JOIN: `${address},${silent}`,
      RINGHOLD_LISTEN: address,
      RINGHOLD_LOG_LEVEL: "info",
    });
    await vi.waitFor(() => expect(unready.output).toContain("listening"), PATIENCE);

    await unready.end("SIGTERM");

    expect(await (await app.repl(variables)).run(COUNT)).toBe(200);
  });

  test("loads the data folder while a job without one uses the node", async (context) => {
    const { app, variables, first } = await start(context, { RINGHOLD_DATA: "data" });
    await first.end("SIGTERM");
    await app.repl({ ...variables, RINGHOLD_DATA: "" });

    expect(await (await app.repl(variables)).run(COUNT)).toBe(200);
  });

  test.runIf(process.getuid?.() === 0)("finds its own files after a job of root", async (context) => {
    const app = new Application(context);
    const data = join(app.folder, "data");
    mkdirSync(data);
    chownSync(data, 65534, 65534);

    await (await app.repl({ RINGHOLD_DATA: data })).end("SIGTERM");

    expect(readdirSync(data).map((name) => statSync(join(data, name)).uid)).toEqual([65534, 65534]);
  });
});

describe.concurrent("A member", () => {
  test.for(["chunk", "vacated"])(
    "keeps its keys when its successor dies at the message %s",
    async (last, context) => {
      const { app, address, variables, first, hosts } = await start(context);
      const user = await connectToHost(address);
      user.send({
        kind: "attach",
        pid: 0,
        configuration: { version: "next" },
        logLevel: undefined,
        isExclusive: false,
        options: {},
        identity: { process: "0", group: processGroup(), ancestors: [], isMainThread: false },
      });
      await first.end("SIGTERM");
      await awaitMessage(user, "startSuccessor");
      const successor = await connectToHost(address);
      successor.send({ kind: "vacate", configuration: {}, memoryBytes: 2 ** 30 });
      if (last === "vacated") successor.send({ kind: "loaded" });

      await awaitMessage(successor, last);
      successor.close();

      await awaitMessage(user, "greeting");
      expect([await (await app.repl(variables)).run(COUNT), app.hosts()]).toEqual([200, hosts]);
    },
  );

  test("rejects options that its cluster refuses, and takes others only in its turn", async (context) => {
    const { app, address, variables, first, hosts } = await start(context);
    const peer = await startNode({
      listen: "127.0.0.1:0",
      join: [address],
      readyTimeout: "2m",
      stopTimeout: 0,
    });
    context.onTestFinished(() => peer.stop());
    const takeTurn = () => peer.cache().lock("ringhold:restart", { lease: "1m", wait: "1m" });
    const turn = await takeTurn();
    const addresses = peer.status().members.map((member) => member.address);

    await expect(app.repl({ ...variables, RINGHOLD_REPLICAS: "2" })).rejects.toThrow("replicas differs");
    const next = await app.repl({ ...variables, RINGHOLD_MEMORY: "64mb" });
    await first.end("SIGTERM");

    // A waiter reads the lock twice a second.
    await vi.waitFor(async () => expect(await readsAt(addresses)).toBeGreaterThan(2), PATIENCE);
    expect(app.hosts()).toEqual(hosts);
    await turn.release();
    const changed = { isReady: true, store: { bytesMax: 64 * 1024 ** 2 } };
    await vi.waitFor(async () => expect(await statusAt(address)).toMatchObject(changed), PATIENCE);
    await takeTurn();
    expect(await next.run(COUNT)).toBe(200);
  });

  test("gets the Redis port of one process and the data folder of another", async (context) => {
    const [redis = ""] = await newAddresses(1);
    const { app, address, variables, first } = await start(context, { RINGHOLD_REDIS: redis });

    await app.repl({ ...variables, RINGHOLD_REDIS: "", RINGHOLD_DATA: "data" });

    await vi.waitFor(async () => expect(await statusAt(address)).toHaveProperty("snapshots"), PATIENCE);
    await expect(startNode({ listen: redis })).rejects.toMatchObject({
      details: { systemCode: "EADDRINUSE" },
    });
    expect([await first.run(COUNT), await first.run(LOCK)]).toEqual([200, "held"]);
  });

  test("keeps a program that only runs it alive through a script and a handled SIGHUP", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: (await newAddresses(1)).join() };
    const program = `${OPEN} process.on("SIGHUP", () => console.log("reloaded")); console.log("ready");`;
    const member = app.start([app.write("member.js", program)], variables);
    await vi.waitFor(() => expect(member.output).toContain("ready"), PATIENCE);

    void member.end("SIGHUP");
    expect(await app.start([app.write("script.js", `${OPEN} await cache.close();`)], variables).ended).toBe(
      0,
    );

    expect(await member.end("SIGTERM")).toBe("SIGTERM");
  });
});

describe.concurrent("A process whose thread uses the cache too", () => {
  test.for([
    ["raises its signal by number", "process.kill(process.pid, 15)"],
    ["closes its own cache and exits", "cache.close().then(() => process.exit())"],
  ])("waits for the final snapshot when it %s", async ([, ending], context) => {
    const { app, first, hosts } = await start(context, { RINGHOLD_DATA: "data" });
    app.write("thread.js", `${OPEN} console.log("thread"); setInterval(() => {}, 1000);`);
    await first.run('import("node:worker_threads").then(({ Worker }) => void new Worker("./thread.js"))');
    await first.run(`void process.once("SIGTERM", () => ${ending})`);
    await vi.waitFor(() => expect(first.output).toContain("thread"), PATIENCE);

    await first.end("SIGTERM");
    for (const pid of hosts) maybeKill(pid);

    expect(readdirSync(join(app.folder, "data")).join()).toContain("snapshot-");
  });
});

describe.concurrent("A local cache", () => {
  test("withholds a lock after its node was killed, while the holder is too busy to notice", async (context) => {
    const { app, variables, first, hosts } = await start(context, LOCAL);
    await first.run(LOCK);
    void first.end("SIGSTOP");

    for (const pid of hosts) maybeKill(pid);

    const next = await app.repl(variables);
    expect(await next.run(LOCK)).toBe("ERR_NO_QUORUM");
    expect(await next.run('cache.lock("other", { lease: "3s", wait: "1m" }).then(() => "held")')).toBe(
      "held",
    );
  });

  test("continues a node that was stopped by a signal, and names its process", async (context) => {
    const { app, variables, first, hosts } = await start(context, LOCAL);
    process.kill(hosts[0]!, "SIGSTOP");
    await first.end("SIGKILL");

    const next = await app.repl(variables);

    expect([await next.run(COUNT), next.output]).toEqual([
      200,
      expect.stringContaining(`process ${hosts[0]}`),
    ]);
  });

  const hasNamespaces = spawnSync("unshare", ["--pid", "--fork", "true"]).status === 0;

  test.runIf(hasNamespaces)("moves to a process outside when its container ends", async (context) => {
    const app = new Application(context);
    const variables = { RINGHOLD_DATA: "data" };
    const inside = app.start(["--pid", "--fork", process.execPath, "repl.js"], variables, "unshare");
    await inside.run(FILL);
    const outside = await app.repl(variables);

    await inside.run("void setTimeout(() => process.exit(), 10)");
    await inside.ended;

    expect([await outside.run(COUNT), await outside.run(LOCK)]).toEqual([200, "held"]);
  });
});
