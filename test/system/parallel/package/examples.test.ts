// Runs the programs in docs/examples with the packed package, as docs/examples/README.md tells readers to.
//
// @module-tag soak

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, renameSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { Examples } from "./install.ts";

const run = promisify(execFile);
const PATIENCE = { timeout: 120_000, interval: 100 };
const examples = new Examples();
afterAll(() => examples.remove());

/** Gives an example its own home and temp folders, to isolate it from other PM2 daemons and local caches. */
function environmentOf(folder: string): NodeJS.ProcessEnv {
  // Without these settings, PM2 and Next.js would contact their vendors' servers.
  const offline = {
    PM2_DISCRETE_MODE: "true",
    PM2_DISABLE_VERSION_CHECK: "true",
    NEXT_TELEMETRY_DISABLED: "1",
  };
  return { PATH: process.env.PATH, HOME: folder, TMPDIR: folder, ...offline };
}

/** Returns the command of an npm script, to run it directly. That is faster, and gives the real PID. */
function script(folder: string, name: string): [string, string[]] {
  const manifest = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  return ["sh", ["-c", `PATH=$PWD/node_modules/.bin:$PATH exec ${manifest.scripts[name]}`]];
}

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.kill(signal)) await once(child, "exit");
}

describe("The Express example", () => {
  const title = "shares sessions, limits and query results among workers, also after a reload";

  test(`${title}, with a local cache`, () => useShop({}));

  test(`${title}, with embedded nodes`, async () => {
    await useShop({ RINGHOLD_JOIN: `127.0.0.1:${(await findFreePorts(1))[0]}` });
  });

  async function useShop(settings: NodeJS.ProcessEnv): Promise<void> {
    const cwd = await examples.install("express");
    const [port] = await findFreePorts(1);
    const own = { PORT: `${port}`, SESSION_SECRET: "a test", CACHE_TIMEOUT_MS: "60000" };
    const env = { ...environmentOf(cwd), ...own, ...settings };
    const pm2 = (...args: string[]) => run(join(cwd, "node_modules/.bin/pm2"), args, { cwd, env });
    onTestFinished(async () => void (await pm2("kill")));
    let cookie = "";
    /** Each request has its own connection, so that PM2 spreads the requests over the workers. */
    const request = async (path: string) => {
      const sent = get({ host: "127.0.0.1", port, path, agent: false, headers: { cookie } });
      const [reply] = (await once(sent, "response")) as [IncomingMessage];
      cookie = reply.headers["set-cookie"]?.[0]?.split(";")[0] ?? cookie;
      return { status: reply.statusCode, body: await text(reply) };
    };
    const visits: { visits: number; pid: number }[] = [];
    const visitWorkers = (count: number) =>
      vi.waitFor(async () => {
        visits.push(JSON.parse((await request("/visits")).body));
        expect(new Set(visits.map(({ pid }) => pid)).size).toBe(count);
      }, PATIENCE);

    await run(...script(cwd, "start"), { cwd, env });
    await visitWorkers(3);
    let id = 0;
    // A stall of one second during a load lets a second worker load the product too. Retry with a new one.
    const product = await vi.waitFor(async () => {
      id++;
      const products = await Promise.all(Array.from({ length: 6 }, () => request(`/products/${id}`)));
      expect(new Set(products.map(({ body }) => body)).size).toBe(1);
      return products[0]!.body;
    });
    const searches = [await request("/search"), await request("/search"), await request("/search")];
    await run(...script(cwd, "reload"), { cwd, env });
    await visitWorkers(6);
    const reloaded = await request(`/products/${id}`);
    while (searches.length < 6) searches.push(await request("/search"));

    expect(visits.map((each) => each.visits)).toEqual(visits.map((_, index) => index + 1));
    expect(JSON.parse(product)).toMatchObject({ id: `${id}` });
    expect(reloaded.body).toBe(product);
    expect(searches.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200, 429]);
  }
});

describe("The nightly job", () => {
  const secret = "the secret of the cluster for jobs";
  let node: EmbeddedNode;
  beforeAll(async () => {
    node = await startNode({ listen: "127.0.0.1:0", memory: "16mb", secret });
    return () => node.stop();
  });

  const startJob = (cwd: string, day: string) => {
    const env = { ...environmentOf(cwd), RINGHOLD_URL: node.url, RINGHOLD_SECRET: secret };
    return run(process.execPath, ["job.js", day], { cwd, env });
  };

  test("runs once when three servers start it together", async () => {
    const cwd = await examples.install("nightly-job");

    const jobs = await Promise.all([1, 2, 3].map(() => startJob(cwd, "2027-01-01")));

    const done = "The report of 2027-01-01 is already done\n";
    expect(jobs.map(({ stdout }) => stdout).sort()).toEqual([
      done,
      done,
      "Writing the report of 2027-01-01\n",
    ]);
    expect(readFileSync(join(cwd, "report-2027-01-01.json"), "utf8")).toBe('{"orders":3,"cents":7049}');
  });

  test("is taken over when the server that runs it crashes", async () => {
    const [stuck, healthy] = [await examples.install("nightly-job"), await examples.install("nightly-job")];
    // Reading a pipe without a writer blocks, so the first job holds the lock until it is killed.
    await run("mkfifo", ["pipe"], { cwd: stuck });
    renameSync(join(stuck, "pipe"), join(stuck, "orders.json"));
    const first = startJob(stuck, "2027-01-02");
    first.catch(() => {});
    await once(first.child.stdout!, "data");

    const second = startJob(healthy, "2027-01-02");
    await end(first.child, "SIGKILL");

    expect((await second).stdout).toBe("Writing the report of 2027-01-02\n");
  });
});

test("The Next.js example shares a page and its revalidation between servers", async () => {
  // Install with npm, because the Next.js bundler does not follow symlinks out of the project.
  const cwd = await examples.install("next", { usesNpm: true });
  const env = environmentOf(cwd);
  await run(...script(cwd, "build"), { cwd, env });
  const [one, two] = (await findFreePorts(2)).map((port) => {
    const server = spawn(...script(cwd, "start"), {
      cwd,
      env: { ...env, PORT: `${port}` },
      stdio: "inherit",
    });
    onTestFinished(() => end(server, "SIGTERM"));
    return `http://127.0.0.1:${port}`;
  });
  const timeAt = async (url = "") => /<time>(.+?)</.exec(await (await fetch(url)).text())![1];
  const commonTime = (outdated?: string) =>
    vi.waitFor(async () => {
      // Server one gets the request first, so it must have learned of the revalidation on server two.
      const time = await timeAt(one);
      expect(time).not.toBe(outdated);
      expect(await timeAt(two)).toBe(time);
      return time;
    }, PATIENCE);
  const before = await commonTime();

  const { status } = await fetch(`${two}/refresh`, { method: "POST" });

  expect(status).toBe(204);
  expect(await commonTime(before)).not.toBe(before);
});
