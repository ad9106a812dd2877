// Hashes, sets and sorted sets on three nodes: through the SDK, through the Redis port, and through both.

/// <reference path="../../../../src/dashboard/page/msgpackr.d.ts" />

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { checkCollections } from "../../../../src/cli/doctor/large-collection-check.ts";
import { lineOf, parseLine } from "../../../../src/cli/import-export/jsonl-format.ts";
import { NO_PAYLOAD, packRecords } from "../../../../src/core/collections/collection-format.ts";
import type { KeyReport } from "../../../../src/dashboard/node-and-cluster-reports.ts";
import { textOfValue } from "../../../../src/dashboard/page/value-preview.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { closeDialled, dial, PATIENT_NODE, startThree, stopNodes } from "../../../support/redis-nodes.ts";

let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree({ ...PATIENT_NODE, read: "quorum", valueBytesMax: 512 * 1024 });
  cache = await connect(nodes[0]!.url, { timeout: 30_000 });
});
afterEach(closeDialled);
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

describe("The SDK", () => {
  test("keeps the types of a hash's fields, and deletes the key with the last field", async () => {
    const user = cache.hash<{ name: string; visits: number; seen: Date }>("user");

    expect(await user.getAll()).toEqual({});
    expect(await user.set({ name: "Ada", seen: new Date(5) })).toBe(2);
    expect(await user.set("name", "Bob")).toBe(0);
    expect([await user.increment("visits"), await user.increment("visits", 0.5)]).toEqual([1, 1.5]);
    expect(await user.getAll()).toEqual({ name: "Bob", seen: new Date(5), visits: 1.5 });
    expect([await user.get("name"), await user.size()]).toEqual(["Bob", 3]);
    await expect(user.increment("name")).rejects.toMatchObject({ code: "ERR_NOT_A_NUMBER", applied: "no" });
    expect([await user.delete("name"), await user.delete(["name", "seen", "visits"])]).toEqual([1, 2]);
    expect([await user.get("name"), await cache.has("user")]).toEqual([undefined, false]);
  });

  test("stops encoding the fields of a hash once they are too large", async () => {
    const toJSON = vi.fn(() => "x".repeat(100_000));

    const stored = cache.hash("huge").set(Object.fromEntries(range(600).map((field) => [field, { toJSON }])));

    await expect(stored).rejects.toMatchObject({ code: "ERR_TOO_LARGE", applied: "no" });
    expect(toJSON.mock.calls.length).toBeLessThan(30);
  });

  test("adds, finds and removes the members of a set", async () => {
    const set = cache.setOf("online");

    expect([await set.add(["b", "a", "b"]), await set.add("a"), await set.add([])]).toEqual([2, 0, 0]);
    expect([await set.has("a"), await set.has("c"), await set.size()]).toEqual([true, false, 2]);
    expect(await set.members()).toEqual(["b", "a"]);
    expect(await set.delete(new Set(["a", "c"]))).toBe(1);
  });

  test("orders a sorted set by score and then by member", async () => {
    const set = cache.sortedSet("scores");
    const names = async (found: Promise<{ member: string }[]>) =>
      (await found).map(({ member }) => member).join("");

    await set.add([
      { member: "c", score: 1 },
      { member: "b", score: 1 },
    ]);
    await set.add("d", Number.POSITIVE_INFINITY);

    expect(await set.increment("a", 2)).toBe(2);
    expect(await set.range(0, 0)).toEqual([{ member: "b", score: 1 }]);
    expect([await names(set.range()), await names(set.range(-3, -2)), await names(set.range(3, 1))]).toEqual([
      "bcad",
      "ca",
      "",
    ]);
    expect(await names(set.range(0, 1, { reverse: true }))).toBe("da");
    expect(await names(set.rangeByScore(1, 2, { reverse: true, limit: 2 }))).toBe("ac");
    expect([await set.rank("c"), await set.rank("c", { reverse: true }), await set.rank("x")]).toEqual([
      1,
      2,
      undefined,
    ]);
    expect([await set.score("a"), await set.delete("a"), await set.score("a"), await set.size()]).toEqual([
      2,
      1,
      undefined,
      3,
    ]);
  });

  test("gives a new collection the TTL, tags and pinning of its options and its view", async () => {
    const set = cache.view("v:", { tags: ["group"] }).setOf("kept", { ttl: "1h", pinned: true });
    await set.add("a");
    const created = await cache.getEntry("v:kept");

    await cache.setOf("v:kept", "5h").add(["b", "c"], { write: "async" });
    await (await dial(nodes[1]!)).ask("spop v:kept");

    const { expiresAt } = created!;
    expect(expiresAt).toBeGreaterThan(0);
    expect(await cache.getEntry("v:kept")).toMatchObject({ expiresAt, tags: ["group"], pinned: true });
    await cache.invalidateTags("group");
    expect([await set.add("d"), await set.members()]).toEqual([1, ["d"]]);
  });

  test("rejects wrong types, invalid arguments and changes past the size limit, and writes nothing", async () => {
    await cache.set("text", "text");
    const hash = cache.hash("full");
    await hash.set("a", "x".repeat(400_000));

    const failures = await Promise.all(
      [
        () => cache.hash("text").get("a"),
        () => cache.setOf("full").add("a"),
        () => cache.setOf("numbers").add(5 as never),
        () => cache.sortedSet("nan").add("a", Number.NaN),
        () => hash.set("b", undefined),
        () => hash.set({ b: 1, c: "x".repeat(200_000) }),
        () => cache.setOf("many").add(range(131_073).map(String)),
      ].map((call) => call().catch(({ code }) => code)),
    );

    expect(failures).toEqual([
      ...["ERR_WRONG_TYPE", "ERR_WRONG_TYPE"],
      ...["ERR_INVALID_ARGUMENT", "ERR_INVALID_ARGUMENT", "ERR_INVALID_ARGUMENT"],
      ...["ERR_TOO_LARGE", "ERR_TOO_LARGE"],
    ]);
    const redis = await dial(nodes[2]!);
    for (const command of ["hset", "hsetnx"])
      expect(await redis.ask(`${command} full b ${"x".repeat(200_000)}`)).toMatch(
        /^-ERR The hash would have \d+ bytes/,
      );
    expect(await hash.size()).toBe(1);
  });

  test("shares collections with Redis clients", async () => {
    const redis = await dial(nodes[1]!);
    await cache.hash("shared").set({ name: "Ada", visits: 2 });

    expect(await redis.ask("hincrby shared visits 3")).toBe(":5\r\n");
    expect(await redis.ask("hmget shared name visits")).toBe("*2\r\n$3\r\nAda\r\n$1\r\n5\r\n");
    await redis.ask('hset shared raw "\\xff"');
    expect(await cache.hash("shared").getAll()).toEqual({ name: "Ada", visits: 5, raw: Buffer.of(255) });
    expect(await redis.ask("type shared")).toBe("+hash\r\n");
  });
});

describe("An export", () => {
  test.each([
    ["hset export:1 a 1 b text", '"hash":{"a":"1","b":"text"}'],
    ["sadd export:2 b a", '"set":["b","a"]'],
    ["zadd export:3 2 a 1.5 b", '"sortedSet":{"b":1.5,"a":2}'],
    ['sadd export:4 "\\xff"', '"packed"'],
    ["zadd export:5 inf a", '"packed"'],
    ["hset export:6 2 a 1 b", '"packed"'],
    ["rpush export:7 b a b", '"list":["b","a","b"]'],
  ])("carries %s unchanged", async (command, part) => {
    const key = command.split(" ")[1]!;
    await (await dial(nodes[0]!)).ask(command);
    const value = await cache.get(key);

    const line = lineOf({ key, value });
    await cache.set(`${key}:copy`, parseLine(line).value);

    expect(line).toContain(part);
    expect(await cache.get(`${key}:copy`)).toStrictEqual(value);
  });
});

describe("The dashboard", () => {
  async function previewOf(key: string): Promise<[format: unknown, text: string]> {
    // Retry, because a key lookup times out after two seconds on a busy machine.
    const report = await vi.waitFor(async () => {
      const response = await fetch(`http://${new URL(nodes[2]!.url).host}/page/key?key=${key}`);
      const answer = (await response.json()) as KeyReport;
      expect(answer.outcome).not.toBe("failed");
      return answer;
    });
    return [report.format, textOfValue(report)];
  }

  test("shows one member per line, with its value or score", async () => {
    const fields = { name: "Ada", visits: 3, seen: [new Date(0)], raw: Uint8Array.of(255, 0) };
    await cache.hash("shown:hash", { tags: ["t"] }).set(fields);
    await cache.setOf("shown:set").add(["two\nlines", "é"]);
    await (await dial(nodes[0]!)).ask("zadd shown:scores inf a 1.5 b");

    expect(await Promise.all(["shown:hash", "shown:set", "shown:scores"].map(previewOf))).toEqual([
      ["hash", '"name": "Ada"\n"visits": 3\n"seen": ["1970-01-01T00:00:00.000Z"]\n"raw": ff 00'],
      ["set", '"two\\nlines"\n"é"'],
      ["sortedSet", '"b": 1.5\n"a": Infinity'],
    ]);
  });

  test("shows the size of a large collection, and the bytes of a damaged one", async () => {
    await cache.hash("shown:large").set("a", "x".repeat(70_000));
    const cut = Buffer.from(packRecords("set", [[Buffer.from("ab"), NO_PAYLOAD]]).subarray(0, -2));

    expect(await previewOf("shown:large")).toEqual(["hash", expect.stringMatching(/^70\d+ bytes: too long/)]);
    expect(
      textOfValue({
        key: "k",
        slot: 0,
        replicas: [],
        outcome: "found",
        format: "set",
        value: cut.toString("base64"),
      }),
    ).toMatch(/^c9 .* 02 61$/);
  });
});

describe("A busy key", () => {
  test("serves edits, transactions, scripts and pops from all nodes, and applies each once", async () => {
    const ROUNDS = 12;
    const script = `"redis.call('zadd', KEYS[1], 0, ARGV[1]); return redis.call('zcard', KEYS[1])" 1`;
    const connections = await Promise.all(range(18).map((index) => dial(nodes[index % 3]!)));
    const popped: string[] = [];
    let isOver = false;
    // Constant concurrent edits would starve a compare-and-set, unless it reserves the key.
    const editors = range(4).map(async (editor) => {
      let count = 0;
      while (!isOver) count = await cache.sortedSet("busy").increment(`editor ${editor}`, 1);
      return count;
    });

    await Promise.all(
      connections.map(async (redis, index) => {
        for (const round of range(ROUNDS)) {
          const member = `m${index}-${round}`;
          if (round % 2 === 0) expect(await redis.ask(`eval ${script} busy ${member}`)).toMatch(/^:\d/);
          else {
            await redis.ask("multi");
            await redis.ask(`zadd busy 0 ${member}`);
            expect(await redis.ask("exec")).toBe("*1\r\n:1\r\n");
          }
          if (round === 0) expect(await redis.ask("pexpireat busy 9000000000000")).toBe(":1\r\n");
          popped.push((await redis.ask("zpopmin busy")).split("\r\n")[2]!);
        }
      }),
    );
    isOver = true;
    const counts = await Promise.all(editors);

    const added = range(connections.length).flatMap((index) =>
      range(ROUNDS).map((round) => `m${index}-${round}`),
    );
    expect(popped.sort()).toEqual(added.sort());
    expect((await cache.sortedSet("busy").range()).map(({ score }) => score)).toEqual(
      counts.sort((a, b) => a - b),
    );
  });

  test("is named by the doctor if it is large and rewritten whole", async () => {
    const sample = () => new Map(nodes.map((node) => [node.status().id, node.status()]));
    await cache.hash("large").set("a", "x".repeat(300_000));
    await cache.hash("large and patched").set("a", "x".repeat(300_000));
    const redis = await dial(nodes[0]!);
    for (const line of ["copy large large db 1", "select 1"]) await redis.ask(line);
    const before = sample();

    for (const _ of range(8)) await cache.hash("large and patched").increment("n");
    for (const _ of range(8))
      for (const line of [
        "select 0",
        "copy large large db 1 replace",
        "hincrbyfloat small n 1",
        "select 1",
        "copy large large db 0 replace",
      ])
        await redis.ask(line);

    await vi.waitFor(() =>
      expect(
        checkCollections(before, sample(), 1_000)
          .map(({ what }) => what)
          .sort(),
      ).toEqual([
        expect.stringContaining('the collection "(db 1) large" has'),
        expect.stringMatching(/^the collection "large" has 29\d.* and is rewritten \d+ times a second$/),
      ]),
    );
  });
});
