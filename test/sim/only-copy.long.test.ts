import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { SimulatedApplication } from "./virtual/application.ts";
import { advance, complete } from "./virtual/runtime.ts";
import { World } from "./world/world.ts";

const LEASE_MS = 30_000;
const NAMES = Array.from({ length: 15 }, (_, index) => `job${index}`);

test("lock is withheld for one lease when its only replica has crashed and loaded an older snapshot", async () => {
  const options = { seed: 1, isFull: false, hasDefaultReaders: false, snapshotEveryMs: 5_000 };
  const world = new World({ ...options, hashes: await loadHashes(), node: { replicas: 1 } });
  world.bootCluster(3);
  const process = new SimulatedApplication("A", world);
  const [holder, rival] = [process.connect(), process.connect()];
  const lockAll = async (cache: typeof holder) => {
    const tries = () =>
      Promise.all(NAMES.map((name) => cache.lock(name, { lease: LEASE_MS, wait: 0 }).catch(() => [])));
    return (await complete(process, tries)).flat();
  };
  await complete(process, () => holder.setMany(NAMES.map((name) => [`value of ${name}`, 1] as const)));
  await advance(world.queue, 12_000);
  const held = await lockAll(holder);

  world.crash("n1");
  world.restart("n1");
  await advance(world.queue, 5_000);

  expect(held).toHaveLength(NAMES.length);
  expect((await lockAll(rival)).length).toBe(0);
  expect(await complete(process, () => rival.getMany(NAMES.map((name) => `value of ${name}`)))).not.toContain(
    undefined,
  );
  await advance(world.queue, LEASE_MS);
  const lost = held.filter(({ signal }) => signal.aborted);
  expect(lost.length).toBeGreaterThan(0);
  expect((await lockAll(rival)).length).toBe(lost.length);
});
