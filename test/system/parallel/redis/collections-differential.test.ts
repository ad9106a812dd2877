// Sends random hash, set and sorted set commands to a node and to a real server, and expects the same
// replies. The commands use several databases and long keys. The real server is VALKEY_SERVER, or else
// valkey-server or redis-server. Set SEED and COMMANDS for different or longer runs.

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { findRedis } from "../../../../src/benchmarks/peers/find-redis-server.ts";
import { type Servers, startRedisServers } from "../../../../src/benchmarks/peers/start-servers.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  closedLater,
  dial,
  PATIENT_NODE,
  start,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { compareCommands } from "../../../support/redis-suite/collection-commands.ts";

const program = findRedis();

describe.skipIf(program === undefined)("Collections beside a real server", () => {
  let node: EmbeddedNode;
  let real: Servers;

  beforeAll(async () => {
    [node, real] = await Promise.all([start(PATIENT_NODE), startRedisServers(1)]);
  });
  afterEach(closeDialled);
  afterAll(async () => {
    await Promise.all([stopNodes(), real.stop()]);
  });

  test.each([2, 3])("give the same replies in RESP%i", async (protocol) => {
    const [ours, theirs] = [await dial(node), closedLater(await RawRedis.open(real.addresses[0]!))];
    for (const server of [ours, theirs])
      for (const line of [`hello ${protocol}`, "flushall"]) await server.ask(line);
    const chance = new Prng(10 * Number(process.env.SEED ?? 1) + protocol);
    const isBefore72 = / 7\.0\./.test(program!.title);

    const differences = await compareCommands(
      { ours, theirs, chance, isBefore72 },
      Number(process.env.COMMANDS ?? 1_000),
    );

    expect(differences).toEqual([]);
  });
});
