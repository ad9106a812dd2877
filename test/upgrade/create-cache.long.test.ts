// Upgrades an application that uses `createCache` from 0.3.0, worker by worker, while each worker counts.
// @module-tag linux

import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, type TestContext, test, vi } from "vitest";
import {
  Application,
  type ApplicationProcess,
  COUNT,
  FILL,
  newAddresses,
  REPL,
  statusAt,
  type Variables,
} from "../support/application.ts";
import { releasedPackage } from "./released.ts";

const PATIENCE = { timeout: 120_000, interval: 200 };
const OPTIONS = JSON.stringify({ node: { readyTimeout: "2m", stopTimeout: "2m" } });
/** An increment whose replica stops can end as "maybe applied". Any other failure ends the worker. */
const START_LOAD = `void (globalThis.load = (async () => {
  const counts = { sure: 0, maybe: 0 };
  while (!globalThis.isDone) {
    await cache.increment("calls").then(() => counts.sure++, (error) => {
      if (!error.message.includes("the replica that could confirm it")) throw error;
      counts.maybe++;
    });
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return counts;
})())`.replaceAll("\n", "");
const STOP_LOAD = "globalThis.isDone = true, globalThis.load";

async function newApplication(context: TestContext): Promise<Application> {
  const app = new Application(context);
  symlinkSync(await releasedPackage("0.3.0"), join(app.folder, "node_modules", "released"));
  app.write("old.js", REPL.replace('"ringhold"', '"released"'));
  return app;
}

/** Replaces the workers, new before old, waits for `settle`, and checks that no key or increment was lost. */
async function upgrade(
  app: Application,
  variables: Variables,
  { workers = 2, settle = async () => {} } = {},
): Promise<string> {
  const start = async (script: string): Promise<ApplicationProcess> => {
    const worker = app.start([script], { OPTIONS, ...variables });
    await worker.run(START_LOAD);
    return worker;
  };
  const old = await Promise.all(Array.from({ length: workers }, () => start("old.js")));
  await old[0]!.run(FILL);
  const current: ApplicationProcess[] = [];
  const calls = { sure: 0, maybe: 0 };
  const stopLoad = async (worker: ApplicationProcess): Promise<void> => {
    const { sure, maybe } = (await worker.run(STOP_LOAD)) as typeof calls;
    calls.sure += sure;
    calls.maybe += maybe;
  };

  for (const worker of old) {
    current.push(await start("repl.js"));
    await stopLoad(worker);
    await worker.end("SIGTERM");
  }
  await vi.waitFor(settle, PATIENCE);

  for (const worker of current) await stopLoad(worker);
  const counted = await current[0]!.run('cache.get("calls", { read: "quorum" })');
  console.log("increments:", calls);
  expect(await current[0]!.run(COUNT)).toBe(200);
  expect(counted).toBeGreaterThanOrEqual(calls.sure);
  expect(counted).toBeLessThanOrEqual(calls.sure + calls.maybe);
  return current.map(({ output }) => output).join();
}

test("A local cache keeps its keys and fails no call through an upgrade", async (context) => {
  expect(await upgrade(await newApplication(context), {})).toContain("still runs Ringhold 0.3.0");
});

test("A worker of 0.3.0 uses a local cache that this release has started", async (context) => {
  const app = await newApplication(context);
  await (await app.repl()).run(FILL);

  expect(await app.start(["old.js"]).run(COUNT)).toBe(200);
});

for (const workers of [2, 4])
  test(`The nodes of ${workers} workers become one on the seed port, with all their keys and memory`, {
    tags: workers > 2 ? ["soak"] : [],
  }, async (context) => {
    const [seed = ""] = await newAddresses(1);
    const settle = async (): Promise<void> => {
      const { isReady, store, snapshots } = await statusAt(seed);
      expect([isReady, snapshots !== undefined]).toEqual([true, true]);
      expect(store.bytesMax).toBeGreaterThanOrEqual(workers * 16 * 1024 ** 2);
    };
    const variables = { RINGHOLD_JOIN: seed, RINGHOLD_MEMORY: "16mb", RINGHOLD_DATA: "data" };

    const output = await upgrade(await newApplication(context), variables, { workers, settle });

    expect(output.match(/set RINGHOLD_MEMORY/g)).toHaveLength(1);
  });
