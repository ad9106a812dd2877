// The options of `ringhold bench`, in runs that are too short for their figures to mean anything.

import { expect, test } from "vitest";
import { startNode } from "../../src/index.ts";
import { ringhold } from "../support/run-command.ts";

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

test("bench rebalance prints a result with one replica, and ignores RINGHOLD_SECRET", async () => {
  const flags =
    "--keys 0.1k --replicas 1 --nodes 1 --steps add --rate 50 --quiet-seconds 100ms --only ringhold --json";
  const env = { RINGHOLD_SECRET: "the secret of another cluster" };

  const { code, stdout } = await ringhold(["bench", "rebalance", ...flags.split(" "), "--svg", ""], { env });

  expect(JSON.parse(stdout)).toMatchObject({
    settings: { keys: 100, copies: 1 },
    results: [{ subject: "Ringhold" }],
  });
  expect(code).toBe(0);
});
