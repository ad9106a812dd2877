// A web application under PM2 in cluster mode. PM2 and the local cache get their own
// folders, so they meet no other daemon or cache of this machine.
//
// @module-tag soak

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
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { expect, test, vi } from "vitest";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { WEB_APPLICATION } from "../../support/web-application.ts";

const PATIENCE = { timeout: 60_000, interval: 100 };
const LIBRARIES = join(import.meta.dirname, "node_modules");
/** Reports which worker serves a request, without a change to the example. */
const OBSERVER = `require("node:diagnostics_channel")
  .subscribe("http.server.request.start", () => console.log("served by " + process.pid));`;

/** Returns the PIDs of the background cache processes of the application in this folder. */
function hostsOf(folder) {
  return readdirSync("/proc").filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith(`ringhold cache of ${folder}`);
    } catch {
      return false;
    }
  });
}

test.concurrent.for(["a local cache", "RINGHOLD_JOIN"])(
  "A web application has one cache and one lock holder through pm2 reload, with %s",
  {
    timeout: 240_000,
  },
  async (kind, { onTestFinished }) => {
    const isLocal = kind === "a local cache";
    const folder = realpathSync(mkdtempSync(join(tmpdir(), "rh-")));
    const [port, seedPort] = await findFreePorts(2);
    const home = join(folder, "pm2");
    // Without these settings, PM2 would contact its vendor's server to check for updates.
    const offline = { PM2_DISCRETE_MODE: "true", PM2_DISABLE_VERSION_CHECK: "true" };
    const env = {
      PATH: process.env.PATH,
      HOME: folder,
      TMPDIR: folder,
      PM2_HOME: home,
      PORT: port,
      RINGHOLD_JOIN: isLocal ? "" : `127.0.0.1:${seedPort}`,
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
    writeFileSync(join(folder, "app.js"), WEB_APPLICATION);
    writeFileSync(join(folder, "observer.cjs"), OBSERVER);
    const log = join(folder, "out.log");
    const holders = () =>
      [...readFileSync(log, "utf8").matchAll(/process (\d+) runs/g)].map(([, pid]) => pid);
    const workers = async () => (await pm2("pid", "app")).stdout.trim().split("\n");
    const counts = [];
    /** Sends visits until every worker has served one. Each visit opens a connection, so PM2 spreads them. */
    const visitAll = (pids) =>
      vi.waitFor(async () => {
        const [reply] = await once(get({ host: "127.0.0.1", port, agent: false }), "response");
        counts.push(Number(/^(\d+) visits/.exec(await text(reply))[1]));
        for (const pid of pids) expect(readFileSync(log, "utf8")).toContain(`served by ${pid}\n`);
      }, PATIENCE);

    const observed = ["--merge-logs", "--output", log, `--node-args=--require ${folder}/observer.cjs`];
    await pm2("start", "app.js", "--instances", "3", ...observed);
    await vi.waitFor(() => expect(holders()).toHaveLength(1), PATIENCE);
    const before = await workers();
    await visitAll(before);
    expect(holders()).toHaveLength(1);
    await pm2("reload", "app");
    const after = await workers();
    const liveHolders = () => holders().filter((pid) => after.includes(pid));
    await vi.waitFor(() => expect(liveHolders()).toHaveLength(1), PATIENCE);
    await visitAll(after);

    expect(new Set([...before, ...after]).size).toBe(6);
    expect(counts).toEqual([...new Set(counts)].sort((one, other) => one - other));
    expect([liveHolders().length, hostsOf(folder).length]).toEqual([1, 1]);
    await pm2("delete", "app");
    await vi.waitFor(() => expect(hostsOf(folder)).toEqual([]), PATIENCE);
  },
);
