// Tests key events together with databases, long keys, collections, eviction and users. A single node reports
// all events, so their order is fixed. A process stall can cause a gap (lost events) at any time, so each
// test repeats on a new node until it runs without one.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { type Cache, connect } from "../../../../src/index.ts";
import { GAP_CHANNEL } from "../../../../src/redis/protocol/notification-channels.ts";
import type { NodeOptions } from "../../../../src/server/options.ts";
import { userEntry } from "../../../../src/server/security/users.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { bulkStrings } from "../../../support/redis-words.ts";

const LONG = `query:${"x".repeat(3_000)}`;
const ATTEMPTS_MAX = 5;

afterEach(async () => {
  closeDialled();
  await stopNodes();
});

async function run(redis: RawRedis, ...lines: readonly string[]): Promise<void> {
  for (const line of lines) expect(await redis.ask(line)).not.toMatch(/^-/);
}

/** Repeats `observe` until it reports no gap (lost events). */
async function withoutGap(observe: (seen: string[]) => Promise<void>): Promise<readonly string[]> {
  for (let attempt = 1; ; attempt++) {
    const seen: string[] = [];
    await observe(seen);
    if (!seen.includes("gap") || attempt === ATTEMPTS_MAX) return seen;
  }
}

interface Actors {
  readonly cache: Cache;
  readonly redis: RawRedis;
  /** Waits until the event arrives, or until a gap shows that events were lost. */
  until(event: string): Promise<void>;
}

function waiterOn(seen: readonly string[]): Actors["until"] {
  return (event) => vi.waitFor(() => expect(seen.includes(event) || seen.includes("gap"), event).toBe(true));
}

/**
 * Returns the events that an SDK watcher of all keys receives during the calls, minus adjacent duplicates.
 */
function watched(
  calls: (actors: Actors) => Promise<void>,
  options?: NodeOptions,
): Promise<readonly string[]> {
  return withoutGap(async (seen) => {
    const node = await start({ ...PATIENT_NODE, ...options });
    await using cache = await connect(node.url, { timeout: 20_000 });
    const events = cache.watch({ prefix: "" });
    void (async () => {
      for await (const { type, key } of events) {
        const event = type === "gap" ? type : `${type} ${key}`;
        if (seen.at(-1) !== event) seen.push(event);
      }
    })();
    await events.ready;
    await calls({ cache, redis: await dial(node), until: waiterOn(seen) });
  });
}

/** Returns the channel and message of each notification during the calls. The long key appears as "LONG". */
function notified(
  patterns: string,
  calls: (actors: Omit<Actors, "cache">) => Promise<void>,
  { options, login = [] }: { options?: NodeOptions; login?: readonly string[] } = {},
): Promise<readonly string[]> {
  return withoutGap(async (seen) => {
    const node = await start({ ...PATIENT_NODE, ...options });
    const subscriber = await dial(node);
    await run(subscriber, ...login, `psubscribe ${GAP_CHANNEL} ${patterns}`);
    void (async () => {
      for (let reply = await subscriber.reply(); reply !== ""; reply = await subscriber.reply()) {
        if (!reply.includes("pmessage")) continue;
        const words = bulkStrings(reply).slice(2).join(" ");
        seen.push(words.startsWith(GAP_CHANNEL) ? "gap" : words.replace(LONG, "LONG"));
      }
    })();
    await calls({ redis: await dial(node), until: waiterOn(seen) });
  });
}

test("watch reports neither long keys nor the writes and flushes of other databases", async () => {
  const events = await watched(async ({ cache, redis, until }) => {
    await run(redis, "set a 0", `set ${LONG} 0`, `del ${LONG}`, "select 1", "set a 1", "set b 1", "flushdb");
    // This write removes the flushed value, unless the background cleanup has already done so.
    await run(redis, "set a 2");
    await cache.set("end", 1);
    await until("set end");
  });

  expect(events).toEqual(["set a", "set end"]);
});

test("watch reports a clear as deletes once another database has been used", async () => {
  const events = await watched(async ({ cache, redis, until }) => {
    await run(redis, "set a 0", "select 1", "set b 1");
    await cache.clear();
    await until("delete a");
  });

  expect(events).toEqual(["set a", "delete a"]);
});

test("watch reports a change of a collection as a set, and the removal of its last member as a delete", async () => {
  const events = await watched(async ({ cache, redis, until }) => {
    await cache.setOf("s").add("a");
    await run(redis, "hset h f v", "sadd s b", "hset h f w", "srem s a", "srem s b", "zadd z 1 m");
    await until("set z");
  });

  expect(events).toEqual(["set s", "set h", "set s", "set h", "set s", "delete s", "set z"]);
});

test("watch reports a view's clear as a delete of each of its keys", async () => {
  const events = await watched(async ({ cache, until }) => {
    await cache.setMany({ "v:a": 1, "v:b": 1, other: 1 });
    await cache.view("v:").clear();
    await Promise.all([until("delete v:a"), until("delete v:b")]);
  });

  expect(events.filter((event) => !event.startsWith("set")).sort()).toEqual(["delete v:a", "delete v:b"]);
});

test("watch reports each evicted key as expired", async () => {
  const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
  let missing: readonly string[] = [];

  const events = await watched(
    async ({ cache, until }) => {
      for (const key of keys) await cache.set(key, new Uint8Array(256 * 1024));
      const isHeld = await Promise.all(keys.map((key) => cache.has(key)));
      missing = keys.filter((_, index) => !isHeld[index]).map((key) => `expire ${key}`);
      await cache.set("end", 1);
      await until("set end");
    },
    { memory: "16mb" },
  );

  expect(missing).not.toEqual([]);
  expect(events).toEqual(expect.arrayContaining([...missing]));
  expect(events.filter((event) => !/^(set|expire) /.test(event))).toEqual([]);
});

test("notifications name the database and the client's whole key", async () => {
  const notifications = await notified("__key*__:*", async ({ redis, until }) => {
    await run(
      redis,
      "set a 0",
      "select 12",
      "set a 1",
      `set ${LONG} 1`,
      `del ${LONG}`,
      `set ${LONG} 1 px 50`,
    );
    await until("__keyevent@12__:expired LONG");
  });

  expect(notifications).toEqual(
    [
      [0, "a", "set"],
      [12, "a", "set"],
      [12, "LONG", "set"],
      [12, "LONG", "del"],
      [12, "LONG", "set"],
      [12, "LONG", "expire"],
      [12, "LONG", "expired"],
    ].flatMap(([db, key, event]) => [
      `__keyspace@${db}__:${key} ${event}`,
      `__keyevent@${db}__:${event} ${key}`,
    ]),
  );
});

test("notifications report FLUSHDB as a del of each key in that database", async () => {
  const notifications = await notified("__keyevent@*:del", async ({ redis, until }) => {
    await run(redis, "set a 0", "select 1", `set ${LONG} 1`, "flushdb");
    await until("__keyevent@1__:del LONG");
  });

  expect(notifications).toEqual(["__keyevent@1__:del LONG"]);
});

test.each([
  [3, ""],
  [3_000, "sadd,"],
])("notifications name what a command did to a collection of %i members", async (length, unsure) => {
  const members = Array.from({ length }, (_, index) => `member${index}`).join(" ");
  const steps = [
    [`sadd k ${members}`, "sadd"],
    ["srem k member0", "srem"],
    ["expire k 900", `${unsure}expire`],
    ["sadd k member0", "sadd"],
    ["persist k", unsure ? "sadd" : "persist"],
    ["multi,srem k member0,sadd k member_,expire k 900,exec", "sadd,expire"],
    ["multi,expire k 800,expire other 1,exec", `${unsure}expire`],
    ["set k v ex 700", "set,expire"],
    ["set k w keepttl", "set"],
    ["del k", "del"],
  ] as const;

  const notifications = await notified("__keyspace@0__:k", async ({ redis, until }) => {
    for (const [lines] of steps) await run(redis, ...lines.split(","));
    await until("__keyspace@0__:k del");
  });

  expect(notifications.map((each) => each.split(" ")[1]).join()).toBe(
    steps.map(([, events]) => events).join(),
  );
});

test("notifications of collections have the event and the class of their type", async () => {
  const notifications = await notified("__keyspace@0__:*", async ({ redis, until }) => {
    await run(redis, "config set notify-keyspace-events KEA", "hset h a 1 b 2", "hdel h a", "hdel h b");
    await run(redis, "sadd s a", "multi", `zadd ${LONG} 1 a`, "zadd z 1 a", "exec");
    await Promise.all([until("__keyspace@0__:LONG zadd"), until("__keyspace@0__:z zadd")]);
    await run(
      redis,
      "config set notify-keyspace-events Kh",
      "set k v",
      "sadd s b",
      "zadd z 2 b",
      "hset end a 1",
    );
    await until("__keyspace@0__:end hset");
  });

  expect(notifications.map((each) => each.replace("__keyspace@0__:", "")).sort()).toEqual([
    "LONG zadd",
    "end hset",
    "h del",
    "h hdel",
    "h hset",
    "s sadd",
    "z zadd",
  ]);
});

test("a user is notified only of keys that it may read, in every database", async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-events-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [usersFile, secret, userSecret] = [join(folder, "users.json"), "c".repeat(32), "u".repeat(32)];
  const users = [userEntry("app", [userSecret], { classes: ["read"], prefixes: ["query:"] })];
  writeFileSync(usersFile, JSON.stringify({ users }));

  const notifications = await notified(
    "__keyspace@* __keyevent@*",
    async ({ redis, until }) => {
      await run(redis, `auth ${secret}`, "set hidden 1", "set query:0 1", "select 1", "set hidden 1");
      await run(redis, `set hidden${LONG} 1`, `set ${LONG} 1`);
      await until("__keyevent@1__:set LONG");
    },
    { options: { secret, usersFile }, login: [`auth app ${userSecret}`] },
  );

  expect(notifications).toEqual([
    "__keyspace@0__:query:0 set",
    "__keyevent@0__:set query:0",
    "__keyspace@1__:LONG set",
    "__keyevent@1__:set LONG",
  ]);
});
