// Tests expiry, deletes and clears during retries and while replicas disagree: what happens to the value, and
// what the caller is told.

import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const DELETE: Change = { type: "delete" };
const bytes = (text: string) => new TextEncoder().encode(text);
const valued = (text: string, ms: number) =>
  entry({ value: bytes(text), format: 1, version: version(ms), opClient: 9, opSeq: 1 });

/** Gives every replica a value that has just expired and is not yet removed. Returns the expiry time. */
function expire(trio: Trio, key: string): number {
  const expiresAt = trio.now.wallMs - 100;
  const expired = { ...valued("old", 1), key, expiresAt };
  for (const { store } of trio.nodes.values()) store.merge(slotOfKey(key), expired, expiresAt - 1);
  return expiresAt;
}

describe("outcomes of repeated attempts", () => {
  test.each([{ swept: [] }, { swept: ["a", "b", "c"] }])(
    "a retried increment returns its original result after the key has expired (swept: $swept)",
    ({ swept }) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      const operation = { opClient: 8, opSeq: 77 } as const;
      const change: Change = { type: "increment", by: 5, ttlMs: 50 };
      expect(trio.reply(trio.write(key, change, operation))).toMatchObject({ kind: "written", outcome: 5 });
      trio.run(100);
      for (const member of swept) trio.node(member).store.sweep(trio.now.wallMs, 100);

      const id = trio.write(key, change, { ...operation, attempt: 2 });
      trio.run(500);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 5 });
    },
  );

  test("a retried increment whose entry has expired still records its result on the replicas", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const operation = { opClient: 8, opSeq: 77 } as const;
    const change: Change = { type: "increment", by: 5, ttlMs: 50 };
    trio.write(key, change, operation);
    trio.run(100);
    for (const { store } of trio.nodes.values()) store.sweep(trio.now.wallMs, 100);
    trio.write(key, change, { ...operation, attempt: 2 });
    trio.run(500);

    expect(trio.a.operations.find(8, 77).number).toBe(5);
  });

  test.each([
    // One replica does not answer, so a tombstone is left.
    { what: "found nothing", prepare: (trio: Trio) => void trio.lost.add("c") },
    { what: "found an expired entry", prepare: expire },
  ])("a delete that $what returns the same result when it is retried", ({ prepare }) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    prepare(trio, key);
    const operation = { opClient: 8, opSeq: 77 } as const;
    const first = trio.write(key, DELETE, operation);
    trio.run(500);
    expect(trio.reply(first)).toMatchObject({ kind: "written", outcome: false });

    const id = trio.write(key, DELETE, { ...operation, attempt: 2 });
    trio.run(500);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
  });
});

describe("asynchronous deletes", () => {
  test("of a locally expired entry reach the replicas that still serve it", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const expiresAt = expire(trio, key);
    // Only a removes the expired value. It is still valid on b and c if their clocks are 200 ms behind.
    trio.node("a").store.sweep(trio.now.wallMs, 100);

    const id = trio.write(key, DELETE, { write: "async" });
    trio.run(500);

    expect(trio.reply(id)).toMatchObject({ kind: "written" });
    for (const member of ["b", "c"])
      expect(trio.node(member).store.get(slotOfKey(key), key, expiresAt - 1)).toBeUndefined();
  });

  test("of a locally evicted entry reach the replicas that still hold it", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const held = { ...valued("v", 1), key };
    for (const member of ["b", "c"]) trio.put(member, held);
    // Simulate an eviction on a: only the slot's floor, the highest version evicted, remains.
    trio.a.store.raiseFloor(slotOfKey(key), held.version);

    const id = trio.write(key, DELETE, { write: "async" });
    trio.run(500);

    expect(trio.reply(id)).toMatchObject({ kind: "written" });
    expect(textOf(trio.reply(trio.get(key, "quorum")))).toBeUndefined();
  });
});

describe("while the first replica is briefly late", () => {
  test("clear is not acknowledged as long as that replica would serve the old value", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b");
    for (const member of ["a", "b", "c"]) trio.put(member, { ...valued("v", 1), key });
    // Replica b is still connected, but answers a few milliseconds late.
    trio.held.add("b");

    const id = trio.clear(key);
    trio.run(10);

    const isCleared = trio.reply(id)?.kind === "cleared";
    const { store, slots } = trio.node("b");
    const isShown =
      slots.canServeAlone(slotOfKey(key)) && store.get(slotOfKey(key), key, trio.now.wallMs) !== undefined;
    expect({ isCleared, isShown }).not.toEqual({ isCleared: true, isShown: true });
  });

  test("set is not acknowledged in the first 10 ms", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b");
    for (const member of ["a", "b", "c"]) trio.put(member, { ...valued("v", 1), key });
    trio.held.add("b");

    const id = trio.write(key, setTo("w"), { attempt: 1, isDecidedHere: true });
    trio.run(10);

    expect(trio.reply(id)).toBeUndefined();
  });
});

describe("hints", () => {
  test("keeps slots flagged for an unreachable member, even after one notification", () => {
    const { hints, usable, options, store } = makeFixture(hashes);
    const b = "b" as MemberId;
    usable.delete("b");
    // Exceed the limit on handoff hints by one, so that b must copy that key's whole slot instead.
    for (let index = 0; index <= options.hintsPerTargetMax; index++) {
      const key = `key${index}`;
      store.merge(slotOfKey(key), entry({ key }), at(1_000).wallMs);
      hints.add(b, { key, slot: slotOfKey(key) }, at(1_000));
    }
    expect(hints.drain(b).slots).toHaveLength(1);
    // b reconnects briefly, and the notification sent to it is lost when it disconnects again.
    usable.add("b");
    hints.replay(at(2_000));
    usable.delete("b");

    hints.replay(at(3_000 + options.hintWindowMs));

    const slot = slotOfKey(`key${options.hintsPerTargetMax}`);
    expect(hints.drain(b).slots).toContain(slot);
  });
});
