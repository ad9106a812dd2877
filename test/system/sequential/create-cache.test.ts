// Tests `createCache` in real applications: a web server under `node`, `node --watch` and
// `node:cluster`, and embedded nodes during reloads and signals. test/system/adapters runs it under
// PM2.

import { spawnSync } from "node:child_process";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { describe, expect, type TestContext, test, vi } from "vitest";
import { findFreePorts } from "../../../src/local/free-port.ts";
import {
  Application,
  type ApplicationProcess,
  COUNT,
  FILL,
  newAddresses,
} from "../../support/application.ts";
import { WEB_APPLICATION } from "../../support/web-application.ts";

const PATIENCE = { timeout: 90_000, interval: 100 };
const hasNamespaces = spawnSync("unshare", ["--net", "ip", "link", "add", "type", "veth"]).status === 0;

describe.concurrent("A web application", () => {
  async function startExample(context: TestContext, args: readonly string[]) {
    const app = new Application(context);
    app.write("app.js", WEB_APPLICATION);
    app.write("workers.js", WORKERS);
    const [port] = await findFreePorts(1);
    const start = () => app.start(args, { PORT: String(port) });
    /**
     * Returns the visit count, retrying on errors. Each request opens a connection, so all workers get some.
     */
    const visit = () =>
      vi.waitFor(async () => {
        const body = await new Promise<string>((resolve, reject) => {
          get({ host: "127.0.0.1", port, agent: false }, (reply) => resolve(text(reply))).on("error", reject);
        });
        expect(body).toMatch(/^\d+ visits/);
        return Number.parseInt(body, 10);
      }, PATIENCE);
    return { app, start, visit, main: start() };
  }

  const WORKERS = `import cluster from "node:cluster";
    cluster.setupPrimary({ exec: "app.js" });
    for (let count = 0; count < 3; count++) cluster.fork().on("listening", () => console.log("listening"));`;

  const holdersIn = ({ output }: ApplicationProcess) =>
    [...output.matchAll(/process (\d+) runs/g)].map(([, pid]) => Number(pid));

  test("keeps its keys when it is restarted, and leaves no process behind", async (context) => {
    const { app, start, visit, main } = await startExample(context, ["app.js"]);
    const before = await visit();
    await vi.waitFor(() => expect(holdersIn(main)).toHaveLength(1), PATIENCE);

    expect(await main.end("SIGINT")).toBe("SIGINT");
    const next = start();

    expect(await visit()).toBeGreaterThan(before);
    await next.end("SIGTERM");
    await vi.waitFor(() => expect(app.hosts()).toEqual([]), PATIENCE);
  });

  test("keeps its keys under node --watch, and the new process gets the lock", {
    tags: "soak",
  }, async (context) => {
    const { app, visit, main } = await startExample(context, ["--watch", "app.js"]);
    const before = await visit();
    await vi.waitFor(() => expect(holdersIn(main)).toHaveLength(1), PATIENCE);

    app.write("app.js", WEB_APPLICATION);

    await vi.waitFor(() => expect(holdersIn(main)).toHaveLength(2), PATIENCE);
    expect(await visit()).toBeGreaterThan(before);
  });

  test("has one cache and one lock holder under node:cluster", { tags: "soak" }, async (context) => {
    const { app, visit, main } = await startExample(context, ["workers.js"]);
    await vi.waitFor(() => expect(main.output.match(/listening|runs/g)).toHaveLength(4), PATIENCE);

    const counts: number[] = [];
    for (let index = 0; index < 12; index++) counts.push(await visit());

    expect(counts).toEqual([...new Set(counts)].sort((one, other) => one - other));
    expect(holdersIn(main)).toHaveLength(1);
    process.kill(holdersIn(main)[0]!, "SIGKILL");
    await vi.waitFor(() => expect(holdersIn(main)).toHaveLength(2), PATIENCE);
    expect(await visit()).toBeGreaterThan(counts.at(-1)!);
    expect([holdersIn(main).length, app.hosts().length]).toEqual([2, 1]);
  });
});

describe.concurrent("With RINGHOLD_JOIN and inProcess, createCache", () => {
  const OPTIONS = JSON.stringify({
    inProcess: true,
    node: { probation: 0, readyTimeout: "2m", stopTimeout: "2m" },
  });
  const newSeeds = async (count: number): Promise<string> => (await newAddresses(count)).join();

  test("forms one cluster of workers that share their seeds, and refuses one whose data folder is taken", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: await newSeeds(2) };
    const withData = { ...variables, RINGHOLD_DATA: "data" };

    const workers = await Promise.all([app.repl(withData), app.repl(variables), app.repl(variables)]);

    await expect(app.repl(withData)).rejects.toThrow("every node needs a folder of its own");
    for (const [index, worker] of workers.entries())
      expect(await worker.run('cache.increment("n")')).toBe(index + 1);
  });

  test("keeps every key through SIGTERM and close(), on and off the seed's port", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: await newSeeds(1) };
    const first = await app.repl(variables);
    await first.run(FILL);

    const second = await app.repl(variables);
    expect(await first.end("SIGTERM")).toBe("SIGTERM");
    expect(await second.run(COUNT)).toBe(200);

    const third = await app.repl(variables);
    await second.run("cache.close().then(() => void process.stdin.unref())");
    expect(await second.ended).not.toBeTypeOf("string");
    expect(await third.run(COUNT)).toBe(200);
  });

  test("starts although the cluster has no majority, and writes once it has recovered", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: await newSeeds(1), RINGHOLD_DEAD_GRACE: "10m" };
    const survivor = await app.repl(variables);
    const others = await Promise.all([app.repl(variables), app.repl(variables)]);
    await Promise.all(others.map((each) => each.end("SIGKILL")));
    const impatient = {
      ...variables,
      OPTIONS: JSON.stringify({ inProcess: true, connectTimeout: 500, node: { readyTimeout: 500 } }),
    };

    // Two nodes are missing, so one replacement cannot restore a majority before `deadGrace` has passed.
    const first = await app.repl(impatient);

    expect(await first.run('cache.set("key", 1, { timeout: 500 })')).toMatch(/^ERR_/);
    const second = await app.repl(impatient);
    await vi.waitFor(async () => {
      expect(await first.run('cache.set("key", 2)')).toBe(true);
      for (const each of [second, survivor]) expect(await each.run('cache.get("key")')).toBe(2);
    }, PATIENCE);
  });

  test("forms a new cluster when the only other worker is killed during the join", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: await newSeeds(1), RINGHOLD_LOG_LEVEL: "info" };
    const first = await app.repl(variables);
    const second = await app.repl(variables);
    await first.end("SIGTERM");
    void second.end("SIGSTOP");

    const third = app.start(["repl.js"], variables);
    await vi.waitFor(() => expect(third.output).toContain("listening"), PATIENCE);
    await second.end("SIGKILL");

    expect(await third.run('cache.increment("n")')).toBe(1);
  });

  test("leaves a signal to the application's own handler", async (context) => {
    const worker = await new Application(context).repl({ OPTIONS, RINGHOLD_JOIN: await newSeeds(1) });
    await worker.run('void process.once("SIGTERM", () => console.log("handled"))');

    void worker.end("SIGTERM");

    await vi.waitFor(() => expect(worker.output).toContain("handled"));
    expect(await worker.run('cache.increment("n")')).toBe(1);
    expect(await worker.end("SIGINT")).toBe("SIGINT");
  });

  test.runIf(hasNamespaces)("listens on its address on the route to the seed", async (context) => {
    const setUp = `ip link set lo up && ip link add type veth && ip link set veth0 up && ip link set veth1 up &&
      ip address add 10.1.0.2/24 dev veth0 && ip address add 10.2.0.2/24 dev veth1 && exec "$0" repl.js`;
    const variables = {
      ...{ RINGHOLD_JOIN: "10.2.0.1:7411", RINGHOLD_SECRET: "a secret of sixteen bytes" },
      ...{ RINGHOLD_LOG_LEVEL: "info", OPTIONS: '{ "lazy": true, "inProcess": true }' },
    };

    const args = ["--net", "sh", "-c", setUp, process.execPath];
    const worker = new Application(context).start(args, variables, "unshare");

    await vi.waitFor(() => expect(worker.output).toContain('"address":"10.2.0.2:7411"'), PATIENCE);
  });
});
