// Repeatedly checks the manual's single-key guarantees from one client while nodes are replaced: value types,
// conditional writes, deletes, TTLs and key scans. Each key has one writer, so every reply can be checked at
// once. The client also reads another client's values, to check that each release reads what the other wrote.

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Cache } from "../../../src/index.ts";

/** The number of calls, and the violated guarantees, since the previous report. */
export interface Kept {
  readonly calls: number;
  readonly broken: readonly string[];
}

/** The pause between two rounds of checking one guarantee. */
const PAUSE_MS = 100;
const BROKEN_MAX = 10;
/** The number of permanent entries, which every key scan must find. */
const STANDING = 100;
const TTL_MS = 2_000;
/** The tolerance for expiry times. The nodes' clock offsets are estimated over busy connections. */
const TTL_SLACK_MS = 300;

const VALUES: Readonly<Record<string, unknown>> = {
  text: "Grüße, 世界 👋",
  "long text": "x".repeat(20_000),
  "no text": "",
  bytes: Buffer.from(Array.from({ length: 300 }, (_, index) => index % 256)),
  integer: 42,
  fraction: -0.125,
  large: Number.MAX_SAFE_INTEGER,
  boolean: false,
  nothing: null,
  list: [1, "two", [3, null], { four: 4 }],
  object: { id: 7, name: "Ada", tags: ["a", "b"], deep: { deeper: { deepest: true } } },
  date: new Date("2026-01-01T00:00:00Z"),
  map: new Map<string, unknown>([
    ["a", 1],
    ["b", [2]],
  ]),
  set: new Set([1, "two"]),
};

/**
 * Checks the guarantees in a loop until it is stopped.
 *
 * @param other The name of the client whose values this one also reads
 */
export function keepPromises(cache: Cache, name: string, other: string) {
  let isOver = false;
  let calls = 0;
  let broken: string[] = [];

  const must = (isSo: boolean, what: string): void => {
    calls++;
    if (!isSo && broken.length < BROKEN_MAX) broken.push(`${new Date().toISOString()} ${what}`);
  };
  const keep = async (round: (turn: number) => Promise<void>): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      await round(turn).catch((error: unknown) => must(false, `${round.name}: ${String(error)}`));
      await sleep(PAUSE_MS);
    }
  };

  const kinds = Object.keys(VALUES);
  /** The other client's keys that this client has not seen yet, and that may therefore still be missing. */
  const unseen = new Set(kinds.map((kind) => `${other}/values/${kind}`));
  const values = async (turn: number): Promise<void> => {
    const kind = kinds[turn % kinds.length]!;
    const own = `${name}/values/${kind}`;
    must(await cache.set(own, VALUES[kind]), `${own} was not set`);
    for (const key of [own, `${other}/values/${kind}`]) {
      const held = await cache.get(key);
      if (held === undefined && unseen.has(key)) continue;
      unseen.delete(key);
      must(isDeepStrictEqual(held, VALUES[kind]), `${key} is ${JSON.stringify(held)?.slice(0, 100)}`);
    }
  };

  const conditions = async (turn: number): Promise<void> => {
    const key = `${name}/conditions/${turn}`;
    must(await cache.set(key, turn, { ifAbsent: true }), `${key} is there before it was set`);
    must(!(await cache.set(key, -1, { ifAbsent: true })), `${key} was set although it is there`);
    const entry = await cache.getEntry(key);
    must(entry?.value === turn, `${key} is ${entry?.value}, and not ${turn}`);
    let version = entry?.version ?? 1;
    // A node failure may give an entry a new version, but never another value.
    while (!(await cache.set(key, turn + 1, { ifVersion: version }))) {
      const again = await cache.getEntry(key, { read: "quorum" });
      const isRewritten = again?.value === turn && again.version > version;
      must(isRewritten, `${key} has changed by itself, or refused its current version`);
      if (!isRewritten) return;
      version = again.version;
    }

    must(!(await cache.set(key, -2, { ifVersion: version })), `${key} was set over a newer version`);
    must((await cache.increment(key, 5)) === turn + 6, `${key} was not incremented by 5`);
    must(await cache.delete(key), `${key} was gone before it was deleted`);
    must(!(await cache.delete(key)), `${key} was deleted twice`);
    must((await cache.get(key)) === undefined, `${key} is there after it was deleted`);
    must(!(await cache.set(key, -3, { ifPresent: true })), `${key} was set although it is gone`);
  };

  const lifetimes = async (turn: number): Promise<void> => {
    const key = `${name}/lifetimes/${turn}`;
    const beginsMs = performance.now();
    await cache.set(key, turn, { ttl: TTL_MS });
    const setMs = performance.now();
    const held = await cache.get(key);
    const isEarly = performance.now() < beginsMs + TTL_MS - TTL_SLACK_MS;
    must(held === turn || !isEarly, `${key} has ended too early`);
    await sleep(setMs + TTL_MS + TTL_SLACK_MS - performance.now());
    must((await cache.get(key)) === undefined, `${key} has outlived its time`);
  };

  const standing = Array.from({ length: STANDING }, (_, index) => `${name}/standing/${index}`);
  const walks = async (turn: number): Promise<void> => {
    if (turn === 0) await cache.setMany(standing.map((key) => [key, key] as const));
    const found = new Set<string>();
    const options = { prefix: `${name}/standing/` };
    for await (const key of cache.keys(options)) found.add(key);
    const missing = standing.filter((key) => !found.has(key));
    must(missing.length === 0, `a walk has missed ${missing.length} keys, such as ${missing[0]}`);
    must(found.size <= STANDING, `a walk has found ${found.size} keys of ${STANDING}`);
    await sleep(10 * PAUSE_MS);
  };

  const all = Promise.all([values, conditions, lifetimes, walks].map(keep));
  return {
    take(): Kept {
      const kept = { calls, broken };
      calls = 0;
      broken = [];
      return kept;
    },
    async stop(): Promise<void> {
      isOver = true;
      await all;
      must(unseen.size === 0, `${[...unseen].join(", ")} never came`);
    },
  };
}
