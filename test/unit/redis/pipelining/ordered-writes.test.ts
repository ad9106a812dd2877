import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import type { Change } from "../../../../src/core/messages/values.ts";
import type { Answer, Keyspace, Waiter } from "../../../../src/redis/keyspace/keyspace.ts";
import { BatchPolicy, OrderedWrites } from "../../../../src/redis/pipelining/ordered-writes.ts";
import { localFailure } from "../../../../src/redis/protocol/errors.ts";
import { NO_BYTES, NOT_FOUND } from "../../../../src/redis/protocol/values.ts";

const SET: Change = { type: "set", value: NO_BYTES, format: 0, ttlMs: 0, condition: "none", ifVersion: 0 };
/** The old value of the local key L and of the remote key R. */
const LARGE = new Uint8Array(2 ** 20);
const written = (outcome: boolean): Answer => ({ kind: "written", id: 0, outcome });

/** Writes one key per letter. Returns the keys of each request, and the answer to each write. */
async function run(
  keys: string,
  change: Change,
  onCommit: Answer,
): Promise<{ sent: string[]; answers: Answer[] }> {
  const [sent, answers, inFlight] = [[] as string[], [] as Answer[], [] as [Waiter, Answer][]];
  const keyspace: Keyspace = {
    isPrivateView: false,
    get: (key, _want, waiter) =>
      waiter.settle({ ...NOT_FOUND, found: key < "e", value: key === "R" ? LARGE : NO_BYTES }),
    write(key, each, waiter) {
      sent.push(each.type === "commit" ? each.items.map((item) => item.key).join("") : key);
      expect(inFlight.push([waiter, each.type === "commit" ? onCommit : written(true)])).toBe(1);
    },
  };
  const writes = new OrderedWrites(
    keyspace,
    new BatchPolicy(
      2 ** 20,
      () => true,
      () => true,
    ),
    (key) => (key === "R" ? undefined : key === "L" ? LARGE.length : 0),
  );
  for (const key of keys) writes.write(key, change, { settle: (answer) => answers.push(answer) });
  await nextTurn();
  for (let next = inFlight.pop(); next !== undefined; next = inFlight.pop()) {
    next[0].settle(next[1]);
    await nextTurn();
  }
  return { sent, answers };
}

test("OrderedWrites commits waiting writes together, up to a repeated key", async () => {
  expect((await run("abcdefghibc", SET, written(true))).sent).toEqual(["abcdefghi", "b", "c"]);
});

test("OrderedWrites writes one at a time when the commit aborts", async () => {
  expect((await run("abcdefghi", SET, written(false))).sent).toEqual(["abcdefghi", ..."abcdefghi"]);
});

test.each(["L", "R"])("OrderedWrites writes one at a time when key %s holds a large value", async (key) => {
  expect((await run(`abcdefgh${key}`, SET, written(true))).sent).toEqual([..."abcdefgh", key]);
});

test("OrderedWrites answers each batched delete with whether its key existed", async () => {
  const { answers } = await run("abcdefghi", { type: "delete" }, written(true));
  expect(answers).toEqual([..."abcdefghi"].map((key) => written(key < "e")));
});

test("OrderedWrites sends nothing more when the outcome of a commit is unknown", async () => {
  const unknown: Answer = { ...localFailure("ERR_TIMEOUT", ""), applied: "maybe" };
  expect(await run("abcdefghib", SET, unknown)).toEqual({
    sent: ["abcdefghi"],
    answers: [
      ...Array(9).fill(unknown),
      localFailure("ERR_TIMEOUT", "An earlier command of the pipeline failed: not written"),
    ],
  });
});

test("BatchPolicy refuses batches until their records have expired, when they fill their share of memory", () => {
  const policy = new BatchPolicy(
    18_000,
    () => true,
    () => true,
  );
  expect([0, 1, 2, 119_999, 120_000].map((ms) => policy.maybeAdmit(ms))).toEqual([
    true,
    true,
    false,
    false,
    true,
  ]);
});

test("BatchPolicy.recordKey returns a key that this node owns, or any key if it owns none", () => {
  const offered: string[] = [];
  const policy = new BatchPolicy(
    18_000,
    () => true,
    (key) => offered.push(key) === 3,
  );

  expect(policy.recordKey()).toBe(offered[2]);
  expect(offered).not.toContain(policy.recordKey());
});
