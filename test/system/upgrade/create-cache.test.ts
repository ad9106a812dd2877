// Upgrades an application that uses `createCache` worker by worker, while each worker counts.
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
} from "../../support/application.ts";
import { LATEST, type Release, releasedPackage } from "./released.ts";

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

async function newApplication(context: TestContext, release: Release = "0.3.0"): Promise<Application> {
  const app = new Application(context);
  symlinkSync(await releasedPackage(release), join(app.folder, "node_modules", "released"));
  app.write("old.js", REPL.replace('"ringhold"', '"released"'));
  return app;
}

type Calls = Record<"sure" | "maybe", number>;

async function stopLoad(worker: ApplicationProcess, calls: Calls): Promise<void> {
  const { sure, maybe } = (await worker.run(STOP_LOAD)) as Calls;
  calls.sure += sure;
  calls.maybe += maybe;
}

async function expectNoLoss(workers: readonly ApplicationProcess[], calls: Calls): Promise<void> {
  for (const worker of workers) await stopLoad(worker, calls);
  const counted = await workers[0]!.run('cache.get("calls", { read: "quorum" })');
  console.log("increments:", calls);
  expect(await workers[0]!.run(COUNT)).toBe(200);
  expect(counted).toBeGreaterThanOrEqual(calls.sure);
  expect(counted).toBeLessThanOrEqual(calls.sure + calls.maybe);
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

  for (const worker of old) {
    current.push(await start("repl.js"));
    await stopLoad(worker, calls);
    await worker.end("SIGTERM");
  }
  await vi.waitFor(settle, PATIENCE);

  await expectNoLoss(current, calls);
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

const RELOADS = (["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"] as const).flatMap((release) =>
  [0, 1, 3].map((machines) => ({ release, machines })),
);

for (const { release, machines } of RELOADS)
  test(`${machines === 0 ? "A local cache" : `A cluster of ${machines}`} keeps every key through a reload from ${release} and back`, {
    tags: machines === 1 && release === LATEST ? [] : ["soak"],
  }, async (context) => {
    const app = await newApplication(context, release);
    const seeds = await newAddresses(machines);
    const start = (script: string): Promise<ApplicationProcess[]> =>
      Promise.all(
        (machines === 0 ? [""] : seeds).map(async (listen) => {
          const worker = app.start([script], {
            OPTIONS,
            RINGHOLD_JOIN: seeds.join(),
            RINGHOLD_LISTEN: listen,
          });
          await worker.run(START_LOAD);
          return worker;
        }),
      );
    let workers = await start("old.js");
    await workers[0]!.run(FILL);
    const calls = { sure: 0, maybe: 0 };

    for (const script of ["repl.js", "old.js"]) {
      const [hosts, earlier] = [app.hosts(), workers];
      workers = await start(script);
      for (const worker of earlier) await stopLoad(worker, calls);
      await Promise.all(earlier.map((worker) => worker.end("SIGTERM")));
      await vi.waitFor(async () => {
        expect(app.hosts().filter((pid) => hosts.includes(pid))).toEqual([]);
        for (const seed of seeds) expect((await statusAt(seed)).isReady).toBe(true);
      }, PATIENCE);
    }

    await expectNoLoss(workers, calls);
  });

for (const workers of [2, 4])
  test(`The nodes of ${workers} workers become one on the seed port, with all their keys and memory`, {
    tags: "soak",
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
