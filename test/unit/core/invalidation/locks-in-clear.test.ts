// Tests that a clear keeps a held lock, and does not bring back a released one.

import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { forgettingVersion } from "../../../../src/core/replica/clear-after-majority-loss.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, version } from "../fixture.ts";
import { Trio } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const KEY = "{job}lock:a";
const SLOT = slotOfKey(KEY);
const value = withMetadata(Uint8Array.of(1), 2, { staleMs: 0, loadMs: 0, tags: [], isEvictionExempt: true });
const LOCK = entry({ key: KEY, version: version(1), format: 0, value });
const { wallMs } = at(0);

describe("A store", () => {
  function storeWithLock(): SegmentStore {
    const store = new SegmentStore({ bytesMax: 1_000_000 }, hashes);
    store.merge(SLOT, LOCK, wallMs);
    for (let index = 0; index < 20; index++)
      store.merge(SLOT, entry({ key: `{job}${index}`, version: version(2) }), wallMs);
    return store;
  }

  const keysIn = (store: SegmentStore): string[] =>
    [...store.entries(SLOT)].filter((each) => each.value !== undefined).map(({ key }) => key);

  test("keeps only the lock when its slot is cleared", () => {
    const store = storeWithLock();

    store.clear(SLOT, version(5));

    expect(keysIn(store)).toEqual([KEY]);
  });

  test("keeps only the lock when its prefix is invalidated", () => {
    const store = storeWithLock();

    store.invalidate({ tags: [], prefixes: [["{job}", version(5)]], taggedVersion: 0 });

    expect(keysIn(store)).toEqual([KEY]);
  });

  test("takes a missed lock after a clear, but neither keeps nor takes it after a lost majority", () => {
    const store = new SegmentStore({ bytesMax: 1_000_000 }, hashes);
    store.clear(SLOT, version(5));
    expect(store.merge(SLOT, LOCK, wallMs).status).toBe("newer");
    expect(store.merge(SLOT, LOCK, wallMs, { belowFloor: true }).status).toBe("stored");

    store.clear(SLOT, forgettingVersion(wallMs + 1_000));

    expect(keysIn(store)).toEqual([]);
    expect(store.merge(SLOT, LOCK, wallMs, { belowFloor: true }).status).toBe("newer");
  });
});

describe.each(["a", "b", "c"])("After a clear, a caller of a lock that is only", (odd) => {
  function take(holders: readonly string[]): unknown {
    const trio = new Trio(hashes);
    for (const holder of holders) trio.put(holder, LOCK);
    for (const { store } of trio.nodes.values()) store.clear(SLOT, version(5));
    const id = trio.write(KEY, {
      type: "set",
      value,
      format: 0,
      ttlMs: 0,
      condition: "absent",
      ifVersion: 0,
    });
    trio.run(3_000);
    return trio.reply(id);
  }

  test(`missing on ${odd} is refused`, () => {
    expect(take(["a", "b", "c"].filter((each) => each !== odd))).toMatchObject({ outcome: false });
  });

  test(`on ${odd}, which has missed its release, gets it`, () => {
    expect(take([odd])).toMatchObject({ outcome: true });
  });
});

test("a quorum read after a clear fails, and keeps the lock, while the replica that would decide is down", () => {
  const trio = new Trio(hashes);
  for (const holder of ["a", "c"]) trio.put(holder, LOCK);
  for (const { store } of trio.nodes.values()) store.clear(SLOT, version(5));
  trio.lose("c");

  const id = trio.get(KEY, "quorum");
  trio.run(3_000);

  expect(trio.reply(id)?.kind).toBe("failed");
  expect(trio.entryIn("a", KEY)?.value).toEqual(value);
});
