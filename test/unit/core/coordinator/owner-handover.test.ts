import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { Trio } from "../trio.ts";

test.each([
  { owner: "has just joined", before: ["a", "c"], isApplied: false },
  { owner: "was a member before", before: ["a", "b", "c"], isApplied: true },
])(
  "an async increment passes over an owner without a link that $owner: $isApplied",
  async ({ before, isApplied }) => {
    const hashes = await loadHashes();
    const trio = new Trio(hashes);
    const key = trio.keyOf("b", "a");
    const members = before.map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
    trio.a.change.previousRing = Ring.build(members, ringParameters(3), hashes);
    trio.lose("b");
    trio.lost.add("b");

    trio.write(key, { type: "increment", by: 1, ttlMs: 0 }, { write: "async" });
    trio.run(30);

    expect(trio.a.store.peek(slotOfKey(key), key) !== undefined).toBe(isApplied);
  },
);
