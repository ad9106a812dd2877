// The recovery rules on real nodes, for the parts that the simulator replaces: handshakes and data folders.

import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis5";
import { expect, onTestFinished, test, vi } from "vitest";
import { type NodeOptions, startNode } from "../../../../src/index.ts";

const SLOW_MACHINE = { timeout: 90_000 };

async function start(options: NodeOptions = {}) {
  const node = await startNode({ listen: "127.0.0.1:0", memory: "16mb", readyTimeout: "90s", ...options });
  onTestFinished(() => node.stop());
  return node;
}

function dataFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-recovery-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

test("startNode joins the established cluster when the seed restarts and founds an empty one", async () => {
  const seed = await start();
  await seed.cache().set("session", "kept");
  const member = await start({ join: seed.url });
  const { genesisId } = member.status();
  await seed.stop();

  const restarted = await start({ listen: new URL(seed.url).host });

  await vi.waitFor(() => expect(restarted.status()).toMatchObject({ genesisId, isSafe: true }), SLOW_MACHINE);
  expect(restarted.status().lastDiscard).toMatch(/joins another cluster of the same name/);
  expect(await member.cache().get("session")).toBe("kept");
});

test("startNode resolves with the node outside the ring during its probation, until the old node stops", async () => {
  const old = await start();
  await old.cache().set("session", "kept");

  const fresh = await start({ join: old.url, probation: "1h" });

  const ringState = () => fresh.status().members.find(({ id }) => id === fresh.id)?.ringState;
  expect([ringState(), await fresh.cache().get("session")]).toEqual(["joining", "kept"]);
  await old.stop();
  expect([ringState(), await fresh.cache().get("session")]).toEqual(["active", "kept"]);
});

test("publish reaches a Redis subscriber whose node is on probation", async () => {
  const old = await start();
  await old.cache().set("session", "kept");
  const fresh = await start({ join: old.url, probation: "1h", redis: "127.0.0.1:0" });
  const redis = new Redis(`redis://${fresh.redisAddress}`);
  onTestFinished(() => redis.disconnect());
  const received: string[] = [];
  redis.on("message", (_, message) => received.push(message));
  await redis.subscribe("news");

  await old.cache().publish("news", "hello");

  await vi.waitFor(() => expect(received).toEqual(["hello"]));
});

test.each([
  { value: undefined, when: "another node went on after its stop", deletesRecord: false },
  { value: "old", when: "the operator has deleted last-stop", deletesRecord: true },
])("get returns $value from a lone node's snapshot when $when", async ({ value, deletesRecord }) => {
  const options = { name: "first", data: dataFolder() };
  const first = await start(options);
  await first.cache().set("session", "old");
  await first.stop();
  const again = await start(options);
  expect(existsSync(join(options.data, "last-stop"))).toBe(false);
  const other = await start({ join: again.url });
  await again.stop();
  await other.stop();
  if (deletesRecord) rmSync(join(options.data, "last-stop"));

  const restored = await start(options);

  expect(await restored.cache().get("session")).toBe(value);
});

test("get returns all keys from the folder of a node that has handed them over, once last-stop is deleted", async () => {
  const options = { name: "first", data: dataFolder() };
  const keys = Array.from({ length: 100 }, (_, index) => `key${index}`);
  const first = await start(options);
  await first.cache().setMany(keys.map((key) => [key, "old"]));
  await first.stop();
  const again = await start(options);
  const other = await start({ join: again.url });
  await other.cache().set("key0", "changed before the handover");
  await again.stop();
  await other.stop();
  rmSync(join(options.data, "last-stop"));

  const restored = await start(options);

  const values = await Promise.all(keys.map((key) => restored.cache().get(key)));
  expect(values).toEqual(keys.map((key) => (key === "key0" ? undefined : "old")));
});
