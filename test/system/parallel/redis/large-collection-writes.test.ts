// Pops and conditional writes of large collections, which read and write only the members that they change.

import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { CoreKeyspace } from "../../../../src/redis/keyspace/keyspace.ts";
import { ReadReservations } from "../../../../src/redis/keyspace/read-reservations.ts";
import { ScriptRunner } from "../../../../src/redis/scripts/script-runner.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  dial,
  PATIENT_NODE,
  start,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { bulkStrings, send } from "../../../support/redis-words.ts";

const MEMBERS = Array.from({ length: 1_000 }, (_, index) => `member-${index}-${"x".repeat(50)}`);
const PAIRS = MEMBERS.flatMap((member, index) => [member, String(index)]);
const FILL = { hash: ["hset", ...PAIRS], list: ["rpush", ...MEMBERS], set: ["sadd", ...MEMBERS] };
const FILLS = { ...FILL, sorted: ["zadd", ...PAIRS.toReversed()] };

let nodes: readonly EmbeddedNode[];

beforeAll(async () => {
  // One of the nodes has no copy of a key.
  nodes = await startThree({ ...PATIENT_NODE, replicas: 2 });
});
afterEach(() => {
  closeDialled();
  vi.restoreAllMocks();
});
afterAll(stopNodes);

const run = (redis: RawRedis, key: string, command: readonly string[]) => send(redis, wordsOf(key, command));

function wordsOf(key: string, [name, ...rest]: readonly string[]): string[] {
  return name!.endsWith("mpop") ? [name!, "1", key, ...rest] : [name!, key, ...rest];
}

function commandsOf(kind: string, prng: Prng): string[][] {
  const [member, other] = [1, 2].map(() =>
    prng.chance(0.8) ? MEMBERS[400 + prng.below(6)]! : `new${prng.below(3)}`,
  );
  const [count, score] = [String(1 + prng.below(3)), String(395 + prng.below(15))];
  if (kind === "list")
    return [
      [prng.pick(["lpop", "rpop"])!],
      [prng.pick(["lpop", "rpop"])!, count],
      ["lmpop", prng.pick(["left", "right"])!, "count", count],
      ["lset", String(prng.below(11) - 5), member!],
      ["lset", prng.pick(["-64", "64"])!, member!],
    ];
  if (kind === "hash")
    return [
      ["hincrbyfloat", member!, "0.5"],
      ["hexpireat", prng.pick(["1", "4000000000"])!, "fields", "2", member!, other!],
      ["hexpireat", "4000000001", "gt", "fields", "1", member!],
      ["hpersist", "fields", "2", member!, other!],
      ["hsetex", prng.pick(["fnx", "fxx"])!, "fields", "2", member!, count, other!, score],
    ];
  return [
    ["zadd", prng.pick(["gt", "lt", "xx"])!, "ch", score, member!, count, other!],
    ["zadd", "gt", score, member!],
    ["zadd", "xx", "incr", count, member!],
    ["zpopmin"],
    ["zpopmax", count],
    ["zmpop", prng.pick(["min", "max"])!, "count", count],
  ];
}

test.each([
  ["hash", ["hgetall"]],
  ["list", ["lrange", "0", "-1"]],
  ["sorted", ["zrange", "0", "-1", "withscores"]],
] as const)(
  "commands on a large %s have the results of MULTI, and neither reads all members",
  async (kind, readAll) => {
    const connections = await Promise.all(nodes.map((node) => dial(node)));
    const [key, twin] = [`${kind}:1`, `${kind}:2`];
    const prng = new Prng(1);
    for (const each of [key, twin]) {
      await run(connections[0]!, each, FILLS[kind]);
      await run(connections[0]!, each, ["expireat", "4000000002"]);
    }
    const read = vi.spyOn(CoreKeyspace.prototype, "get");

    for (let count = 1; count <= 60; count++) {
      const redis = prng.pick(connections)!;
      const command = prng.pick(commandsOf(kind, prng))!;
      const reply = await run(redis, key, command);

      expect(await send(redis, ["multi"], wordsOf(twin, command), ["exec"])).toBe(
        `+OK\r\n+QUEUED\r\n*1\r\n${reply.replace(key, twin)}`,
      );
    }

    expect(read.mock.calls.map(([, want]) => want)).not.toContain("entry");
    expect(await run(connections[1]!, key, readAll)).toBe(await run(connections[1]!, twin, readAll));
    expect(await run(connections[1]!, key, ["expiretime"])).toBe(":4000000002\r\n");
  },
);

test.each([
  ["lpop", "list"],
  ["spop", "set"],
  ["zpopmax", "sorted"],
] as const)(
  "%s returns each member once when clients of three nodes empty a large key",
  async (name, kind) => {
    const connections = await Promise.all([...nodes, ...nodes].map((node) => dial(node)));
    await run(connections[0]!, name, FILLS[kind]);
    const drain = async (redis: RawRedis): Promise<string[]> => {
      const reply = await run(redis, name, [name, "17"]);
      expect(reply).not.toMatch(/^-/);
      const members = bulkStrings(reply).filter((text) => text.startsWith("member"));
      return members.length === 0 ? [] : [...members, ...(await drain(redis))];
    };

    const popped = await Promise.all(connections.map(drain));

    expect(popped.flat().sort()).toEqual(MEMBERS.toSorted());
    expect(await run(connections[0]!, name, ["exists"])).toBe(":0\r\n");
  },
);

test("LSET keeps a large list and its TTL when it replaces the innermost of all its elements", async () => {
  const redis = await dial(nodes[0]!);
  const elements = ["a", "b", "c"].map((letter) => letter.repeat(20_000));
  await run(redis, "replaced", ["rpush", ...elements]);
  await run(redis, "replaced", ["expireat", "4000000002"]);

  expect(await run(redis, "replaced", ["lset", "2", "new"])).toBe("+OK\r\n");

  expect(bulkStrings(await run(redis, "replaced", ["lrange", "0", "-1"]))).toEqual(elements.with(2, "new"));
  expect(await run(redis, "replaced", ["expiretime"])).toBe(":4000000002\r\n");
});

test("a MULTI of 200 commands on a large set reads their members at once, at any node", async () => {
  await run(await dial(nodes[0]!), "ahead", FILLS.set);
  const commands = MEMBERS.slice(0, 100).flatMap((member) => [
    ["sismember", "ahead", member],
    ["srem", "ahead", member],
  ]);
  const read = vi.spyOn(CoreKeyspace.prototype, "get");

  for (const node of nodes)
    expect(await send(await dial(node), ["multi"], ...commands, ["exec"])).not.toContain("-");

  expect(read.mock.calls.length).toBeLessThan(20);
});

test("a MULTI commits small changes of collections that together exceed its size limit", async () => {
  const redis = await dial(await start({ ...PATIENT_NODE, valueBytesMax: 128 * 1024 }));
  const keys = Array.from({ length: 40 }, (_, index) => `counted:${index}`);
  for (const key of keys) await run(redis, key, FILLS.hash);

  const reply = await send(redis, ["multi"], ...keys.map((key) => ["hincrby", key, "views", "1"]), ["exec"]);

  expect(reply).toContain(`*40\r\n${":1\r\n".repeat(40)}`);
});

test("a script with 300 commands on a large sorted set runs twice, and never reads all members", async () => {
  const redis = await dial(nodes[0]!);
  await run(redis, "scripted", FILLS.sorted);
  const script = `for index = 1, 300 do redis.call("zadd", KEYS[1], 5000 + index, index) end
return redis.call("zrange", KEYS[1], -1, -1)`;
  await send(redis, ["script", "load", script]);
  const ran = vi.spyOn(ScriptRunner.prototype, "run");

  expect(bulkStrings(await send(redis, ["eval", script, "1", "scripted"]))).toEqual(["300"]);

  expect(ran.mock.calls.map(([job]) => job.run?.entries.get("scripted")?.part !== undefined)).toEqual([
    true,
    true,
  ]);
});

test("a script whose large set changes between its reads takes no reservation that holds up its own commit", async () => {
  const [redis, rival] = [await dial(nodes[0]!), await dial(nodes[1]!)];
  await run(redis, "torn", FILLS.set);
  const { run: runScript } = ScriptRunner.prototype;
  let changes = 0;
  vi.spyOn(ScriptRunner.prototype, "run").mockImplementation(async function (this: ScriptRunner, job) {
    if (job.run !== undefined && changes++ < 2) await send(rival, ["sadd", "torn", `new-${changes}`]);
    return runScript.call(this, job);
  });
  const reserveForRead = vi.spyOn(ReadReservations.prototype, "add");

  const reply = await send(redis, [
    "eval",
    "return redis.call('srem', KEYS[1], ARGV[1])",
    "1",
    "torn",
    MEMBERS[0]!,
  ]);

  expect([reply, changes > 3, reserveForRead.mock.calls]).toEqual([":1\r\n", true, []]);
});

test("a MULTI of many keys commits more than twice the largest value", async () => {
  const redis = await dial(await start({ ...PATIENT_NODE, valueBytesMax: 128 * 1024 }));
  const commands = Array.from({ length: 300 }, (_, index) => ["set", `many:${index}`, "x".repeat(1_000)]);

  expect(await send(redis, ["multi"], ...commands, ["exec"])).toContain(`*300\r\n${"+OK\r\n".repeat(300)}`);
});

test("RPOP deletes a large list when it takes all its elements", async () => {
  const redis = await dial(nodes[0]!);
  await run(redis, "whole", FILLS.list);

  expect(bulkStrings(await run(redis, "whole", ["rpop", "1020"]))).toEqual(MEMBERS.toReversed());
  expect(await run(redis, "whole", ["exists"])).toBe(":0\r\n");
});

test("RPOPs of many clients share their writes when they wait for one large list", async () => {
  const connections = await Promise.all(Array.from({ length: 40 }, () => dial(nodes[0]!)));
  await run(connections[0]!, "busy", FILLS.list);
  const written = vi.spyOn(CoreKeyspace.prototype, "write");

  const popped = await Promise.all(connections.map((redis) => run(redis, "busy", ["rpop"])));

  expect(popped.flatMap(bulkStrings).sort()).toEqual(MEMBERS.slice(-40).sort());
  expect(written.mock.calls.length).toBeLessThan(connections.length / 2);
});
