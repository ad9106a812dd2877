// A Redis client connects to a node that has not found its cluster yet, as after a restart.

import { afterAll, afterEach, expect, test, vi } from "vitest";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import type { NodeOptions } from "../../../../src/server/options.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";

afterEach(closeDialled);
afterAll(stopNodes);

async function dialWaitingNode(options: NodeOptions) {
  const [seed, address] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const joining = start({ ...options, join: seed, redis: address });
  const redis = closedLater(await vi.waitFor(() => RawRedis.open(address!), { timeout: 60_000 }));
  return { redis, startSeed: () => Promise.all([start({ listen: seed }), joining]) };
}

test("PING is answered at once, and GET once its node has found the cluster", async () => {
  const { redis, startSeed } = await dialWaitingNode(PATIENT_NODE);

  expect(await redis.ask("ping")).toBe("+PONG\r\n");
  const reply = redis.ask("get k");
  await startSeed();

  expect(await reply).toBe("$-1\r\n");
});

test("GET fails with LOADING if its node has no cluster after two seconds", async () => {
  const { redis, startSeed } = await dialWaitingNode({});

  expect(await redis.ask("get k")).toMatch(/^-LOADING/);

  await startSeed();
  expect(await redis.ask("get k")).toBe("$-1\r\n");
});
