// Compares shard channels and keyspace notifications with a real server, byte for byte, in RESP2 and RESP3.
// Set VALKEY_SERVER to compare with Valkey instead of redis-server.

import { afterAll, expect, test } from "vitest";
import { hasProgram } from "../../../support/programs.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, closedLater, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { withRealRedis } from "../../../support/redis-suite/real-redis.ts";

const SERVER = process.env.VALKEY_SERVER ?? "redis-server";
const hasServer = await hasProgram(SERVER, ["--version"]);

/** Each step says whether the subscriber sends the command, and how many replies the subscriber then gets. */
const STEPS: readonly (readonly [isSubscriber: boolean, line: string, pushes: number])[] = [
  [true, "sunsubscribe", 1],
  [true, "ssubscribe {a}1 {a}2", 2],
  [true, "subscribe {a}1", 1],
  [false, "spublish {a}1 sharded", 1],
  [false, "publish {a}1 plain", 1],
  [false, "spublish other x", 0],
  [false, `eval "return redis.call('spublish', '{a}2', 'lua')" 0`, 1],
  [false, "pubsub shardnumsub {a}1 other", 0],
  [false, "pubsub shardchannels *2", 0],
  [true, "sunsubscribe {a}1 {a}3", 2],
  [true, "sunsubscribe", 1],
  [false, "config set notify-keyspace-events KEA", 0],
  [false, "config get notify-keyspace-events", 0],
  [true, "psubscribe __key*__:*", 1],
  [false, "set k v", 2],
  [false, "del k", 2],
  [false, "del k", 0],
  [false, "config set notify-keyspace-events Ex", 0],
  [false, "config get notify-keyspace-events", 0],
  [false, "set brief v px 20", 1],
  [true, "punsubscribe", 1],
];

async function transcriptOf(address: string, protocol: number): Promise<readonly string[]> {
  const subscriber = closedLater(await RawRedis.open(address));
  const other = closedLater(await RawRedis.open(address));
  for (const client of [subscriber, other]) await client.ask(`hello ${protocol}`);
  const transcript: string[] = [];
  for (const [isSubscriber, line, pushes] of STEPS) {
    transcript.push(`${line}: ${await (isSubscriber ? subscriber : other).ask(line)}`);
    for (let left = pushes - Number(isSubscriber); left > 0; left--)
      transcript.push(await subscriber.reply());
  }
  return transcript;
}

afterAll(async () => {
  closeDialled();
  await stopNodes();
});

test.runIf(hasServer).for([2, 3])("replies and pushes equal a real server's in RESP%i", (protocol) =>
  withRealRedis(async (address) => {
    const node = await start(PATIENT_NODE);

    expect(await transcriptOf(node.redisAddress!, protocol)).toEqual(await transcriptOf(address, protocol));
  }, SERVER),
);
