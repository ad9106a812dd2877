// Seeded random commands on several databases and long keys, sent to three nodes and to a real Valkey or
// Redis: every reply must be the same. `SEED=7 STEPS=20000 npx vitest run FILE` tries other, longer runs.
//
// @module-tag soak

import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { findRedis } from "../../../../src/benchmarks/peers/find-redis-server.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  closedLater,
  dial,
  PATIENT_NODE,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { withRealRedis } from "../../../support/redis-suite/real-redis.ts";
import { bulkStrings, scanAll, send } from "../../../support/redis-words.ts";

const REDIS = findRedis();
const SEED = Number(process.env.SEED ?? 1);
const STEPS = Number(process.env.STEPS ?? 250);

const DATABASES = ["0", "1", "2", "15"];
const KEYS = [
  ...["a", "b", "{tag}c", "é"],
  // The first key fits the 1,024-byte key limit only in database 0, and the second in no database.
  ...["k".repeat(1_024), "k".repeat(1_025)],
  ...["a", "b"].map((last) => `${"SELECT ".repeat(700)}${last}`),
  // Shortening this key to 256 UTF-16 code units would split a surrogate pair.
  `x${"😀".repeat(300)}`,
  // This key looks like the shortened form in which a node stores long keys.
  `${"k".repeat(256)}\0#${"A".repeat(43)}`,
];
const PATTERNS = ["*", "a", "k*", "SELECT *b", `${"SELECT ".repeat(100)}*`, "x😀*"];
/** A Lua script that uses an undeclared key, and switches to another database. */
const SCRIPT = `local old = redis.call('get', KEYS[1])
redis.call('select', ARGV[1])
redis.call('set', ARGV[2], old or 'none')
return {KEYS[1], old, redis.call('exists', KEYS[1])}`;

type Words = readonly string[];

/** A pair of connections that receive the same commands: one to the real server, and one to a node. */
interface Twin {
  readonly real: RawRedis;
  readonly node: RawRedis;
}

let nodes: readonly EmbeddedNode[];

beforeAll(async () => {
  if (REDIS !== undefined) nodes = await startThree({ ...PATIENT_NODE, read: "quorum" });
});
afterEach(closeDialled);
afterAll(stopNodes);

test.runIf(REDIS !== undefined).each([2, 3])(
  "Numbered databases answer as Redis does in RESP%i",
  (protocol) =>
    withRealRedis(async (address) => {
      const twins: Twin[] = [];
      for (const node of nodes)
        twins.push({ real: closedLater(await RawRedis.open(address)), node: await dial(node) });
      for (const twin of twins)
        for (const redis of [twin.real, twin.node]) await redis.ask(`hello ${protocol}`);
      await compare(twins[0]!, ["flushall"]);
      const random = new Prng(2 * SEED + protocol);

      for (let step = 0; step < STEPS; step++) await runStep(random, twins);

      for (const database of DATABASES) {
        await compare(twins[0]!, ["select", database]);
        await compareListings(twins[0]!, "*");
      }
    }, REDIS?.server),
);

async function runStep(random: Prng, twins: readonly Twin[]): Promise<void> {
  const [twin, other] = [pick(random, twins), pick(random, twins)];
  const chance = random.float();
  if (chance < 0.15) await compare(twin, ["select", pick(random, DATABASES)]);
  else if (chance < 0.17) await compare(twin, ["flushdb"]);
  else if (chance < 0.173) await compare(twin, ["flushall"]);
  else if (chance < 0.2) await compareListings(twin, pick(random, PATTERNS));
  else if (chance < 0.28) await runTransaction(random, twin);
  else if (chance < 0.34) {
    const key = pick(random, KEYS);
    await compare(twin, ["set", key, "watched"]);
    await compare(twin, ["watch", key]);
    await compare(other, ["select", pick(random, DATABASES)]);
    await compare(other, random.float() < 0.1 ? ["flushdb"] : ["set", key, "changed"]);
    await runTransaction(random, twin);
  } else await compare(twin, keyCommand(random));
}

/** Sends a transaction and one more command in a single write, so that the node parses them all up front. */
async function runTransaction(random: Prng, twin: Twin): Promise<void> {
  const queued = Array.from({ length: 4 }, () =>
    random.float() < 0.3 ? ["select", pick(random, DATABASES)] : keyCommand(random),
  );
  await compare(twin, ["multi"], ...queued, ["exec"], keyCommand(random));
}

function keyCommand(random: Prng): Words {
  const [key, second] = [pick(random, KEYS), pick(random, KEYS)];
  const [value, database] = [pick(random, ["1", "41", "text", ""]), pick(random, DATABASES)];
  return pick(random, [
    ...[
      ["set", key, value],
      ["set", key, value, "nx"],
      ["set", key, value, "pxat", "4000000000000"],
    ],
    ...[
      ["set", key, value, "keepttl", "get"],
      ["mset", key, value, second, "7"],
      ["msetnx", key, value, second, "7"],
    ],
    ...[
      ["get", key],
      ["mget", key, second],
      ["getdel", key],
      ["strlen", key],
      ["type", key],
    ],
    ...[
      ["incr", key],
      ["append", key, "0"],
      ["del", key, second],
      ["exists", key, second],
    ],
    ...[
      ["pexpireat", key, "4100000000000"],
      ["persist", key],
      ["pexpiretime", key],
    ],
    ...[
      ["rename", key, second],
      ["renamenx", key, second],
      ["move", key, database],
    ],
    ...[
      ["copy", key, second],
      ["copy", key, second, "db", database, "replace"],
    ],
    ["eval", SCRIPT, "1", key, database, second],
  ]);
}

async function compare({ real, node }: Twin, ...commands: readonly Words[]): Promise<void> {
  const ask = (redis: RawRedis) => send(redis, ...commands);
  const shown = commands.map((words) => words.map((word) => word.slice(-12)).join(" ")).join("; ");
  expect(await ask(node), shown).toBe(await ask(real));
}

/** Listings read one replica, which may receive an acknowledged write a moment later. */
async function compareListings({ real, node }: Twin, pattern: string): Promise<void> {
  const listings = async (redis: RawRedis) => ({
    keys: bulkStrings(await send(redis, ["keys", pattern])).sort(),
    scanned: await scanAll(redis, "match", pattern, "count", "3"),
    size: await redis.ask("dbsize"),
    databases: (await redis.ask("info keyspace")).match(/db\d+:keys=\d+/g),
  });
  const expected = await listings(real);
  const all = bulkStrings(await real.ask("keys *"));
  await vi.waitFor(async () => {
    expect(await listings(node)).toEqual(expected);
    const [key] = bulkStrings(await node.ask("randomkey"));
    expect(all.length === 0 ? [undefined] : all).toContain(key);
  });
}

function pick<T>(random: Prng, items: readonly T[]): T {
  return items[random.uint32() % items.length]!;
}
