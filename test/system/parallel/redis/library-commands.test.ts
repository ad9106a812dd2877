// Bit commands, binary keys, listings in scripts and statistics: compared with a real server, and as a user
// with few permissions.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test } from "vitest";
import { findRedis } from "../../../../src/benchmarks/peers/find-redis-server.ts";
import { userEntry } from "../../../../src/server/security/users.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater, dial, start, stopNodes } from "../../../support/redis-nodes.ts";
import { withRealRedis } from "../../../support/redis-suite/real-redis.ts";
import { send } from "../../../support/redis-words.ts";

const REDIS = findRedis();

afterEach(closeDialled);
afterAll(stopNodes);

/** Expects the same replies from a node and a real server, in the part that `essence` returns. */
function compare(lines: readonly string[], essence = (reply: string): unknown => reply): Promise<void> {
  return withRealRedis(async (address) => {
    const [real, node] = [closedLater(await RawRedis.open(address)), await dial(await start())];
    for (const line of lines)
      expect(essence(await node.ask(line)), line).toEqual(essence(await real.ask(line)));
  }, REDIS?.server);
}

test.runIf(REDIS)("BITCOUNT and BITPOS answer as Redis does, for ranges in bytes and bits", () => {
  const ends = [-99, -9, -1, 0, 2, 13, 99];
  const ranges = ends.flatMap((from) => ends.flatMap((to) => [`${from} ${to}`, `${from} ${to} BIT`]));
  const onKey = (key: string): string[] => [
    ...["", ...ranges].map((range) => `bitcount ${key} ${range}`),
    ...["", ...ends, ...ranges].flatMap((range) => [0, 1].map((bit) => `bitpos ${key} ${bit} ${range}`)),
  ];
  return compare([
    String.raw`mset mixed "\x00\x1f\xff\xa0" ones "\xff\xff" empty ""`,
    ...["mixed", "ones", "empty", "absent"].flatMap(onKey),
    ...[
      "sadd set a",
      "bitcount set",
      "bitpos set 1",
      "bitpos ones 2",
      "bitcount ones a 1",
      "bitcount ones 0 1 x",
    ],
    `eval "return redis.call('bitcount', 'ones')" 0`,
  ]);
});

test.runIf(REDIS)("Commands and listings in scripts answer as Redis does, for empty and binary keys", () => {
  const keys = ["", "plain", "a\\xff\\x00", "\\x00bin:", "\\xfe".repeat(700)].map((key) => `"${key}"`);
  const onKey = (key: string): string[] => [
    ...[`incr ${key}`, `get ${key}`, "keys *", `keys ${key}`, "scan 0", "randomkey", 'keys "a\\xff*"'],
    `eval "return {redis.call('get', KEYS[1]), redis.call('scan', 0, 'type', 'string')}" 1 ${key}`,
    `eval "return {redis.call('keys', '*'), redis.call('del', ARGV[1]), redis.call('keys', '*')}" 0 ${key}`,
    ...[`zadd ${key} 1 a`, `zmpop 1 ${key} min`, "dbsize"],
  ];
  return compare([
    ...keys.flatMap(onKey),
    "select 1",
    ...keys.flatMap(onKey),
    `eval "return redis.pcall('scan', 'x')" 0`,
  ]);
});

test.runIf(REDIS)("INFO commandstats counts calls, refusals and failures as Redis does", () =>
  compare(
    [
      "get a",
      "config resetstat",
      "set a x",
      "incr a",
      "get",
      "multi",
      "get a",
      "exec",
      "info",
      "info commandstats",
    ],
    (reply) =>
      reply
        .replace(/usec\w*=[\d.]+/g, "")
        .match(/cmdstat_.*/g)
        ?.sort(),
  ),
);

test.runIf(REDIS)("SLOWLOG lists and shortens commands as Redis does", () =>
  compare(
    [
      ...[
        "config set slowlog-log-slower-than 0",
        "config set slowlog-max-len 3",
        "slowlog reset",
        "client setname me",
      ],
      ...[
        `set a ${"v".repeat(200)}`,
        `del ${"k ".repeat(40)}`,
        "slowlog get",
        "slowlog len",
        "slowlog get 1",
        "slowlog get -2",
      ],
      ...["config set slowlog-log-slower-than -1", "slowlog reset", "get a", "slowlog get -1"],
    ],
    (reply) => reply.replace(/(:\d+\r\n){3}|\$\d+\r\n127\.0\.0\.1:\d+/g, "_"),
  ),
);

test.runIf(REDIS)("INFO keyspace counts the keys with a TTL as Redis does", () =>
  compare(
    [
      ...[
        "mset a 1 b 2",
        "setex c 900 v",
        "expire a 900",
        "persist c",
        "rename a d",
        "sadd s m",
        "expire s 900",
      ],
      ...[
        "sadd s n",
        "del d",
        "select 1",
        "setex e 900 v",
        "flushdb",
        "set e v",
        "flushall",
        "setex e 900 v",
      ],
    ].flatMap((line) => [line, "info keyspace"]),
    (reply) => reply.match(/db\d+:keys=\d+,expires=\d+/g),
  ),
);

test("INFO keyspace gives the average of the TTLs", async () => {
  const redis = await dial(await start());
  for (const line of ["setex a 1000 v", "setex b 2999 v", "set c v"]) await redis.ask(line);
  expect(await redis.ask("info keyspace")).toMatch(/avg_ttl=19\d{5}\r/);
});

test("PUBLISH disconnects stalled subscribers when their backlogs together pass the node's limit", async () => {
  const node = await start();
  const publisher = await dial(node);
  for (let count = 0; count < 8; count++) {
    const subscriber = await dial(node);
    await subscriber.ask("subscribe news");
    subscriber.pause();
  }

  // 24 MB, which is within the limit of one connection.
  await send(publisher, ...Array(2_000).fill(["publish", "news", "x".repeat(12_000)]));

  expect(await publisher.ask("info stats")).toMatch(/client_output_buffer_limit_disconnections:[4-7]\r/);
});

test("OBJECT FREQ and IDLETIME answer with an error when the key exists", async () => {
  const redis = await dial(await start());
  await redis.ask("set a 1");
  for (const what of ["freq", "idletime"])
    expect(await redis.ask(`object ${what} a`)).toMatch(/^-ERR .*not tracked/);
});

test("A user sees no other keys, statistics or secrets through these commands", async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-users-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [usersFile, secret] = [join(folder, "users.json"), "the-secret-of-the-whole-cluster"];
  const entry = userEntry("reader", ["the-secret-of-the-reader"], { classes: ["read"], prefixes: ["my:"] });
  writeFileSync(usersFile, JSON.stringify({ users: [entry] }));
  const node = await start({ secret, usersFile });
  const [admin, user] = [await dial(node), await dial(node)];
  for (const line of [
    `auth ${secret}`,
    'mset "my:\\xff" 1 other 1 "" 1',
    "config set slowlog-log-slower-than 0",
  ])
    await admin.ask(line);
  await user.ask("auth reader the-secret-of-the-reader");

  for (const line of [
    "bitcount other",
    "bitpos other 1",
    'get ""',
    "slowlog get",
    "slowlog len",
    "slowlog reset",
    `eval "redis.call('del', 'my:a')" 0`,
  ])
    expect(await user.ask(line), line).toMatch(/^-NOPERM/);
  for (const call of ["('keys', '*')", "('scan', 0)[2]"])
    expect(await user.ask(`eval "return redis.call${call}" 0`)).toBe("*1\r\n$4\r\nmy:\xff\r\n");
  expect(await user.ask('bitcount "my:\\xff"')).toBe(":3\r\n");
  expect(await user.ask("info all")).not.toContain("cmdstat");
  expect(await admin.ask("slowlog get -1")).not.toContain("secret");
});
