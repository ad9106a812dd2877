// Tests when a node exits in a rolling restart.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { World } from "./world/world.ts";

const hashes = await loadHashes();

test.each([
  { result: "waits for retries", readyMs: 50, isWaiting: true },
  { result: "exits at once", readyMs: 1_200, isWaiting: false },
])("shutDown $result $readyMs ms after a peer's restart", ({ readyMs, isWaiting }) => {
  const world = new World({ seed: 1, hashes });
  world.bootCluster(3);
  world.run(2_000);
  world.stop("n1");
  world.restart("n1");
  world.await("n1 is ready", () => world.node("n1").status?.isReady === true, 10_000);
  world.run(readyMs);
  const next = world.node("n2");

  next.shutDown(20_000);

  world.run(700);
  expect(next.isRunning).toBe(isWaiting);
  world.run(700);
  expect([next.isRunning, next.hasLeft]).toEqual([false, false]);
});
