// A million invalidations on real processes, with default limits.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../src/testing/index.ts";

/** So many that about five of the invalidated tags share their 32-bit hash with a session's tag. */
const SESSIONS = 20_000;
const CALLS = 1_000;
const TAGS_PER_CALL = 1_000;
const PATIENT = { timeout: 120_000 };

const numbered = (prefix: string, length: number, from = 0): string[] =>
  Array.from({ length }, (_, index) => `${prefix}:${from + index}`);

test("invalidateTags removes only what a million tags name, through a kill, a join and a restart from snapshots", {
  tags: "soak",
}, async () => {
  const data = mkdtempSync(join(tmpdir(), "ringhold-invalidations-"));
  onTestFinished(() => rmSync(data, { recursive: true, force: true }));
  const cluster = await startCluster({ relays: false, node: { data } });
  onTestFinished(() => cluster.stop());
  const cache = await cluster.connect(PATIENT);
  const [sessions, pages] = [numbered("session", SESSIONS), numbered("page", CALLS)];
  const store = (key: string, tag: string): Promise<unknown> =>
    cache.set(key, 1, { pinned: true, tags: [tag] });
  for (let at = 0; at < SESSIONS; at += 200)
    await Promise.all(sessions.slice(at, at + 200).map((key, index) => store(key, `user:${at + index}`)));
  await Promise.all(pages.map((key, index) => store(key, `product:${index * TAGS_PER_CALL}`)));
  let calls = 0;
  const invalidateQuarter = async (): Promise<void> => {
    for (const end = calls + CALLS / 4; calls < end; calls++)
      await cache.invalidateTags(numbered("product", TAGS_PER_CALL, calls * TAGS_PER_CALL));
  };
  const count = async (keys: readonly string[]): Promise<number> =>
    (await cache.getMany(keys)).filter((value) => value !== undefined).length;
  const check = async (): Promise<void> => {
    await cluster.untilSafe(PATIENT);
    expect([await count(sessions), await count(pages.slice(0, calls)), await count(pages)]).toEqual([
      SESSIONS,
      0,
      CALLS - calls,
    ]);
  };
  // A graceful stop leaves a snapshot with all pages, which the node loads again after it is killed.
  const victim = cluster.names[0]!;
  await cluster.restart(victim);
  await cluster.untilSafe(PATIENT);

  await invalidateQuarter();
  await Promise.all([invalidateQuarter(), cluster.kill(victim)]);
  await cluster.restart(victim);
  await check();

  await Promise.all([invalidateQuarter(), cluster.add()]);
  await check();

  await Promise.all(cluster.names.map((name) => cluster.kill(name, "SIGTERM")));
  await Promise.all(cluster.names.map((name) => cluster.restart(name)));
  await check();

  await invalidateQuarter();
  await check();
});
