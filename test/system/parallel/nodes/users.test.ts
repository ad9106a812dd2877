// Tests user permissions on real nodes, through the SDK, the Redis server and HTTP. Also tests changes to the
// users file.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { COMMAND_CLASSES, type CommandClass } from "../../../../src/base/connection/acl-grants.ts";
import { NO_PAYLOAD, packRecords } from "../../../../src/core/collections/collection-format.ts";
import type { WriteRequest } from "../../../../src/core/messages/requests.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { type Cache, CacheError, connect, type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { sendCommand } from "../../../../src/local/admin-command.ts";
import { httpGet } from "../../../../src/local/node-http.ts";
import { denialReason } from "../../../../src/server/security/authorization.ts";
import { userEntry } from "../../../../src/server/security/users.ts";
import { expectListed, listed } from "../../../support/listed.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { PATIENT_NODE } from "../../../support/redis-nodes.ts";

const SECRET = "the secret of the whole cluster";
const TIMEOUT_MS = 20_000;
const PREFIXES = ["a:", "b:", ""] as const;
/** One user for each pair of command class and key prefix, plus some users with several classes. */
const USERS = [
  ...COMMAND_CLASSES.flatMap((name) =>
    PREFIXES.map((prefix) => ({ name: nameOf(name, prefix), classes: [name], prefixes: [prefix] })),
  ),
  { name: "app", classes: ["read", "write", "delete"], prefixes: ["a:", "b:"] },
  { name: "tenant", classes: ["read", "write", "delete"], prefixes: ["%ns/acme:"] },
  { name: "nested", classes: ["read"], prefixes: ["%ns/corp:", "%ns/corp/"] },
] as const;

function nameOf(commandClass: CommandClass, prefix: string): string {
  return `${commandClass}-${prefix.replace(":", "") || "all"}`;
}

function secretOf(name: string): string {
  return `the secret of user ${name}`;
}

type UserSpec = { name: string; classes: readonly CommandClass[]; prefixes: readonly string[] };

const folder = mkdtempSync(join(tmpdir(), "ringhold-users-"));
const usersFile = join(folder, "users.json");

function writeUsers(users: readonly UserSpec[], secretsOf = (name: string) => [secretOf(name)]): void {
  const entries = users.map(({ name, ...grants }) => userEntry(name, secretsOf(name), grants));
  writeFileSync(usersFile, JSON.stringify({ users: entries }));
}

let nodes: EmbeddedNode[] = [];
let admin: Cache;
const open: { close(): unknown }[] = [];

beforeAll(async () => {
  writeUsers(USERS);
  const options = {
    ...PATIENT_NODE,
    listen: "127.0.0.1:0",
    redis: "127.0.0.1:0",
    memory: "16mb",
    secret: SECRET,
    usersFile,
  } as const;
  const first = await startNode({ ...options, name: "n1" });
  const second = await startNode({ ...options, name: "n2", join: first.url });
  nodes = [first, second];
  admin = await connect(first.url, { secret: SECRET, timeout: TIMEOUT_MS });
});

afterEach(() => {
  for (const item of open.splice(0)) void item.close();
});

afterAll(async () => {
  await admin.close();
  await Promise.all(nodes.map((node) => node.stop()));
  rmSync(folder, { recursive: true });
});

async function connectAs(name: string): Promise<Cache> {
  const cache = await connect(nodes[0]!.url, { user: name, secret: secretOf(name), timeout: TIMEOUT_MS });
  open.push(cache);
  return cache;
}

async function redisAs(name: string): Promise<RawRedis> {
  const redis = await RawRedis.open(nodes[1]!.redisAddress!);
  open.push(redis);
  expect(await redis.ask(`auth ${name} "${secretOf(name)}"`)).toBe("+OK\r\n");
  return redis;
}

/** Resolves to "done" if the call succeeds, and to "forbidden" if the user lacks permission. */
async function outcomeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "done";
  } catch (error) {
    if (error instanceof CacheError && error.code === "ERR_FORBIDDEN") return "forbidden";
    throw error;
  }
}

const KEYS = ["a:1", "b:1", "c:1"];

/** Restores the value of each key and of its companion key. This is not needed after a rejected call. */
async function reset(keys: readonly string[], value: unknown): Promise<void> {
  await admin.setMany(keys.flatMap((key) => [key, `${key}2`]).map((each) => [each, value] as const));
}

/** SDK calls by name, each with the command class that it needs. Multi-key calls use two keys. */
const SDK_FORMS: Readonly<
  Record<string, readonly [CommandClass, (cache: Cache, keys: string[]) => Promise<unknown>]>
> = {
  get: ["read", (cache, [key]) => cache.get(key!)],
  getEntry: ["read", (cache, [key]) => cache.getEntry(key!, { read: "quorum" })],
  has: ["read", (cache, [key]) => cache.has(key!)],
  getMany: ["read", (cache, keys) => cache.getMany(keys)],
  set: ["write", (cache, [key]) => cache.set(key!, 1, { ttl: "1h" })],
  touch: ["write", (cache, [key]) => cache.touch(key!, "1h")],
  increment: ["write", (cache, [key]) => cache.increment(key!)],
  setMany: ["write", (cache, keys) => cache.setMany(keys.map((key) => [key, 1] as const))],
  delete: ["delete", (cache, [key]) => cache.delete(key!)],
  deleteMany: ["delete", (cache, keys) => cache.deleteMany(keys)],
};

const REDIS_FORMS: Readonly<Record<string, readonly [readonly CommandClass[], string]>> = {
  get: [["read"], "get K"],
  mget: [["read"], "mget K K2"],
  exists: [["read"], "exists K K2"],
  ttl: [["read"], "ttl K"],
  type: [["read"], "type K"],
  strlen: [["read"], "strlen K"],
  watch: [["read"], "watch K K2"],
  object: [["read"], "object encoding K"],
  lcs: [["read"], "lcs K K2"],
  set: [["write"], "set K 1"],
  mset: [["write"], "mset K 1 K2 1"],
  msetnx: [["write"], "msetnx K 1 K2 1"],
  incr: [["write"], "incr K"],
  append: [["write"], "append K 1"],
  expire: [["write"], "expire K 100"],
  publish: [["write"], "publish K hello"],
  del: [["delete"], "del K K2"],
  unlink: [["delete"], "unlink K"],
};

describe("Users of the SDK", () => {
  test("may do exactly what their class and prefix say", async () => {
    const wrong: string[] = [];
    await reset(KEYS, 1);
    for (const { name, classes, prefixes } of USERS) {
      const cache = await connectAs(name);
      for (const [form, [needed, run]] of Object.entries(SDK_FORMS)) {
        for (const key of KEYS) {
          const keys = [key, `${key}2`];
          const isGranted =
            (classes as readonly string[]).includes(needed) &&
            prefixes.some((prefix) => key.startsWith(prefix));
          const outcome = await outcomeOf(run(cache, keys));
          if (outcome !== (isGranted ? "done" : "forbidden"))
            wrong.push(`${name} ${form} ${key}: ${outcome}`);
          if (outcome === "done") await reset([key], 1);
        }
      }
    }

    expect(wrong).toEqual([]);
  });

  test("change nothing with a call on many keys of which one is denied", async () => {
    await admin.setMany([
      ["a:x", "old"],
      ["c:x", "old"],
    ]);
    const cache = await connectAs("app");

    const set = cache.setMany([
      ["a:x", "new"],
      ["a:y", "new"],
      ["c:x", "new"],
    ]);
    await expect(set).rejects.toMatchObject({ code: "ERR_FORBIDDEN", applied: "no" });
    await expect(cache.deleteMany(["a:x", "c:x"])).rejects.toMatchObject({
      code: "ERR_FORBIDDEN",
      applied: "no",
    });
    await expect(cache.getMany(["a:x", "c:x"])).rejects.toMatchObject({ code: "ERR_FORBIDDEN" });

    expect(await admin.getMany(["a:x", "a:y", "c:x"])).toEqual(["old", undefined, "old"]);
  });

  test("are shown only the keys that they may know of, and count and clear nothing but all keys", async () => {
    await admin.clear();
    const keys = ["a:1", "a:2", "b:1", "c:1", "a", "ab"];
    await admin.setMany(keys.map((key) => [key, 1] as const));
    const [app, reader, everything, writer] = await Promise.all(
      ["app", "read-a", "read-all", "write-all"].map(connectAs),
    );

    await expectListed(() => app!.keys(), ["a:1", "a:2", "b:1"]);
    await expectListed(() => app!.keys({ prefix: "a" }), ["a:1", "a:2"]);
    await expectListed(() => app!.keys({ prefix: "a:2" }), ["a:2"]);
    await expectListed(() => app!.keys({ prefix: "c" }), []);
    await expectListed(() => reader!.keys(), ["a:1", "a:2"]);
    await expectListed(() => everything!.keys(), keys);
    expect(await outcomeOf(listed(writer!.keys()))).toBe("forbidden");
    expect([await outcomeOf(app!.size()), await outcomeOf(app!.clear())]).toEqual(["forbidden", "forbidden"]);
    expect([await everything!.size(), await outcomeOf(everything!.clear())]).toEqual([6, "forbidden"]);
    expect(await admin.size()).toBe(6);
    expect(await outcomeOf((await connectAs("delete-all")).clear())).toBe("done");
    expect(await admin.size()).toBe(0);
  });

  test("reach the namespaces within their own at both ports, and none beside it", async () => {
    const [cache, redis] = [await connectAs("tenant"), await redisAs("tenant")];
    const nested = cache.namespace("acme").namespace("eu");

    await nested.set("k", "v");

    await expectListed(() => cache.keys(), ["%ns/acme/eu:k"]);
    expect(await redis.ask("GET %ns/acme/eu:k")).toBe("$1\r\nv\r\n");
    for (const other of [
      cache.namespace("acme2"),
      cache.namespace("acme/eu"),
      cache.namespace("eu").namespace("acme"),
    ])
      expect(await outcomeOf(other.get("k"))).toBe("forbidden");
    await nested.clear();
    expect(await nested.has("k")).toBe(false);
  });

  test("list a nested key once if they have grants for both its namespace and the parent", async () => {
    const [cache, parent] = [await connectAs("nested"), admin.namespace("corp")];

    await Promise.all([parent.set("k", 1), parent.namespace("eu").set("k", 2)]);

    await expectListed(() => cache.keys(), ["%ns/corp/eu:k", "%ns/corp:k"]);
    await parent.clear();
  });

  test("are refused with a wrong secret, a wrong name, or the cluster's secret, all in the same words", async () => {
    const attempts = [
      { user: "app", secret: "the secret of nobody" },
      { user: "nobody", secret: secretOf("app") },
      { user: "app", secret: SECRET },
      { user: "read-a", secret: secretOf("app") },
    ];

    const messages = await Promise.all(
      attempts.map((login) =>
        connect(nodes[0]!.url, login).then(
          () => "connected",
          (error: CacheError) => `${error.code} ${error.message}`,
        ),
      ),
    );

    expect(new Set(messages).size).toBe(1);
    expect(messages[0]).toMatch(/^ERR_UNAUTHORIZED .*Wrong user name or secret/);
  });

  test("may tell nodes to leave only if they are of the class cluster", async () => {
    const command = { command: "evict", member: "no-such-node" } as const;
    const { address } = nodes[0]!.status();
    const as = (user: string) => sendCommand(address, { ...command, user, secret: secretOf(user) });

    await expect(as("app")).rejects.toThrow("User app may not change the cluster");
    await expect(as("admin-all")).rejects.toThrow("may not change the cluster");
    await as("cluster-all");
  });

  test("may order a recovery only if they are of the class cluster, and a healthy node refuses it", async () => {
    const { address } = nodes[0]!.status();
    const as = (user: string) => sendCommand(address, { command: "recover", user, secret: secretOf(user) });

    await expect(as("admin-all")).rejects.toMatchObject({ code: "ERR_FORBIDDEN" });
    await expect(as("cluster-all")).rejects.toMatchObject({ code: "ERR_CONFLICT" });
  });

  test("have only the rights of the user that they authenticated as", async () => {
    // Each connection has one identity: the permissions of user B do not extend to user A's connection.
    const [a, b] = [await connectAs("read-a"), await connectAs("write-all")];

    expect(await outcomeOf(b.set("b:s11", 1))).toBe("done");
    expect(await outcomeOf(a.get("b:s11"))).toBe("forbidden");
    expect(await outcomeOf(a.set("a:s11", 1))).toBe("forbidden");
    expect(await outcomeOf(b.get("b:s11"))).toBe("forbidden");
  });
});

describe("Users of the Redis server", () => {
  test("may do exactly what their class and prefix say", async () => {
    const wrong: string[] = [];
    await reset(KEYS, "1");
    for (const { name, classes, prefixes } of USERS) {
      const redis = await redisAs(name);
      for (const [form, [needed, line]] of Object.entries(REDIS_FORMS)) {
        for (const key of KEYS) {
          const isGranted =
            needed.every((each) => (classes as readonly string[]).includes(each)) &&
            prefixes.some((prefix) => key.startsWith(prefix));
          const reply = await redis.ask(line.replaceAll("K2", `${key}2`).replaceAll("K", key));
          if (reply.startsWith("-NOPERM") === isGranted || /^-(?!NOPERM)/.test(reply))
            wrong.push(`${name} ${form} ${key}: ${reply}`);
          if (!reply.startsWith("-NOPERM")) await reset([key], "1");
        }
      }
    }

    expect(wrong).toEqual([]);
  });

  test("change nothing with a request of which one key is denied, and nothing with a transaction of which one command is", async () => {
    await admin.setMany([
      ["a:x", "old"],
      ["c:x", "old"],
    ]);
    const redis = await redisAs("app");

    for (const line of [
      "mset a:x new c:x new",
      "del a:x c:x",
      "rename a:x c:x",
      "copy a:x c:x",
      "set c:x new get",
    ])
      expect(await redis.ask(line)).toMatch(/^-NOPERM/);
    for (const line of ["multi", "set a:x new"]) await redis.ask(line);
    expect(await redis.ask("set c:x new")).toMatch(/^-NOPERM/);
    expect(await redis.ask("exec")).toMatch(/^-EXECABORT/);

    expect(await admin.getMany(["a:x", "c:x"])).toEqual(["old", "old"]);
  });

  test("are shown only the keys that they may know of", async () => {
    await admin.clear();
    await admin.setMany(["a:1", "a:2", "b:1", "c:1", "ab"].map((key) => [key, 1] as const));
    const [app, everything, writer] = await Promise.all(["app", "read-all", "write-all"].map(redisAs));
    const keysOf = (reply: string) =>
      [...reply.matchAll(/^(?:[abc]:\d|ab)\r$/gm)].map(([key]) => key.trim()).sort();
    const scanned = async (redis: RawRedis) => {
      let [text, cursor] = ["", "0"];
      do {
        const reply = await redis.ask(`scan ${cursor} count 1000`);
        cursor = /^\*2\r\n\$\d+\r\n(\d+)/.exec(reply)?.[1] ?? "0";
        text += reply;
      } while (cursor !== "0");
      return keysOf(text);
    };

    expect(keysOf(await app!.ask("keys *"))).toEqual(["a:1", "a:2", "b:1"]);
    expect(await scanned(app!)).toEqual(["a:1", "a:2", "b:1"]);
    expect(await scanned(everything!)).toHaveLength(5);
    for (const line of ["randomkey", "dbsize", "flushall", "flushdb"])
      expect(await app!.ask(line)).toMatch(/^-NOPERM/);
    expect(await everything!.ask("dbsize")).toBe(":5\r\n");
    for (const line of ["keys *", "scan 0", "dbsize", "flushall"])
      expect(await writer!.ask(line)).toMatch(/^-NOPERM/);
    expect(await admin.size()).toBe(5);
  });

  test("learn nothing of the node and of others unless they are of the class admin", async () => {
    const [app, chief] = [await redisAs("app"), await redisAs("admin-a")];

    for (const line of [
      "client list",
      "client kill type normal",
      "config get *",
      "config resetstat",
      "pubsub channels",
    ]) {
      expect(await app.ask(line)).toMatch(/^-NOPERM/);
    }
    expect(await app.ask("info")).not.toMatch(/ringhold_|connected_clients|used_memory/);
    expect(await app.ask("info")).toMatch(/redis_version/);
    expect(await chief.ask("info")).toMatch(/ringhold_verdict/);
    expect(await chief.ask("client list")).toMatch(/user=app/);
    expect(await app.ask("client id")).toMatch(/^:\d/);
    expect(await app.ask("subscribe c:news")).toMatch(/^-NOPERM/);
    expect(await app.ask("psubscribe *")).toMatch(/^-NOPERM/);
    expect(await app.ask("client tracking on bcast")).toMatch(/^-NOPERM/);
    expect(await app.ask("client tracking on bcast prefix a: prefix c:")).toMatch(/^-NOPERM/);
    expect(await app.ask("hello 3")).toMatch(/^%/);
    expect(await app.ask("client tracking on bcast prefix a:")).toBe("+OK\r\n");
    expect(await app.ask("psubscribe a:*")).not.toMatch(/^-/);
  });

  test("are refused with a wrong secret or name in the same words, and keep their identity when another login fails", async () => {
    const replies: string[] = [];
    for (const login of [
      "app wrong-secret-wrong",
      "nobody wrong-secret",
      `app "${SECRET}"`,
      `default "${secretOf("app")}"`,
    ]) {
      const redis = await RawRedis.open(nodes[0]!.redisAddress!);
      open.push(redis);
      replies.push(await redis.ask(`auth ${login}`), await redis.reply());
    }
    const app = await redisAs("app");

    expect(new Set(replies)).toEqual(
      new Set(["-WRONGPASS invalid username-password pair or user is disabled.\r\n", ""]),
    );
    expect(await app.ask(`hello 3 auth admin-all "${secretOf("app")}"`)).toMatch(/^-WRONGPASS/);
    expect(await app.reply()).toBe("");
  });
});

describe("Users of collections", () => {
  const hasGrant = ({ classes, prefixes }: UserSpec, needed: readonly CommandClass[], key: string): boolean =>
    needed.every((each) => classes.includes(each)) && prefixes.some((prefix) => key.startsWith(prefix));
  const users = USERS.filter(({ name }) => ["read-a", "write-a", "delete-a", "app"].includes(name));

  test("need read to read and write to change, in the SDK", async () => {
    const forms: readonly (readonly [CommandClass, (cache: Cache, key: string) => Promise<unknown>])[] = [
      ["read", (cache, key) => cache.hash(`${key}h`).getAll()],
      ["read", (cache, key) => cache.sortedSet(`${key}z`).range()],
      ["write", (cache, key) => cache.hash(`${key}h`).set("a", 1)],
      ["write", (cache, key) => cache.sortedSet(`${key}z`).increment("a")],
      ["write", (cache, key) => cache.setOf(`${key}s`).delete("a")],
    ];

    for (const user of users) {
      const cache = await connectAs(user.name);
      for (const [needed, run] of forms)
        for (const key of ["a:", "c:"])
          expect(await outcomeOf(run(cache, key)), `${user.name} ${key} ${run}`).toBe(
            hasGrant(user, [needed], key) ? "done" : "forbidden",
          );
    }
  });

  test("are checked by the node, whatever their client checks", () => {
    const members = packRecords("set", [[Buffer.from("a"), NO_PAYLOAD]]);
    const changes: readonly Change[] = [
      { type: "edit", operation: "put", members, by: 0, ttlMs: 0, metadata: undefined },
      { type: "edit", operation: "remove", members, by: 0, ttlMs: 0, metadata: undefined },
      { type: "reserve", holdMs: 200 },
    ];

    for (const user of users)
      for (const change of changes)
        for (const key of ["a:1", "c:1"]) {
          const request = { kind: "write", key, change } as WriteRequest;
          const reason = denialReason(request, { user: user.name, grants: user, provedBy: [] });
          expect(reason === undefined, `${user.name} ${key} ${change.type}`).toBe(
            hasGrant(user, ["write"], key),
          );
        }
  });

  test("also need read for a Redis command that returns or copies members", async () => {
    const forms: readonly (readonly [readonly CommandClass[], readonly string[]])[] = [
      [["read"], ["hgetall Kh", "sunion Ks Kt", "sintercard 1 Ks", "zrange Kz 0 -1", "zunion 2 Kz Ks"]],
      [["read"], ["lrange Kl 0 -1", "lindex Kl 0", "lpos Kl a", "llen Kl", "httl Kh fields 1 a"]],
      [["write"], ["lpush Kl a", "ltrim Kl 0 9", "hexpire Kh 60 fields 1 a", "hpersist Kh fields 1 a"]],
      [
        ["read", "write"],
        ["lpop Kl", "rpop Kl", "lmpop 1 Kl left", "lmove Kl Km left left", "rpoplpush Kl Km"],
      ],
      [["write"], ["hset Kh a 1", "hdel Kh a", "sadd Ks a", "zadd Kz 1 a", "zremrangebyrank Kz 0 0"]],
      [
        ["read", "write"],
        ["spop Ks", "smove Ks Kt a", "zpopmin Kz", "zpopmax Kz", "zmpop 1 Kz min"],
      ],
      [
        ["read", "write"],
        ["sunionstore Kt Ks", "sinterstore Kt Ks", "sdiffstore Kt Ks", "zrangestore Ky Kz 0 1"],
      ],
      [
        ["read", "write"],
        ["zunionstore Ky 1 Kz", "zinterstore Ky 1 Kz", "zdiffstore Ky 1 Kz"],
      ],
    ];

    for (const user of users) {
      const redis = await redisAs(user.name);
      for (const [needed, lines] of forms)
        for (const line of lines)
          for (const key of ["a:", "c:"])
            expect(await redis.ask(line.replaceAll("K", key)), `${user.name} ${key} ${line}`).toMatch(
              hasGrant(user, needed, key) ? /^[^-]/ : /^-NOPERM/,
            );
    }
  });

  test("need permission for the target and for every source, in any database and in scripts", async () => {
    const redis = await redisAs("app");
    await redis.ask("select 1");
    await redis.ask("zadd a:z 1 member");

    for (const line of [
      "zunionstore c:y 2 a:z b:z",
      "zunionstore a:y 2 c:z a:z",
      "zinterstore a:y 2 a:z c:z",
      "zmpop 2 a:z c:z min",
      "sdiffstore a:t a:s c:s",
      "smove a:s c:s member",
      "zrangestore a:y c:z 0 -1",
      `eval "return redis.call('zunionstore', 'a:y', 1, 'c:z')" 0`,
    ])
      expect(await redis.ask(line), line).toMatch(/^-NOPERM/);
    expect(await redis.ask("zunionstore a:y 2 a:z b:z weights 1 2")).toBe(":1\r\n");
  });
});

describe("Users of the pages", () => {
  test.each(["a password", "a proof"])(
    "GET /status with %s returns 200 only to a user of the class admin",
    async (login) => {
      const { address } = nodes[0]!.status();
      const status = async (user: string | undefined, secret: string) => {
        const headers = { authorization: `Basic ${btoa(`${user ?? "default"}:${secret}`)}` };
        if (login === "a password") return (await fetch(`http://${address}/status`, { headers })).status;
        return (await httpGet(address, "/status", { user, secret, timeoutMs: TIMEOUT_MS })).status;
      };

      expect(await status("admin-a", secretOf("admin-a"))).toBe(200);
      expect(await status("app", secretOf("app"))).toBe(403);
      expect(await status("app", SECRET)).toBe(401);
      expect(await status("nobody", secretOf("admin-a"))).toBe(401);
      expect(await status(undefined, SECRET)).toBe(200);
    },
  );
});

describe("A users file that changes", () => {
  test("holds for those who are connected as well, and a bad one changes nothing", async () => {
    const watched = [...USERS, { name: "guest", classes: ["read"], prefixes: ["a:"] }] as const;
    writeUsers(watched);
    const guest = await vi.waitFor(() => connectAs("guest"), { interval: 200 });
    const redis = await vi.waitFor(() => redisAs("guest"), { interval: 200 });
    const bystander = await redisAs("app");
    expect(await outcomeOf(guest.get("a:1"))).toBe("done");

    writeFileSync(usersFile, "{ not JSON");
    expect(await outcomeOf(guest.get("a:1"))).toBe("done");
    writeUsers([...USERS, { name: "guest", classes: ["read"], prefixes: ["b:"] }]);
    await vi.waitFor(async () => expect(await outcomeOf(guest.get("a:1"))).toBe("forbidden"));
    // Retry, because another node may reload the users file a little later.
    await vi.waitFor(async () => expect(await outcomeOf(guest.get("b:1"))).toBe("done"));
    expect(await redis.reply()).toBe("");
    expect(await bystander.ask("exists a:1")).toMatch(/^:/);

    writeUsers(USERS);
    await vi.waitFor(() =>
      expect(guest.get("b:1", { timeout: 300 })).rejects.toMatchObject({ code: "ERR_UNREACHABLE" }),
    );
  });

  test("takes a new secret beside the old one, and then only the new one, without a failed call", async () => {
    const next = "the next secret of user app";
    const secret = () => [next, secretOf("app")];
    const app = await connect(nodes[0]!.url, { user: "app", secret, timeout: TIMEOUT_MS });
    open.push(app);
    let [calls, isOver] = [0, false];
    const failures: unknown[] = [];
    const load = (async () => {
      while (!isOver) {
        await app.set(`a:${calls++ % 100}`, calls).catch((error: unknown) => failures.push(error));
      }
    })();
    const secretsOf =
      (...secrets: string[]) =>
      (name: string) =>
        name === "app" ? secrets : [secretOf(name)];
    const canConnect = (secret: string) =>
      connect(nodes[0]!.url, { user: "app", secret }).then(
        (cache) => cache.close().then(() => true),
        () => false,
      );

    writeUsers(USERS, secretsOf(next, secretOf("app")));
    await vi.waitFor(async () => expect(await canConnect(next)).toBe(true));
    expect(await canConnect(secretOf("app"))).toBe(true);
    writeUsers(USERS, secretsOf(next));
    await vi.waitFor(async () => expect(await canConnect(secretOf("app"))).toBe(false));
    await vi.waitFor(() => expect(calls).toBeGreaterThan(100));
    isOver = true;
    await load;
    writeUsers(USERS);

    expect(failures).toEqual([]);
  });
});

describe("A key's name", () => {
  const AUDITORS = [
    { name: "auditor-a", classes: ["read", "admin"], prefixes: ["a:"] },
    { name: "auditor-all", classes: ["read", "admin"], prefixes: [""] },
  ] as const;

  beforeAll(async () => {
    writeUsers([...USERS, ...AUDITORS]);
    await vi.waitFor(() => redisAs("auditor-a"), { timeout: TIMEOUT_MS, interval: 2_000 });
  });

  test("is in SLOWLOG GET only for users who may read the key", async () => {
    const [app, auditor, operator] = [
      await redisAs("app"),
      await redisAs("auditor-a"),
      await redisAs("admin-all"),
    ];
    await operator.ask("config set slowlog-log-slower-than 0");

    for (const line of [
      "set a:1 visible",
      "set b:1 hidden",
      "mset a:1 1 b:1 hidden",
      "publish b:1 hidden",
      "eval return 1 a:1 hidden",
    ])
      await app.ask(line);

    const log = await auditor.ask("slowlog get -1");
    expect(log).toContain("visible");
    expect(log).not.toContain("hidden");
    expect(await operator.ask("slowlog get -1")).toBe("*0\r\n");
  });

  test("is in PUBSUB's answers only for users who may read the key or channel", async () => {
    const listener = await redisAs("app");
    const [auditor, operator] = [await redisAs("auditor-a"), await redisAs("admin-all")];
    for (const channel of ["a:news", "b:hidden", "__keyspace@0__:a:key", "__keyspace@0__:b:hidden"])
      await listener.ask(`subscribe ${channel}`);
    for (const channel of ["a:shard", "b:hidden"]) await listener.ask(`ssubscribe ${channel}`);

    expect(await auditor.ask("pubsub channels")).toMatch(/^\*2\r\n.*a:news.*a:key/s);
    expect(await auditor.ask("pubsub shardchannels")).toMatch(/^\*1\r\n.*a:shard/s);
    expect(await auditor.ask("pubsub numsub a:news")).toContain(":1");
    for (const command of ["channels", "shardchannels"])
      expect(await operator.ask(`pubsub ${command}`)).toBe("*0\r\n");
    for (const command of ["numsub", "shardnumsub"])
      expect(await auditor.ask(`pubsub ${command} a:news b:hidden`)).toMatch(/^-NOPERM/);
  });

  test.each(["/metrics", "/metrics?keys=true", "/status", "/page/cluster"])(
    "is on %s only for users who may read the key, in whichever database",
    async (path) => {
      const app = await redisAs("app");
      await app.ask("select 3");
      const member = "x".repeat(200_000);
      const pageOf = async (user: string): Promise<string> => {
        const login = { user, secret: secretOf(user), timeoutMs: TIMEOUT_MS };
        return (await httpGet(new URL(nodes[1]!.url).host, path, login)).body;
      };
      const [a, b] = [/(db 3\) |db:03:)a:/, /(db 3\) |db:03:)b:/];

      const pages = await vi.waitFor(
        async () => {
          for (const key of ["a:large", "b:large"]) {
            await app.ask(`del ${key}`);
            app.write(`*3\r\n$4\r\nsadd\r\n$7\r\n${key}\r\n$${member.length}\r\n${member}\r\n`);
            await app.reply();
            await app.ask(`exists ${`${key} `.repeat(500)}`);
          }
          const [limited, none] = [await pageOf("auditor-a"), await pageOf("admin-all")];
          expect(await pageOf("auditor-all")).toMatch(b);
          expect(limited).toMatch(a);
          return { limited, none };
        },
        { timeout: TIMEOUT_MS, interval: 500 },
      );

      expect(pages.limited).not.toMatch(b);
      expect(pages.none).not.toMatch(/db 3|db:03|:large/);
    },
  );
});
