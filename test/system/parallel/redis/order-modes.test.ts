// Generated pipelines on three nodes in each mode, beside a real server: VALKEY_SERVER, or else valkey-server
// or redis-server. Set SEED and ROUNDS for different or longer runs.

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
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { findDisorder, recordHistory } from "../../../support/redis-suite/order-history.ts";
import { send } from "../../../support/redis-words.ts";

const SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.ROUNDS ?? 6);

type Words = readonly string[];

const APPEND = "return redis.call('append', KEYS[1], ARGV[1])";
/** Takes the name of the key to change from ARGV, and only if its declared key has an odd length. */
const APPEND_UNDECLARED =
  "if redis.call('strlen', KEYS[1]) % 2 == 1 then return redis.call('append', ARGV[2], ARGV[1]) end";

/** Commands on a few keys, whose replies all depend on the commands before them. */
function drawCommands(chance: Prng, name: string): readonly Words[] {
  const drawKey = (): string => `${name}:${chance.pick(["a", "b", "c", "{t}d", "{t}e"])}`;
  const [key, other, hash, value] = [drawKey(), drawKey(), `${name}:hash`, String(chance.below(100))];
  const onKeys: readonly Words[] = [
    ...Array<Words>(4).fill(["get", key]),
    ...[
      ["set", key, value],
      ["append", key, value],
      ["getdel", key],
      ["del", key, other],
      ["copy", key, `${other}!`],
    ],
    ...[
      ["mget", key, other, `${key}!`],
      ["exists", key, other],
      ["strlen", key],
      ["type", key],
      ["renamenx", key, other],
    ],
    ...[
      ["hincrby", hash, key, value],
      ["hget", hash, key],
      ["hlen", hash],
      ["move", key, "1"],
    ],
    ...[
      ["eval", APPEND, "1", key, value],
      ["eval", APPEND_UNDECLARED, "1", key, value, other],
    ],
  ];
  const block = [["multi"], chance.pick(onKeys)!, chance.pick([...onKeys, ["select", "0"]])!];
  const others: readonly (readonly Words[])[] = [
    ...Array(4).fill([...block, ["exec"]]),
    [...block, ["discard"]],
    [...block, ["nonsense"], ["exec"]],
    [["watch", key], ["set", key, value], ...block, ["exec"]],
    [["select", String(chance.below(2))]],
    [["ping"]],
    Array.from(
      { length: 24 },
      (_, index) =>
        chance.pick([
          ["set", key, `${index}`],
          ["del", key],
          ["get", key],
        ])!,
    ),
  ];
  return chance.float() < 0.85 ? [chance.pick(onKeys)!] : chance.pick(others)!;
}

describe.skipIf(findRedis() === undefined)("Beside a real server", () => {
  let real: Servers;
  const dialReal = async (): Promise<RawRedis> => closedLater(await RawRedis.open(real.addresses[0]!));

  beforeAll(async () => {
    real = await startRedisServers(1);
  });
  afterEach(closeDialled);
  afterAll(() => real.stop());

  test("findDisorder accepts the real server's history", async () => {
    const connections = await Promise.all([0, 1, 2].map(dialReal));
    const history = await recordHistory(connections, { name: "real", count: 300, chance: new Prng(SEED) });

    expect(findDisorder(history, false)).toBeUndefined();
  });

  describe.each([
    ["default", false],
    ["unordered", true],
  ])("in the %s mode", (mode, redisUnordered) => {
    let nodes: readonly EmbeddedNode[];

    beforeAll(async () => {
      // A read in mode `one` may lag when a busy machine stalls a node, whatever the order of the commands.
      nodes = await startThree({ ...PATIENT_NODE, redisUnordered, read: "quorum" });
    });
    afterAll(stopNodes);

    test("a pipeline gets the real server's replies", async () => {
      for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
        const chance = new Prng(seed);
        const commands = Array.from({ length: 200 }, () => drawCommands(chance, `${mode}${seed}`)).flat();
        const servers = [await dial(nodes[seed % 3]!), await dialReal()];

        const [ours, theirs] = await Promise.all(servers.map((server) => send(server, ...commands)));

        expect(ours, `SEED=${seed}`).toBe(theirs);
      }
    });

    test("connections to all nodes see the promised order", async () => {
      for (let seed = SEED; seed < SEED + ROUNDS; seed++) {
        const connections = await Promise.all(nodes.map(dial));

        const history = await recordHistory(connections, {
          name: `h${seed}`,
          count: 150,
          chance: new Prng(seed),
        });

        expect(findDisorder(history, redisUnordered), `SEED=${seed}`).toBeUndefined();
      }
    });
  });
});
