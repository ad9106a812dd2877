import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import {
  forgetSlot,
  forgettingVersion,
  mayBeHeldUnseen,
} from "../../../../src/core/replica/clear-after-majority-loss.ts";
import { asPinned, LOCK_KEPT_MS, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { WALL_MS } from "../fixture.ts";
import { Trio } from "../trio.ts";

const LEASE_MS = 10_000;
const ttlMs = LEASE_MS + LOCK_KEPT_MS;
const bytes = new Uint8Array(4);
const exempt = withMetadata(bytes, 2, { staleMs: 0, loadMs: 0, tags: [], isEvictionExempt: true });
const plain = { format: 2, value: bytes } as const;
const lock = { ...asPinned(plain), value: exempt, ttlMs };
const forgotten = forgettingVersion(WALL_MS);

describe("a slot that was cleared after the loss of a majority", () => {
  test("grants a lock only after one lease", () => {
    expect(mayBeHeldUnseen(forgotten, lock, WALL_MS + LEASE_MS - 1)).toBe(true);
    expect(mayBeHeldUnseen(forgotten, lock, WALL_MS + LEASE_MS)).toBe(false);
  });

  test.each([
    ["a plain value", plain],
    ["a pinned value", asPinned(plain)],
  ])("accepts %s at once", (_name, value) => {
    expect(mayBeHeldUnseen(forgotten, { ...value, ttlMs }, WALL_MS)).toBe(false);
  });
});

test.each([
  { before: "the loss of a majority and then a clear", isLost: true, kind: "failed" },
  { before: "only a clear", isLost: false, kind: "written" },
])("a lock's write is answered with $kind after $before", async ({ isLost, kind }) => {
  const trio = new Trio(await loadHashes());
  const key = trio.keyOf("a");
  for (const { store } of isLost ? trio.nodes.values() : [])
    forgetSlot(store, slotOfKey(key), forgettingVersion(trio.now.wallMs));
  trio.run(100);
  expect(trio.reply(trio.clear(key))?.kind).toBe("cleared");

  const id = trio.write(key, { type: "set", ...lock, condition: "absent", ifVersion: 0 });
  trio.run(100);

  expect(trio.reply(id)?.kind).toBe(kind);
});
