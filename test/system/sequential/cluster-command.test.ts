// The slow tests of `ringhold cluster`: `npm start` with five nodes, restarting an evicted node, and changing
// a node's weight while keys are read.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { sendCommand } from "../../../src/local/admin-command.ts";
import { httpGet } from "../../../src/local/node-http.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { allGone, ClusterFolder } from "../../support/cluster-command.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { ringhold } from "../../support/run-command.ts";

let folder: ClusterFolder;

beforeEach(() => {
  folder = new ClusterFolder();
});
afterEach(() => folder.remove());

const cluster = (...args: string[]) => folder.run(...args);

describe("npm start", () => {
  test.each([
    ["npm is told to end, and tells only its shell", "SIGTERM", 1],
    ["Ctrl-C reaches it and npm, which hands it on", "SIGINT", -1],
  ] as const)("ends in order when %s", async (_, signal, sign) => {
    const env = { ...process.env, RINGHOLD_PORT: "0", RINGHOLD_STATE: folder.state, RINGHOLD_MEMORY: "16mb" };
    const { child } = await folder.untilReady(
      spawn("npm", ["start"], { cwd: ROOT, env, stdio: ["ignore", "pipe", "ignore"], detached: true }),
    );
    const before = folder.nodes();
    expect(before).toHaveLength(5);

    process.kill(sign * child.pid!, signal);

    // The command holds the pipe open until it has ended.
    await once(child, "close");
    await allGone(before);
    expect((await cluster("status")).stderr).toMatch(/^error: No local cluster in/);
  });
});

describe("ringhold cluster restart", { tags: "soak" }, () => {
  test("prints what an evicted node is waiting for, as add does for a new one", async () => {
    await cluster("start", "--nodes", "4", "--port", "0", "--memory", "16mb", "--detach");
    const local = folder.open();
    const [first, , , last] = local.nodes();
    await local.kill("node-4");
    await local.untilDead("node-4");
    await sendCommand(first!.address, { command: "evict", member: "node-4" });
    local.pause("node-3");
    await local.untilDead("node-3");

    const restarted = cluster("restart", "node-4");
    const isWaiting = async () =>
      (await httpGet(last!.address, "/readyz").catch(() => undefined))?.body.includes("WAITING to join");
    await waitFor(isWaiting, { what: "node-4 to wait" });
    local.resume("node-3");

    expect(await restarted).toMatchObject({
      code: 0,
      stdout: "restarted node-4\n",
      // The resumed node may briefly suspect another node, which adds a further "not ready" line.
      stderr: expect.stringMatching(
        /^node-4 not ready: WAITING to join: .*\(node-3\)\n(node-4 not ready: .*\n)*$/,
      ),
    });
  });
});

describe("ringhold member set", { tags: "soak" }, () => {
  test("previews a new weight with --dry-run, and applies it without a missed key", async () => {
    await cluster("start", "--nodes", "4", "--port", "0", "--detach");
    const local = folder.open();
    const env = { RINGHOLD_URL: local.url() };
    const keys = Array.from({ length: 2_000 }, (_, index) => `key:${index}`);
    const cache = await connect(local.url(), { timeout: 10_000 });
    try {
      await cache.setMany(keys.map((key) => [key, key] as const));
      const weights = async () => (await local.status("node-1")).members.map(({ weight }) => weight);

      const dryRun = await ringhold(["member", "set", "node-2", "--weight", "2", "--dry-run"], { env });
      expect(dryRun.stdout).toMatch(/^node-2 would have weight 2: ring /);
      expect(await weights()).toEqual([1, 1, 1, 1]);

      const set = ["member", "set", "node-2", "--weight", "2", "--zone", "b", "--json"];
      expect(JSON.parse((await ringhold(set, { env })).stdout)).toEqual({
        asked: "node-2",
        weight: 2,
        zone: "b",
      });
      for (let moved = false; !moved; ) {
        moved = (await weights())[1] === 2;
        expect(await cache.getMany(keys)).toEqual(keys);
      }
      await local.untilSafe();
      expect(await cache.getMany(keys)).toEqual(keys);
      expect((await ringhold(["ring"], { env })).stdout).toMatch(/\nnode-2 +b +2 /);

      const nobody = await ringhold(["member", "set", "node-9", "--weight", "2"], { env });
      expect(nobody).toMatchObject({ code: 2, stdout: "" });
      expect(nobody.stderr).toContain("node-9 is not in the ring");
      expect((await ringhold(["member", "set", "node-2"], { env })).code).toBe(2);
    } finally {
      await cache.close();
    }
  });
});
