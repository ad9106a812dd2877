// Bursts of large reads at both ports of three nodes, from connections whose earlier replies were small.

import { once } from "node:events";
import { createConnection } from "node:net";
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { closeDialled, dial, PATIENT_NODE, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const PAGE = Buffer.alloc(2 ** 20, "p");
const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const KEYS = range(12).map((index) => `page${index}`);

let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree(PATIENT_NODE);
  cache = await connect(nodes[0]!.url, { timeout: 60_000 });
  for (const key of KEYS) await cache.set(key, PAGE, { write: "all" });
});
afterEach(closeDialled);
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

/** The most that this process's buffers grow during the work, in MiB. They include uncollected garbage. */
async function growthOf(work: () => Promise<unknown>): Promise<number> {
  const before = process.memoryUsage().arrayBuffers;
  let most = before;
  const timer = setInterval(() => (most = Math.max(most, process.memoryUsage().arrayBuffers)), 1);
  await work().finally(() => clearInterval(timer));
  return (most - before) / 2 ** 20;
}

test.each(["one", "quorum"] as const)("the SDK gets a burst of large values in mode %s", async (read) => {
  await cache.getMany(range(5_000).map((index) => `none${index}`));

  const sizes = range(60).map(
    async (index) => (await cache.get<Buffer>(KEYS[index % 12]!, { read }))?.length,
  );

  expect(new Set(await Promise.all(sizes))).toEqual(new Set([PAGE.length]));
});

const SIX = KEYS.slice(0, 6);

test.each([
  ["GET", 20, KEYS.map((key) => `GET ${key}\r\n`).join("")],
  ["EXEC", 2, `MULTI\r\n${SIX.map((key) => `GET ${key}\r\n`).join("")}EXEC\r\n`],
  ["EXEC on one key", 2, `MULTI\r\n${`GET ${KEYS[0]}\r\n`.repeat(12)}EXEC\r\n`],
  ["EVAL", 2, `EVAL "return redis.call('mget', unpack(ARGV))" 0 ${SIX.join(" ")}\r\n`],
])(
  "Redis clients that read no reply to %s take bounded memory, are closed, and let another read",
  async (_name, times, commands) => {
    const port = Number(nodes[0]!.redisAddress!.split(":").at(-1));
    const stalled = range(40).map(() => createConnection(port, "127.0.0.1").on("error", () => {}));
    onTestFinished(() => {
      for (const socket of stalled) socket.destroy();
    });
    await Promise.all(
      stalled.map((socket) => socket.write("GET none\r\n".repeat(100)) && once(socket, "data")),
    );
    const patient = await dial(nodes[0]!);
    const closedCount = async () => Number(/limit_disconnections:(\d+)/.exec(await patient.ask("info"))![1]);
    const closedBefore = await closedCount();

    const growth = await growthOf(async () => {
      for (const socket of stalled) socket.pause().write(commands.repeat(times));
      await expect.poll(closedCount, { timeout: 30_000 }).toBeGreaterThan(closedBefore);
      expect(await patient.ask(`get ${KEYS[0]}`)).toHaveLength(PAGE.length + 12);
    });

    expect(growth).toBeLessThan(300);
  },
  90_000,
);

test("a Redis pipeline of large and small reads gets all replies in order", async () => {
  const redis = await dial(nodes[0]!);
  const commands = range(60).flatMap((index) => [`GET ${KEYS[index % 12]}`, `ECHO ${100 + index}`]);

  redis.write(Buffer.from(`${commands.join("\r\n")}\r\nMGET ${KEYS.join(" ")}\r\n`));

  for (const index of range(60)) {
    expect(await redis.reply()).toHaveLength(PAGE.length + 12);
    expect(await redis.reply()).toBe(`$3\r\n${100 + index}\r\n`);
  }
  expect(await redis.reply()).toHaveLength(5 + 12 * (PAGE.length + 12));
});
