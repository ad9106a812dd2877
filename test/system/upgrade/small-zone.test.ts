// @module-tag posix
// @module-tag soak

import { once } from "node:events";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { type NodeProcess, startNodeProcess } from "../../../cluster/node-process.ts";
import type * as present from "../../../src/index.ts";
import { fetchNodeStatus } from "../../../src/local/node-http.ts";
import { commandOf, releasedPackage } from "./released.ts";

const SLOW_MACHINE = { timeout: 120_000, interval: 200 };
/** With these zones and weights, 0.4.0 puts two copies of some keys in zone a. */
const PLACES = [
  ["a", 2],
  ["a", 2],
  ["b", 4],
  ["c", 4],
  ["d", 1],
] as const;
const SMALL = PLACES.length - 1;
const KEYS = Array.from({ length: 500 }, (_, index) => `session:${index}`);

test("a 0.4.0 client loses no entry while a cluster with a small zone is upgraded, loses a zone and is rolled back", async () => {
  const folder = await releasedPackage("0.4.0");
  const released: typeof present = await import(pathToFileURL(join(folder, "dist", "src", "index.js")).href);
  const nodes: NodeProcess[] = [];
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.kill()))));
  const start = async (index: number, command?: string): Promise<void> => {
    const [zone, weight] = PLACES[index]!;
    const flags = ["--name", `n${index}`, "--zone", zone, "--weight", `${weight}`, "--memory", "32mb"];
    const seeds = nodes.flatMap(({ address }) => ["--join", address]);
    nodes[index] = await startNodeProcess(
      [...flags, ...seeds, "--listen", nodes[index]?.address ?? "127.0.0.1:0"],
      command,
    );
  };
  const untilSafe = (expected: Partial<present.NodeStatus> = {}): Promise<void> =>
    vi.waitFor(async () => {
      for (const { address } of nodes) {
        expect(await fetchNodeStatus(address, {})).toMatchObject({ change: { phase: "none" }, ...expected });
        expect((await fetch(`http://${address}/safez`)).status).toBe(200);
      }
    }, SLOW_MACHINE);
  const restart = async (index: number, command?: string): Promise<void> => {
    nodes[index]!.child.kill("SIGTERM");
    await once(nodes[index]!.child, "exit");
    await start(index, command);
    await untilSafe();
  };
  for (const index of PLACES.keys()) await start(index, commandOf(folder));
  await untilSafe({ tolerates: "process" });
  const cache = await released.connect(`ringhold://${nodes[2]!.address}`, { timeout: 10_000 });
  onTestFinished(() => cache.close());
  const written = new Map(KEYS.map((key) => [key, 0]));
  await cache.setMany([...written], { pinned: true });
  /** Overwrites keys during the step, and then expects the last values. No call may fail. */
  const underLoad = async (step: Promise<unknown>): Promise<void> => {
    let isRunning = true;
    const write = async (): Promise<void> => {
      for (let count = 0; isRunning || count < 50; count++) {
        const key = KEYS[count % 100]!;
        written.set(key, written.get(key)! + 1);
        await cache.set(key, written.get(key), { pinned: true });
        await setTimeout(20);
      }
    };
    await Promise.all([
      write(),
      step.finally(() => {
        isRunning = false;
      }),
    ]);
    expect(await cache.getMany(KEYS, { read: "quorum" })).toEqual([...written.values()]);
  };

  for (const index of PLACES.keys()) await underLoad(restart(index));
  await underLoad(untilSafe({ tolerates: "zone" }));
  expect(cache.topology().ringId).toBe((await fetchNodeStatus(nodes[0]!.address, {})).ringId);

  const lost = [...PLACES.keys()].filter((index) => PLACES[index]![0] === "a");
  await underLoad(Promise.all(lost.map((index) => nodes[index]!.kill())));
  await underLoad(Promise.all(lost.map((index) => start(index))).then(() => untilSafe()));

  // The group outlasts the rollback of another node, and ends with that of its own member.
  await underLoad(restart(0, commandOf(folder)).then(() => untilSafe({ tolerates: "zone" })));
  await underLoad(restart(SMALL, commandOf(folder)).then(() => untilSafe({ tolerates: "process" })));
}, 600_000);
