import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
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
