import { expect, test } from "vitest";
import { LONG_KEY_BYTES_MAX } from "../../../../src/io/long-redis-keys.ts";
import { PubSub } from "../../../../src/redis/pub-sub/pub-sub.ts";
import type { Session } from "../../../../src/redis/session/session.ts";

/**
 * Subscribes a connection to all keyspace channels, and to `kibibytes - 1` patterns of 1 KiB that never
 * match.
 */
function subscribe(pubSub: PubSub, kibibytes: number): unknown[] {
  const received: unknown[] = [];
  const session = { patterns: new Set(), patternsBytes: 0, push: (reply: unknown) => received.push(reply) };
  pubSub.subscribePattern(session as unknown as Session, "__keyspace@0__:".padEnd(1_024, "*"));
  for (let index = 1; index < kibibytes; index++)
    pubSub.subscribePattern(session as unknown as Session, `__keyspace@0__:${index}`.padEnd(1_024, "x"));
  return received;
}

test.each([
  { keyBytes: 1_024, isComplete: true, toLarge: 1 },
  { keyBytes: LONG_KEY_BYTES_MAX, isComplete: false, toLarge: 0 },
])("a key of $keyBytes bytes sends $toLarge notifications to a connection with 64 KiB of patterns", (row) => {
  const pubSub = new PubSub(() => {});
  const [small, large] = [subscribe(pubSub, 1), subscribe(pubSub, 64)];
  const channel = Buffer.from(`__keyspace@0__:${"k".repeat(row.keyBytes)}`);

  expect(pubSub.notify(channel, Buffer.from("set"), () => true)).toBe(row.isComplete);

  expect([small.length, large.length]).toEqual([1, row.toLarge]);
});
