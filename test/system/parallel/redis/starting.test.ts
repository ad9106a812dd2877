// A Redis client connects to a node that has not found its cluster yet, as after a restart.

import { afterAll, afterEach, expect, test, vi } from "vitest";
import { ClockSkewMonitor } from "../../../../src/core/liveness/clock-skew-monitor.ts";
import { NodeCore } from "../../../../src/core/node-core.ts";
import { connect } from "../../../../src/index.ts";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import type { NodeOptions } from "../../../../src/server/options.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";

afterEach(closeDialled);
afterEach(() => vi.restoreAllMocks());
afterAll(stopNodes);

async function dialWaitingNode(options: NodeOptions) {
  const [seed, address] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const joining = start({ ...options, join: seed, redis: address });
  const redis = closedLater(await vi.waitFor(() => RawRedis.open(address!), { timeout: 60_000 }));
  return { redis, address: address!, startSeed: () => Promise.all([start({ listen: seed }), joining]) };
}

test("PING is answered at once, and GET once its node has found the cluster", async () => {
  const { redis, startSeed } = await dialWaitingNode(PATIENT_NODE);

  expect(await redis.ask("ping")).toBe("+PONG\r\n");
  const reply = redis.ask("get k");
  await startSeed();

  expect(await reply).toBe("$-1\r\n");
});

test("a node without seeds takes the first write of each client that has connected", async () => {
  const [listen, address] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const starting = start({ listen, redis: address });
  const redis = closedLater(await vi.waitFor(() => RawRedis.open(address!), { timeout: 60_000 }));

  const reply = redis.ask("set a 1");
  await using cache = await connect(`ringhold://${listen}`, { connectTimeout: 60_000 });

  expect(await cache.set("b", 1)).toBe(true);
  expect(await reply).toBe("+OK\r\n");
  await starting;
});

test("SET PX gets the right TTL when its node has a ring before it has corrected its clock", async () => {
  vi.spyOn(ClockSkewMonitor.prototype, "isTimeKnown").mockReturnValue(false);
  vi.spyOn(NodeCore.prototype, "wallMs").mockImplementation(({ wallMs }) => wallMs + 3_600_000);
  const { redis, address, startSeed } = await dialWaitingNode({ ...PATIENT_NODE, redisCluster: true });
  const other = closedLater(await RawRedis.open(address));

  const reply = redis.ask("set k v px 600000 get");
  const started = startSeed();
  await vi.waitFor(async () => expect(await other.ask("cluster info")).toContain("state:ok"), {
    timeout: 60_000,
  });
  vi.restoreAllMocks();
  await Promise.all([reply, started]);

  expect(Number((await redis.ask("pttl k")).slice(1))).toBeCloseTo(600_000, -5);
});

test.each(["slots", "shards", "nodes"])(
  "CLUSTER %s gives no map before its node has a cluster",
  async (name) => {
    const { redis, startSeed } = await dialWaitingNode({
      redisCluster: true,
      replication: { requestMsMax: 500 },
    });

    expect(await redis.ask(`cluster ${name}`)).toMatch(/^-LOADING/);

    await startSeed();
    await vi.waitFor(async () => expect(await redis.ask(`cluster ${name}`)).toContain("16383"), {
      timeout: 60_000,
    });
  },
);

test("GET fails with LOADING if its node has no cluster after two seconds", async () => {
  const { redis, startSeed } = await dialWaitingNode({});

  expect(await redis.ask("get k")).toMatch(/^-LOADING/);

  await startSeed();
  expect(await redis.ask("get k")).toBe("$-1\r\n");
});
