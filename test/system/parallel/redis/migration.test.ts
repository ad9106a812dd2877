// Tests migration from Redis: an oversized value fails without affecting the others, and the manual's
// procedure works as printed.
// @module-tag posix

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test, vi } from "vitest";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { readPage } from "../../../support/pages.ts";
import { hasProgram, run } from "../../../support/programs.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater, dial, start, stopNodes } from "../../../support/redis-nodes.ts";

const HAS_REDIS = await hasProgram("redis-server", ["--version"]);
const SMALL_VALUES = { valueBytesMax: "64kb" };
const LARGE_SET = `*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$200000\r\n${"x".repeat(200_000)}\r\n`;

afterEach(closeDialled);
afterAll(stopNodes);

test("a value that is too large gets an error in its turn, and fails its transaction", async () => {
  const redis = await dial(await start(SMALL_VALUES));

  redis.write(`SET a 1\r\n${LARGE_SET}MULTI\r\nSET a 2\r\n${LARGE_SET}EXEC\r\nGET a\r\n`);

  const refusal = "-ERR request too large: a value may have 65536 bytes";
  for (const reply of ["+OK", refusal, "+OK", "+QUEUED", refusal, "-EXECABORT", "$1\r\n1"])
    expect(await redis.reply()).toContain(reply);
});

test("HSETEX keeps each field's expiry when a hash arrives as Valkey 9 writes it", async () => {
  const node = await start();
  const redis = await dial(node);
  const later = Date.now() + 3_600_000;

  redis.write(`HSETEX h PXAT ${later} FIELDS 1 a x\r\nHSETEX h PXAT 1 FIELDS 1 b y\r\nHMSET h c z\r\n`);

  for (const reply of [":1", ":1", "+OK"]) expect(await redis.reply()).toContain(reply);
  expect(await node.cache().get("h")).toEqual({
    type: "hash",
    entries: [
      ["a", "x", later],
      ["c", "z"],
    ],
  });
});

test.runIf(HAS_REDIS).each(["no", "yes"])(
  "The manual's migration script copies all supported entries, with appendonly %s",
  async (appendonly) => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-redis-"));
    const [port] = await findFreePorts(1);
    const address = `127.0.0.1:${port}`;
    const flags = ["--bind", "127.0.0.1", "--port", String(port), "--appendonly", appendonly];
    const server = spawn("redis-server", flags, { cwd: folder, stdio: "ignore" });
    const ended = once(server, "exit");
    onTestFinished(async () => {
      server.kill("SIGKILL");
      await ended;
      rmSync(folder, { recursive: true, force: true });
    });
    const old = closedLater(await vi.waitFor(() => RawRedis.open(address)));
    const keys = Array.from({ length: 50 }, (_, id) => `key${id}`);
    old.write(LARGE_SET);
    await old.reply();
    for (const line of ["rpush list a", "hset hash a 1", "sadd set a", "zadd sorted 1.5 a"])
      await old.ask(line);
    for (const key of keys) await old.ask(`set ${key} ${key} ex 3600`);
    const node = await start(SMALL_VALUES);
    const [, recipe] = /## Migrating data from Redis.*?```sh\n(.*?)```/s.exec(
      readPage("docs/redis.md").text,
    )!;

    const variables = `cd '${folder}'; OLD=redis://${address} NEW=redis://${node.redisAddress}`;
    // `redis-cli --pipe` exits with 1 when it has counted errors.
    const stdout = await run("sh", ["-c", `${variables}\n${recipe}true`]);

    expect(stdout).toContain("errors: 1,");
    expect(await node.cache().getMany(keys)).toEqual(keys);
    expect(await node.cache().getMany(["list", "hash", "set", "sorted"])).toEqual([
      { type: "list", entries: [["a"]] },
      { type: "hash", entries: [["a", "1"]] },
      { type: "set", entries: [["a"]] },
      { type: "sortedSet", entries: [["a", 1.5]] },
    ]);
    expect((await node.cache().getEntry("key0"))?.expiresAt).toBeGreaterThan(0);
  },
);
