import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";
import { Trio, textOf } from "../trio.ts";

const hashes = await loadHashes();

/** Returns three replicas that hold "old" under a key whose second replica is the coordinator. */
function withKey() {
  const trio = new Trio(hashes);
  const key = trio.keyOf("b", "a");
  const old = entry({ key, version: version(1), value: Buffer.from("old"), format: 1 });
  for (const member of ["a", "b", "c"]) trio.put(member, old);
  trio.lose("b");
  return { trio, key, old, kinds: () => trio.sent.map(({ message }) => message.kind) };
}

describe("get on the second replica", () => {
  test("shares one query with the reads that arrive while the previous query is in flight", () => {
    const { trio, key, kinds } = withKey();
    trio.held.add("c");

    const ids = Array.from({ length: 20 }, () => trio.get(key, "one"));
    trio.release("c");

    expect(ids.map((id) => textOf(trio.reply(id)))).toEqual(ids.map(() => "old"));
    expect(kinds()).toEqual(["versionQuery", "versionQuery"]);
    expect(trio.a.outbox.paths).toMatchObject({ reads: { confirmed: 20 }, readObstacles: { notFirst: 20 } });
  });

  test.each([
    ["a newer value", { version: version(2), value: Buffer.from("new") }, "new"],
    ["a newer tombstone", { version: version(2), value: undefined }, undefined],
    ["a tombstone of the same version", { value: undefined }, undefined],
  ])("does not return its own copy when the other replica has %s", (_, change, expected) => {
    const { trio, key, old } = withKey();
    trio.node("c").store.drop(slotOfKey(key));
    trio.put("c", { ...old, ...change });

    expect(textOf(trio.reply(trio.get(key, "one")))).toBe(expected);
  });

  test("waits for a silent replica by its own deadline when a read with a shorter one came first", () => {
    const { trio, key } = withKey();
    trio.held.add("c");
    trio.get("other key", "one");

    const [hasty, patient] = [40, 1_000].map((ms) => trio.get(key, "one", trio.now.monoMs + ms));
    trio.run(100);

    expect([trio.reply(hasty!)?.kind, trio.reply(patient!)]).toEqual(["failed", undefined]);
  });

  test("misses when the other replica has applied a clear", () => {
    const { trio, key } = withKey();
    trio.node("c").store.clear(slotOfKey(key), version(2));

    expect(textOf(trio.reply(trio.get(key, "one")))).toBeUndefined();
  });

  test.each([
    { state: "is compared", expected: [] },
    { state: "awaits anti-entropy", expected: ["versionQuery"] },
  ])("sends $expected when the first replica has ended and the slot $state", ({ state, expected }) => {
    const { trio, key, kinds } = withKey();
    trio.a.change.ended = ["b"];
    if (state !== "is compared") trio.a.slots.flagForRepair(slotOfKey(key));

    expect(textOf(trio.reply(trio.get(key, "one")))).toBe("old");
    expect(kinds()).toEqual(expected);
  });
});
