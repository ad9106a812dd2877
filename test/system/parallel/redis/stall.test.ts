// @module-tag posix
// A node's process is paused while Redis clients send it commands.

import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { LocalCluster } from "../../../../src/local/local-cluster.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater } from "../../../support/redis-nodes.ts";
import { send } from "../../../support/redis-words.ts";

const PAUSE_MS = 1_500;

const sets = (prefix: string, count: number, bytes = 1): string[][] =>
  Array.from({ length: count }, (_, index) => ["set", `${prefix}:${index}`, "v".repeat(bytes)]);

describe.each([
  ["default", []],
  ["unordered", ["--redis-unordered"]],
])("A node that wakes in the %s mode", (_, flags) => {
  let cluster: LocalCluster;
  const address = (): string => cluster.nodes()[0]!.redisAddress!;
  const dial = async (): Promise<RawRedis> => closedLater(await RawRedis.open(address()));

  beforeAll(async () => {
    cluster = await LocalCluster.start({
      stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-stall-")),
      ...{ nodes: 3, basePort: 0, redisBasePort: 0, nodeArguments: ["--memory", "64mb", ...flags] },
    });
  });
  afterEach(closeDialled);
  afterAll(() => cluster?.destroy());

  async function whilePaused(act: () => unknown): Promise<void> {
    const { name } = cluster.nodes()[0]!;
    await cluster.untilSafe();
    cluster.pause(name);
    await sleep(PAUSE_MS);
    await act();
    cluster.resume(name);
  }

  /** Lists keys once the node has finished with all other connections. */
  async function keysAtLast(pattern: string): Promise<string> {
    const redis = await dial();
    await expect
      .poll(() => redis.ask("info clients"), { timeout: 20_000 })
      .toContain("connected_clients:1\r");
    await cluster.untilSafe();
    return redis.ask(`keys ${pattern}`);
  }

  test("runs no write of closed connections, whether accepted or not, and with any backlog", async () => {
    const [host, port] = address().split(":");
    const large = connect(Number(port), host).on("error", () => {});
    await once(large, "connect");
    const accepted = await dial();
    await accepted.ask("ping");

    await whilePaused(async () => {
      for (const words of sets("closed:large", 8_000, 1_000)) large.write(`${words.join(" ")}\r\n`);
      large.end().resume();
      for (const redis of [accepted, ...(await Promise.all(Array.from({ length: 40 }, dial)))]) {
        void send(redis, ["incr", "closed:count"], ...sets("closed", 10));
        redis.close();
      }
    });

    expect(await keysAtLast("closed:*")).toBe("*0\r\n");
  });

  test("refuses the writes of a half-closed connection, and runs those of a waiting one", async () => {
    const [halfClosed, waiting] = [await dial(), await dial()];
    const replies: Promise<string>[] = [];

    await whilePaused(() => {
      replies.push(send(halfClosed, ["set", "half", "v"], ["publish", "c", "m"], ["flushall"], ["ping"]));
      halfClosed.end();
      replies.push(send(waiting, ...sets("waiting", 200, 1_000), ["incr", "waiting:count"]));
    });

    expect(await replies[0]).toMatch(/^(-TIMEOUT The node stalled.*\r\n){3}\+PONG\r\n$/);
    expect(await replies[1]).toBe(`${"+OK\r\n".repeat(200)}:1\r\n`);
    expect(await waiting.ask("exists half")).toBe(":0\r\n");
  });
});
