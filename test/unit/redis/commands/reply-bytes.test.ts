// Tests the limit on reply size: the size that `bytesOf` computes, and rejection while a reply is built.

import { expect, test } from "vitest";
import type { Call } from "../../../../src/redis/calls/command-call.ts";
import type { Context } from "../../../../src/redis/calls/command-context.ts";
import { PUB_SUB_COMMANDS } from "../../../../src/redis/commands/pub-sub-commands.ts";
import { LISTING_COMMANDS } from "../../../../src/redis/commands/scan-commands.ts";
import {
  bytesOf,
  MapReply,
  type Reply,
  ReplyWriter,
  Simple,
  VerbatimReply,
} from "../../../../src/redis/protocol/reply.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const text = "x".repeat(1_000);

test.each<[string, Reply]>([
  ["a string", text],
  ["strings in an array", [text, text]],
  ["a map", new MapReply([text, Buffer.from(text)])],
  ["a status", new Simple(text)],
  ["a verbatim text", new VerbatimReply(text)],
])("bytesOf counts %s", (_name, reply) => {
  const writer = new ReplyWriter();
  writer.write(reply, 3);

  expect(bytesOf(reply)).toBeGreaterThan(0.9 * writer.length);
});

/** Returns `count` distinct strings of 1,000 bytes each. */
function texts(count: number, from = 0): readonly string[] {
  return Array.from({ length: count }, (_, index) => String(from + index).padEnd(1_000, "k"));
}

/** Builds a fake command call from its words. */
function callOf(...words: readonly string[]): Call {
  const args = words.map((word) => Buffer.from(word));
  return { args, request: { database: 0 }, word: (index: number) => words[index] } as unknown as Call;
}

test("KEYS reads no further once its reply is over 64 MiB", { skip: IS_QUICK_TIER }, async () => {
  let pages = 0;
  const databases = {
    page: (cursor: number) => {
      pages++;
      return Promise.resolve({ keys: texts(1_000, cursor), cursor: cursor + 1_000 });
    },
  };
  const context = { services: { databases }, session: {} } as unknown as Context;

  await expect(LISTING_COMMANDS.keys!(callOf("keys", "*"), context)).rejects.toThrow(
    /^ERR the reply is over/,
  );
  expect(pages).toBe(67);
});

test("PUBSUB CHANNELS is refused when its reply is over 64 MiB", { skip: IS_QUICK_TIER }, async () => {
  const channels = texts(70_000);
  const listeners = { channels: () => Promise.resolve(channels) };
  const context = { services: { listeners }, session: {} } as unknown as Context;

  await expect(PUB_SUB_COMMANDS["pubsub|channels"]!(callOf("pubsub", "channels"), context)).rejects.toThrow(
    /^ERR the reply is over/,
  );
});

test("ReplyWriter.take lets go of the buffer of a large reply", () => {
  const writer = new ReplyWriter();
  writer.write(new Array(2_000).fill(new Uint8Array(250)), 2);
  const large = writer.take();

  writer.write(1, 2);

  expect(writer.take().buffer === large.buffer).toBe(false);
});
