// The options of `ringhold bench`, in runs that are too short for their figures to mean anything.
//
// @module-tag soak

import { expect, test } from "vitest";
import { startNode } from "../../../src/index.ts";
import { ringhold } from "../../support/run-command.ts";

test.each(["set", "setMany"])(
  "bench load --server leaves only keys that expire, after %s",
  async (operation) => {
    await using node = await startNode({ listen: "127.0.0.1:0" });
    const flags = `--operation ${operation} --keys 0.02k --value-bytes 1kb --outstanding 2 --seconds 100ms --warmup 0`;

    const { code } = await ringhold(["bench", "load", "--server", node.url, ...flags.split(" ")]);

    const cache = node.cache({ timeout: 5_000 });
    const entries = [];
    for await (const key of cache.keys()) entries.push(await cache.getEntry<string>(key));
    expect(code).toBe(0);
    expect(entries).toHaveLength(20);
    for (const entry of entries) {
      expect(entry!.value).toHaveLength(1024);
      expect(entry!.expiresAt).toBeLessThan(Date.now() + 125_000);
    }
  },
);

test("bench load --mix makes each call from several processes, and leaves only keys that expire", async () => {
  await using node = await startNode({ listen: "127.0.0.1:0" });
  const mix = "get:4,set:1,add:1,delete:2,increment:2";
  const flags = `--mix ${mix} --zipf 1.2 --processes 2 --rate 400 --keys 20 --seconds 1 --warmup 0 --json`;

  const { stdout } = await ringhold(["bench", "load", "--server", node.url, ...flags.split(" ")]);

  expect(JSON.parse(stdout).measurement.failures).toEqual({});
  const cache = node.cache({ timeout: 5_000 });
  const entries = [];
  for await (const key of cache.keys()) entries.push((await cache.getEntry(key))!);
  expect(new Set(entries.map(({ value }) => typeof value))).toEqual(new Set(["string", "number"]));
  for (const { expiresAt } of entries) expect(expiresAt).toBeLessThan(Date.now() + 125_000);
});

test.each([
  ["--mix get:1 --operation set", /either --operation or --mix/],
  ["--zipf 1,2", /--zipf.* must be/],
  ["--processes 4 --outstanding 2", /at least --processes/],
])("bench load exits 2 when given %s", async (flags, message) => {
  const { code, stderr } = await ringhold(["bench", "load", ...flags.split(" ")]);

  expect(stderr).toMatch(message);
  expect(code).toBe(2);
});

test("bench load exits 1 with its client's error when the server refuses the client", async () => {
  await using node = await startNode({ listen: "127.0.0.1:0", secret: "a secret that the client lacks" });

  const { code, stderr } = await ringhold(["bench", "load", "--keys", "10", "--server", node.url]);

  expect(stderr).toMatch(/^error: .*secret/);
  expect(code).toBe(1);
});

test("bench rebalance prints a result with one replica, despite RINGHOLD_SECRET and an unwritable chart", async () => {
  const flags =
    "--keys 0.1k --replicas 1 --nodes 1 --steps add --rate 50 --quiet-seconds 100ms --only ringhold --timeout 5 --json";
  const env = { RINGHOLD_SECRET: "the secret of another cluster" };

  const { code, stdout, stderr } = await ringhold(["bench", "rebalance", ...flags.split(" "), "--svg", "."], {
    env,
  });

  expect(JSON.parse(stdout)).toMatchObject({
    settings: { keys: 100, copies: 1 },
    results: [{ subject: "Ringhold" }],
  });
  expect(stderr).toContain("cannot write the chart");
  expect(code).toBe(0);
});

test("bench rebalance reports each step that changes several nodes in zones", async () => {
  const flags =
    "--keys 2000 --steps add:3,remove:3,replace --zones 3 --rate 100 --quiet-seconds 100ms --only ringhold";

  const { stdout } = await ringhold([
    "bench",
    "rebalance",
    ...flags.split(" "),
    "--timeout",
    "5",
    "--json",
    "--svg",
    "",
  ]);

  const [{ phases, verdict }] = JSON.parse(stdout).results;
  const stats = { failed: 0, missed: 0, p99Ms: expect.any(Number) };
  expect(phases.filter(({ isMove }: { isMove: boolean }) => isMove)).toMatchObject([
    { name: "add:3", stats, moved: { keysIdeal: expect.closeTo(3_000, -2) } },
    { name: "remove:3", stats, moved: { keysIdeal: expect.closeTo(3_000, -2) } },
    { name: "replace", stats, moved: { keysIdeal: 6_000 } },
  ]);
  expect(verdict.lost).toBe(0);
});

test("bench rebalance names what it skips before it starts a node, and shows its timeout", async () => {
  const flags = "--keys 100 --replicas 1 --nodes 1 --steps add --rate 50 --quiet-seconds 100ms --timeout 2";

  const { code, stdout, stderr } = await ringhold(["bench", "rebalance", ...flags.split(" "), "--svg", ""]);

  expect(stderr).toMatch(/^Skipping Redis Cluster: .*\nSkipping valkey-atomic: /);
  expect(stdout).toContain("failed after 2.0 s");
  expect(code).toBe(0);
});
