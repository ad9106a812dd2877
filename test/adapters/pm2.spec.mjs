// The README's first example, unchanged, under PM2 in cluster mode. PM2 and the local cache get their own
// folders, so they meet no other daemon or cache of this machine.

import { execFile } from "node:child_process";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { expect, test, vi } from "vitest";

const PATIENCE = { timeout: 60_000, interval: 100 };
const LIBRARIES = join(import.meta.dirname, "node_modules");
const readme = readFileSync(join(import.meta.dirname, "../../README.md"), "utf8");

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/** The PIDs of the background processes of the application in this folder. */
function hostsOf(folder) {
  return readdirSync("/proc").filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith(`ringhold cache of ${folder}`);
    } catch {
      return false;
    }
  });
}

test.concurrent.for(["a local cache", "embedded nodes"])(
  "The README's first example has one cache and one lock holder through pm2 reload, with %s",
  {
    timeout: 240_000,
  },
  async (kind, { onTestFinished }) => {
    const isLocal = kind === "a local cache";
    const folder = realpathSync(mkdtempSync(join(tmpdir(), "rh-")));
    const port = await freePort();
    const home = join(folder, "pm2");
    // PM2 would otherwise ask its maker's server for the latest version.
    const offline = { PM2_DISCRETE_MODE: "true", PM2_DISABLE_VERSION_CHECK: "true" };
    const env = {
      PATH: process.env.PATH,
      HOME: folder,
      TMPDIR: folder,
      PM2_HOME: home,
      PORT: port,
      RINGHOLD_JOIN: isLocal ? "" : `127.0.0.1:${await freePort()}`,
      ...offline,
    };
    const pm2 = (...args) => promisify(execFile)(join(LIBRARIES, ".bin/pm2"), args, { cwd: folder, env });
    onTestFinished(async () => {
      await pm2("kill");
      for (const pid of hostsOf(folder)) process.kill(Number(pid), "SIGKILL");
      rmSync(folder, { recursive: true });
    });
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(join(LIBRARIES, "ringhold"), join(folder, "node_modules/ringhold"));
    writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
    writeFileSync(join(folder, "app.js"), /^```ts\n(.*?)^```$/ms.exec(readme)[1]);
    const log = join(folder, "out.log");
    const holders = () =>
      [...readFileSync(log, "utf8").matchAll(/process (\d+) runs/g)].map(([, pid]) => pid);
    const workers = async () => (await pm2("pid", "app")).stdout.trim().split("\n");
    const counts = [];
    /** Each request has its own connection, so that PM2 spreads them over the workers. */
    async function visit(times) {
      for (const end = counts.length + times; counts.length < end; ) {
        const count = await vi.waitFor(async () => {
          const [reply] = await once(get({ host: "127.0.0.1", port, agent: false }), "response");
          return Number(/^(\d+) visits/.exec(await text(reply))[1]);
        }, PATIENCE);
        counts.push(count);
      }
    }

    // Embedded nodes need time to join and to hand over their keys, as the manual says.
    const limits = isLocal ? [] : ["--kill-timeout", "30000", "--listen-timeout", "30000"];
    await pm2("start", "app.js", "--instances", "3", "--merge-logs", "--output", log, ...limits);
    await vi.waitFor(() => expect(holders()).toHaveLength(1), PATIENCE);
    const before = await workers();
    await visit(30);
    expect(holders()).toHaveLength(1);
    await pm2("reload", "app");
    const after = await workers();
    const liveHolders = () => holders().filter((pid) => after.includes(pid));
    await vi.waitFor(() => expect(liveHolders()).toHaveLength(1), PATIENCE);
    await visit(30);

    expect(new Set([...before, ...after]).size).toBe(6);
    expect(counts).toEqual([...new Set(counts)].sort((one, other) => one - other));
    expect([liveHolders().length, hostsOf(folder).length]).toEqual([1, isLocal ? 1 : 0]);
    await pm2("delete", "app");
    await vi.waitFor(() => expect(hostsOf(folder)).toEqual([]), PATIENCE);
  },
);
