// Generated pipelines on three node processes. Each writer changes fresh keys, one per command. Readers on
// other connections check that whenever a command is visible, so is every earlier one that succeeded.
// @module-tag posix

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { encode, RawRedis } from "../../support/raw-redis.ts";
import { closeDialled, closedLater } from "../../support/redis-nodes.ts";
import { send } from "../../support/redis-words.ts";

const SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.ROUNDS ?? 20);

/** Commands without their key. The first three can be committed in batches. */
const WRITES = [["set", "v"], ["setex", "600", "v"], ["del"], ["hset", "f", "v"], ["incr"], ["append", "v"]];

type Words = readonly string[];

afterEach(closeDialled);

async function startCluster(...nodeArguments: readonly string[]): Promise<LocalCluster> {
  const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-order-"));
  const cluster = await LocalCluster.start({
    stateDirectory,
    nodes: 3,
    basePort: 0,
    redisBasePort: 0,
    nodeArguments,
  });
  onTestFinished(() => cluster.destroy());
  await cluster.untilSafe();
  return cluster;
}

async function dialNode(cluster: LocalCluster, index: number): Promise<RawRedis> {
  return closedLater(await RawRedis.open(cluster.nodes()[index]!.redisAddress!));
}

function generate(random: Prng, name: string): readonly Words[] {
  const [kinds, length] = random.float() < 0.5 ? [3, 40] : [WRITES.length, 8];
  return Array.from({ length }, (_, index) => {
    const [command, ...rest] = WRITES[Math.floor(random.float() * kinds)]!;
    return [command!, `${name}:${index}`, ...rest];
  });
}

/** Whether each command has taken effect; `undefined` where the read failed. */
async function observe(reader: RawRedis, commands: readonly Words[]): Promise<(boolean | undefined)[]> {
  const replies = (await send(reader, ...commands.map(([, key]) => ["exists", key!]))).split("\r\n");
  return commands.map(([name], at) =>
    replies[at]![0] === ":" ? (replies[at] === ":0") === (name === "del") : undefined,
  );
}

/** Sends a pipeline, and returns the commands that a later one overtook. */
async function overtakenIn(
  commands: readonly Words[],
  { writer, reader, onSent }: { writer: RawRedis; reader: RawRedis; onSent(): Promise<void> },
): Promise<readonly Words[]> {
  const deleted = commands.filter(([name]) => name === "del").flatMap(([, key]) => [key!, "old"]);
  if ((await send(writer, ["mset", "any", "v", ...deleted])) !== "+OK\r\n") return [];
  writer.write(Buffer.concat(commands.map((words) => encode(words.map((word) => Buffer.from(word))))));
  const replies: string[] = [];
  const replying = onSent().then(async () => {
    for (const _ of commands) replies.push(await writer.reply());
  });
  const overtaken = new Set<number>();
  for (let newest = -1, looksLeft = 2; looksLeft > 0; ) {
    if (replies.length === commands.length) looksLeft--;
    const seen = await observe(reader, commands);
    for (let at = 0; at < newest; at++) if (seen[at] === false) overtaken.add(at);
    newest = Math.max(newest, seen.lastIndexOf(true));
  }
  await replying;
  return commands.filter((_, at) => overtaken.has(at) && !replies[at]!.startsWith("-"));
}

test("A pipeline's commands become visible in order, also while its own node or another is killed", async () => {
  // A read in mode `one` may lag when a busy machine stalls a node, whatever the order of the writes.
  const cluster = await startCluster("--read", "quorum");
  const writers = [0, 1, 2].map(async (index) => {
    const [writer, reader] = [await dialNode(cluster, index), await dialNode(cluster, index === 0 ? 1 : 0)];
    const random = new Prng(3 * SEED + index);
    for (let round = 0; round < ROUNDS && !writer.isClosed; round++) {
      const onSent = async (): Promise<void> => {
        if (index === 2 && round === ROUNDS >> 1) await cluster.kill(cluster.nodes()[2]!.name);
      };
      expect(await overtakenIn(generate(random, `${index}:${round}`), { writer, reader, onSent })).toEqual(
        [],
      );
    }
    return writer.isClosed;
  });
  expect(await Promise.all(writers)).toEqual([false, false, true]);

  // Without a quorum, only the first write waits for its deadline.
  await cluster.kill(cluster.nodes()[1]!.name);
  const writes = Array.from({ length: 200 }, (_, at) => [at < 100 ? "set" : "sadd", `late:${at}`, "v"]);
  const replies = await send(await dialNode(cluster, 0), ...writes);
  const code = replies.startsWith("-TIMEOUT") ? "TIMEOUT" : "NOREPLICAS";
  expect(replies.match(new RegExp(`^-${code} An earlier command`, "gm"))).toHaveLength(199);
});
