// Tests multi-key commands: their reply when one key fails, and how many keys they have in flight.

import { describe, expect, test } from "vitest";
import type { Failure } from "../../../../src/core/messages/replies.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { Call } from "../../../../src/redis/calls/command-call.ts";
import type { Context } from "../../../../src/redis/calls/command-context.ts";
import { KEY_COMMANDS } from "../../../../src/redis/commands/keys.ts";
import { STRING_COMMANDS } from "../../../../src/redis/commands/strings.ts";
import { EditQueue } from "../../../../src/redis/keyspace/edit-queue.ts";
import type { Keyspace, Waiter } from "../../../../src/redis/keyspace/keyspace.ts";
import { COMMANDS } from "../../../../src/redis/protocol/command-table.ts";
import { ErrorReply, type Reply } from "../../../../src/redis/protocol/reply.ts";
import { Request } from "../../../../src/redis/protocol/request.ts";

const HANDLERS = { ...STRING_COMMANDS, ...KEY_COMMANDS };

const NO_QUORUM: Failure = {
  ...{ kind: "failed", id: 0, code: "ERR_NO_QUORUM", message: "1 of 3 replicas can be reached" },
  ...{ applied: "no", elsewhere: false },
};

/** Runs a command with only the key `source` present. Writes to the keys in `failing` find no quorum. */
async function run(words: readonly string[], failing: readonly string[]) {
  const written: string[] = [];
  const keyspace: Keyspace = {
    isPrivateView: false,
    get: (key, _want, waiter) =>
      waiter.settle({
        ...{ kind: "got", id: 0, found: key === "source", format: 1 as never },
        ...{ value: Buffer.from("v"), version: 7, expiresAt: 0 },
      }),
    write: (key: string, change: Change, waiter: Waiter) => {
      if (failing.includes(key)) return waiter.settle(NO_QUORUM);
      written.push(`${change.type} ${key}`);
      waiter.settle({ kind: "written", id: 0, outcome: true });
    },
  };
  const request = Request.of(words.map((word) => Buffer.from(word)));
  const reply = await new Promise<Reply>((resolve) => {
    const call = new Call(COMMANDS.get(words[0]!)!, request, keyspace, {
      callDone: (done) => resolve(done.reply!),
    });
    const services = { wallMs: () => 1_763_000_000_000, edits: new EditQueue() };
    const result = HANDLERS[words[0]!]!(call, { services } as unknown as Context);
    if (result !== undefined) void Promise.resolve(result).then((value) => call.done(value));
  });
  return { text: reply instanceof ErrorReply ? reply.text : "no error", written };
}

describe("A command of several keys, one of which finds no quorum,", () => {
  // NOREPLICAS promises that nothing was written (docs/redis.md), so it is wrong after a partial write.
  test.each([
    ["MSET", ["mset", "a", "1", "b", "2"], ["b"]],
    ["DEL", ["del", "a", "b"], ["b"]],
    ["RENAME", ["rename", "source", "target"], ["source"]],
  ])("does not reply NOREPLICAS to a partly applied %s", async (_name, words, failing) => {
    const { text, written } = await run(words, failing);

    expect(written).toHaveLength(1);
    expect(text).not.toMatch(/^NOREPLICAS/);
  });

  test("replies NOREPLICAS to MSETNX, as to SETNX, when nothing was written", async () => {
    expect((await run(["setnx", "a", "1"], ["a"])).text).toMatch(/^NOREPLICAS/);
    expect((await run(["msetnx", "a", "1"], ["a"])).text).toMatch(/^NOREPLICAS/);
  });
});

test("MSETNX keeps at most 2,048 keys in flight", async () => {
  let inFlight = 0;
  let most = 0;
  const waiters: Waiter[] = [];
  const keyspace: Keyspace = {
    isPrivateView: false,
    get: (_key, _want, waiter) => {
      most = Math.max(most, ++inFlight);
      waiters.push(waiter);
    },
    write: (_key, _change, waiter) => waiter.settle({ kind: "written", id: 0, outcome: true }),
  };
  const pairs = Array.from({ length: 5_000 }, (_, index) => [`k${index}`, "v"]).flat();
  const request = Request.of(["msetnx", ...pairs].map((word) => Buffer.from(word)));
  const call = new Call(COMMANDS.get("msetnx")!, request, keyspace, { callDone: () => {} });
  const result = STRING_COMMANDS.msetnx!(call, {} as Context);

  for (const waiter of waiters) {
    inFlight--;
    waiter.settle({
      ...{ kind: "got", id: 0, found: false, format: 0 as never },
      ...{ value: new Uint8Array(0), version: 0, expiresAt: 0 },
    });
    await Promise.resolve();
  }
  await result;

  expect(most).toBeLessThanOrEqual(2_048);
});
