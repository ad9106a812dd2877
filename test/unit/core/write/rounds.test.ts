import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import { replicateOf } from "../../../../src/core/messages/replicas.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

const hashes = await loadHashes();
const DELETE = { type: "delete" } as const;

const kindsTo = (trio: Trio, member: string) =>
  trio.sent.filter(({ to }) => to === member).map(({ message }) => message.kind);

test.each([
  { held: "a value", before: [setTo("v")], outcome: true },
  { held: "a tombstone", before: [setTo("v"), DELETE], outcome: false },
  { held: "nothing", before: [], outcome: false },
])(
  "delete takes one round when the key holds $held, with all replicas or one down",
  ({ before, outcome }) => {
    for (const isDown of [false, true]) {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      for (const change of before) trio.write(key, change);
      if (isDown) trio.lose("c");
      trio.sent.length = 0;

      expect(trio.reply(trio.write(key, DELETE))).toMatchObject({ outcome });
      expect(kindsTo(trio, "b")).toHaveLength(1);
    }
  },
);

test("sets of one key share a round while an earlier one is in flight, and the last wins", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  trio.isGathering = true;

  for (const value of "12345") trio.write(key, setTo(value));
  trio.deliver();

  expect(kindsTo(trio, "b")).toEqual(["replicate", "decide"]);
  expect(trio.replies.map(({ kind }) => kind)).toEqual(Array(5).fill("written"));
  expect(textOf(trio.reply(trio.get(key)))).toBe("5");
});

test("an async increment is decided alone again once a write of unknown outcome has been repaired", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  trio.lost.add("b").add("c");
  trio.write(key, setTo("1"));
  trio.run(3_000);
  trio.lost.clear();
  trio.sent.length = 0;
  expect(trio.a.slots.needsRepair(slotOfKey(key))).toBe(true);

  trio.a.slots.compare(slotOfKey(key));
  trio.a.slots.settle(slotOfKey(key), trio.now.monoMs);
  trio.write(key, { type: "increment", by: 1, ttlMs: 0 }, { write: "async" });

  expect(kindsTo(trio, "b")).toEqual(["replicate"]);
});

test("a retried set succeeds when its coordinator died after one survivor stored it, and sets followed", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("c", "a");
  const operation = { opClient: 8, opSeq: 1 };
  const unfinished = entry({
    key,
    version: stampOf(trio.now.wallMs),
    origin: 99,
    opAttempt: 1,
    ...operation,
  });
  const message = replicateOf(unfinished, "client", { id: 1, ringId: trio.a.ring.id });
  trio.a.replica.replicate(message, "c" as MemberId, trio.now);
  trio.lose("c");
  trio.isGathering = true;
  for (const value of "123") trio.write(key, setTo(value));
  trio.deliver();
  trio.isGathering = false;

  const retry = trio.write(key, setTo("0"), { ...operation, attempt: 2, begunAt: trio.now.monoMs });

  expect(trio.reply(retry)).toMatchObject({ kind: "written" });
  expect(textOf(trio.reply(trio.get(key)))).toBe("3");
});

test("a retried set takes one prepare phase when that phase completes another write", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  trio.put("b", entry({ key, version: stampOf(trio.now.wallMs - 10) }));

  trio.write(key, setTo("v"), { attempt: 2, begunAt: trio.now.monoMs });

  expect(kindsTo(trio, "b")).toEqual(["promise", "decide", "decide"]);
  expect(textOf(trio.reply(trio.get(key)))).toBe("v");
});
