import { expect, onTestFinished, test, vi } from "vitest";
import { connect } from "../../../../src/index.ts";
import { type RunningServer, startServer } from "../../../../src/server/node.ts";
import { ringhold } from "../../../support/run-command.ts";

async function start(name: string, seed?: RunningServer): Promise<RunningServer> {
  const node = await startServer({ name, listen: "127.0.0.1:0", join: seed ? [seed.address] : [] });
  onTestFinished(() => node.stop());
  return node;
}

test("a node is not ready while a later process has its name, and rejoins when that one stops", async () => {
  const original = await start("n1");
  const [seed, third] = await Promise.all([start("n2", original), start("n3", original)]);
  const cache = await connect(seed.url, { timeout: 10_000 });
  onTestFinished(() => cache.close());
  await cache.set("before", 1);

  const clone = await start("n1", seed);
  await vi.waitFor(() => expect(original.status().verdict).toContain(`${clone.address} has taken`));
  expect((await fetch(`http://${original.address}/readyz`)).status).toBe(503);
  const doctor = async () => (await ringhold(["doctor", "--for", "1ms", "--server", seed.address])).stdout;
  await vi.waitFor(async () => expect(await doctor()).toContain(`${original.address} stands by`));
  await cache.set("meanwhile", 2);
  await clone.stop();

  await vi.waitFor(() => {
    for (const node of [original, seed, third])
      expect(node.status().verdict).toMatch(/^SAFE: every key has 3/);
  });
  expect(original.status()).toMatchObject({ isReady: true, store: { entries: 2 } });
  expect(await doctor()).not.toContain("two processes");
}, 90_000);
