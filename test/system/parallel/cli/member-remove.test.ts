// `ringhold member remove`, `status --check` and `doctor` against real processes that are killed.
// @module-tag soak

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { connect } from "../../../../src/index.ts";
import { LocalCluster } from "../../../../src/local/local-cluster.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMAND } from "../../../support/ensure-built.ts";
import { ringhold } from "../../../support/run-command.ts";

const KEYS = Array.from({ length: 200 }, (_, index) => `key:${index}`);

test("an operator evicts a dead member, and ends a lost majority with --force", async () => {
  const cluster = await LocalCluster.start({
    ...{ nodes: 4, basePort: 0, stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-test-")) },
    // Disable automatic recovery, so that only the test's commands change the membership.
    nodeArguments: ["--recover", "never", "--dead-grace", "1h"],
  });
  onTestFinished(() => cluster.destroy());
  const env = { RINGHOLD_URL: cluster.url(), RINGHOLD_FORCE: "1" };
  const run = (...args: string[]) => ringhold(args, { env });
  const untilCheck = (code: number) =>
    waitFor(async () => (await run("status", "--check")).code === code, { what: `exit code ${code}` });
  const cache = await connect(cluster.url(), { timeout: 30_000, read: "quorum" });
  onTestFinished(() => cache.close());
  await Promise.all(KEYS.map((key) => cache.set(key, key)));
  await untilCheck(0);
  expect((await run("member", "remove", "nobody")).stderr).toContain("nobody is not in the ring");

  await cluster.kill("node-4");
  expect((await run("member", "remove", "node-4", "--dry-run")).stdout).toContain("no write that a quorum");
  await untilCheck(3);
  expect((await run("member", "remove", "node-4")).stdout).toMatch(/^removed node-4: /);
  await untilCheck(0);
  expect(await cache.getMany(KEYS)).toEqual(KEYS);
  // The other nodes may learn of the member's removal a little later.
  await vi.waitFor(async () => expect((await run("doctor", "--for", "1ms")).stdout).not.toContain("node-4"));

  await Promise.all([cluster.kill("node-2"), cluster.kill("node-3")]);
  const refused = await run("member", "remove", "node-2");
  expect(refused.code).toBe(1);
  expect(refused.stderr).toContain("--force drops ALL missing members (node-2, node-3)");
  expect((await run("member", "remove", "node-2", "--force", "--dry-run")).stdout).toContain("Nothing was");
  await untilCheck(4);
  expect((await run("status")).stdout).toMatch(/^UNAVAILABLE: /m);
  const doctor = await run("doctor", "--for", "1ms");
  expect(doctor.code).toBe(1);
  expect(doctor.stdout).toMatch(/UNAVAILABLE.*\n.*does not heal by itself.*--recover never/);

  const forced = await run("member", "remove", "node-2", "--force", "--json");

  expect(JSON.parse(forced.stdout)).toMatchObject({ action: "recover", removed: ["node-2", "node-3"] });
  expect(await cache.getMany(KEYS)).toEqual(KEYS.map(() => undefined));
  await cache.set("after", 1);
  expect(await cache.get("after")).toBe(1);
});

test("member remove says on Ctrl-C that the removal goes on, with the command that works under npm", async () => {
  const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  const cluster = await LocalCluster.start({ nodes: 4, basePort: 0, stateDirectory });
  onTestFinished(() => cluster.destroy());
  const env = { RINGHOLD_URL: cluster.url(), npm_lifecycle_event: "start" };
  const child = spawn(process.execPath, [COMMAND, "member", "remove", "node-4"], { env });

  await once(child.stderr, "readable");
  child.kill("SIGINT");

  expect(await text(child.stderr)).toMatch(/the removal of node-4 goes on.*`npx ringhold status --watch`/);
  await waitFor(() => cluster.runningNodes().length === 3, { what: "node-4 to exit" });
});
