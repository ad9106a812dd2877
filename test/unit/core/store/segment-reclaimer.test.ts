// Tests which values a full store keeps when the workload changes.

import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { allSlots } from "../../../../src/base/ids.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { T0, TEST_HASHES, value } from "../../../support/contract/store-contract.ts";

const BYTES_MAX = 1_000_000;

/** An application that stores what it misses. */
class Application {
  readonly #store = new SegmentStore({ bytesMax: BYTES_MAX }, TEST_HASHES);
  #version = 0;

  /** Reads the keys in turn, and returns the share of hits. */
  read({ keys, bytes }: Values): number {
    let hits = 0;
    for (const key of keys) {
      if (this.#store.get(slotOfKey(key), key, T0) !== undefined) hits++;
      else this.#store.merge(slotOfKey(key), value(key, ++this.#version, { value: bytes }), T0);
    }
    return hits / keys.length;
  }

  /** Counts the keys that are stored, without reading them. */
  held({ keys }: Values): number {
    return keys.filter((key) => this.#store.peek(slotOfKey(key), key) !== undefined).length;
  }
}

interface Values {
  readonly keys: readonly string[];
  readonly bytes: Uint8Array;
}

/** Values of this size that need about this share of the store. */
function valuesOf(prefix: string, { size, share }: Readonly<Record<"size" | "share", number>>): Values {
  const length = Math.floor((BYTES_MAX * share) / (size + 100));
  return { keys: Array.from({ length }, (_, index) => `${prefix}:${index}`), bytes: new Uint8Array(size) };
}

function fullOfPopular(size: number): { readonly application: Application; readonly popular: Values } {
  const application = new Application();
  const popular = valuesOf("popular", { size, share: 0.8 });
  for (let round = 0; round < 4; round++) application.read(popular);
  return { application, popular };
}

describe("SegmentStore's eviction", () => {
  test.each([
    [1_500, 1_500],
    [20_000, 1_500],
    [20_000, 100],
    [100, 20_000],
  ])("replaces unread values of %i bytes by values of %i bytes that are read in turn", (before, size) => {
    const { application } = fullOfPopular(before);
    const fresh = valuesOf("fresh", { size, share: 0.5 });

    for (let round = 0; round < 7; round++) application.read(fresh);

    expect(application.read(fresh)).toBeGreaterThan(0.95);
  });

  test("evicts most once popular values when no new value is ever read again", () => {
    const { application, popular } = fullOfPopular(1_500);

    // Three passes through the main queue use up the use counts, and the fourth evicts.
    application.read(valuesOf("scan", { size: 1_500, share: 4 * 8 + 1 }));

    expect(application.held(popular) / popular.keys.length).toBeLessThan(0.2);
  });

  test("keeps popular values through a scan of five times its size", () => {
    const { application, popular } = fullOfPopular(1_500);

    application.read(valuesOf("scan", { size: 1_500, share: 5 }));

    expect(application.held(popular) / popular.keys.length).toBeGreaterThan(0.95);
  });

  test.each([0.2, 0.5])(
    "keeps values that were read once and fill %d of it through a scan of its size",
    (share) => {
      const application = new Application();
      const used = valuesOf("used", { size: 100, share });
      application.read(used);
      application.read(used);

      application.read(valuesOf("scan", { size: 1_500, share: 1 }));

      expect(application.held(used)).toBe(used.keys.length);
    },
  );
});

test.each([4, 10])("a full store has room for one slot in %i again after it has dropped them", (every) => {
  const store = new SegmentStore({ bytesMax: 8 * BYTES_MAX }, TEST_HASHES);
  for (let index = 1; index < 40_000; index++)
    store.merge(slotOfKey(`${index}`), value(`${index}`, index, { value: new Uint8Array(200) }), T0);
  const held = store.stats().entries;
  const slots = allSlots().filter((slot) => slot % every === 0);
  const moved = slots.flatMap((slot) => [...store.entries(slot)]);

  for (const slot of slots) store.drop(slot);
  store.sweep(T0, 100_000);
  for (const entry of moved) store.merge(slotOfKey(entry.key), entry, T0, { cold: true });

  expect(store.stats().entries / held).toBeGreaterThan(0.98);
});
