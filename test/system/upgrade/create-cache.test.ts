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
} from "../../support/application.ts";
import { PREVIOUS, releasedPackage } from "./released.ts";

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

async function newApplication(context: TestContext, release = PREVIOUS): Promise<Application> {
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

for (const machines of [0, 1, 3])
  test(`${machines === 0 ? "A local cache" : `A cluster of ${machines}`} keeps every key through a reload from ${PREVIOUS.version} and back`, {
    tags: machines === 1 ? [] : ["soak"],
  }, async (context) => {
    const app = await newApplication(context);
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

test.for([
  ["staging", "staging", "this folder", "shares"],
  ["production", "", "this folder", "shares"],
  ["", "production", "this folder", "shares"],
  ["staging", "", "this folder", "is refused"],
  ["", "staging", "this folder", "is refused"],
  ["production", "production", "another release", "is refused"],
  ["production", "", "another release", "is refused"],
  ["development", "development", "another release", "has its own"],
] as const)(
  `Beside a local cache of ${PREVIOUS.version} with NODE_ENV=%j, createCache with %j in %s %s`,
  async ([before, after, place, expected], context) => {
    const app = await newApplication(context);
    await app.start(["old.js"], { NODE_ENV: before }).run(FILL);
    const next = place === "this folder" ? app : app.newRelease(context);

    const outcome = await next.repl({ NODE_ENV: after }).then(
      async (worker) => ((await worker.run(COUNT)) === 200 ? "shares" : "has its own"),
      (error: Error) => (error.message.includes("Another local cache") ? "is refused" : error),
    );

    expect(outcome).toBe(expected);
  },
);
