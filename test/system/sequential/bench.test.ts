// Smoke tests of the benchmarks that need real processes. They check that a short run prints a report, and
// ignore its figures.
//
// @module-tag soak

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { measureFailover } from "../../../src/benchmarks/failover.ts";
import { startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { commandFile } from "../../../src/local/node-process.ts";

const run = promisify(execFile);

test("bench/production.ts prints a row for this checkout and a baseline, and credits its source", async () => {
  const flags =
    "--workloads 22 --share 0.1 --keys 200 --warmup 1 --seconds 1 --only ringhold,baseline --baseline .";

  const { stdout } = await run(process.execPath, [
    "--import",
    "tsx",
    "bench/production.ts",
    ...flags.split(" "),
  ]);

  expect(stdout).toMatch(/^22 +ringhold +324 +[1-9]/m);
  expect(stdout).toMatch(/^22 +baseline +324 +[1-9]/m);
  expect(stdout).toContain("Juncheng Yang, Yao Yue and Rashmi Vinayak");
});

test("ringhold plan --measure reports the CPU time of a read and a write, and ignores RINGHOLD_SECRET", async () => {
  const env = { ...process.env, RINGHOLD_SECRET: "the secret of another cluster" };

  const { stdout } = await run(
    process.execPath,
    [commandFile(), "plan", "--keys", "1k", "--measure", "--json"],
    { env },
  );

  const { readMicros, writeMicros } = JSON.parse(stdout).costs;
  expect(readMicros).toBeGreaterThan(0);
  expect(writeMicros).toBeGreaterThan(0);
});

test("src/benchmarks/failover.ts kills a node and counts what callers noticed", async () => {
  const servers = await startRingholdNodes(3, []);
  try {
    const options = { client: "ringhold", victim: 1, rate: 100, watchMs: 1_500 } as const;
    const result = await measureFailover("small", servers, options);

    expect(result.calls).toBeGreaterThan(50);
  } finally {
    await servers.stop();
  }
});
