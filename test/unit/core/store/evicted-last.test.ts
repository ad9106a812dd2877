// Tests which values a full store keeps when some are marked as evicted last.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { allSlots } from "../../../../src/base/ids.ts";
import { VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import {
  copySourceOf,
  isEvictedLast,
  loadMsOf,
  type Metadata,
  markAsCopy,
  withDataVersion,
  withMetadata,
  withoutCopyMark,
} from "../../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { T0, TEST_HASHES, value } from "../../../support/contract/store-contract.ts";

const BYTES_MAX = 1_000_000;
const format = VALUE_FORMAT.msgpack;

function bytesWith(metadata: Partial<Metadata>, size = 900): Uint8Array {
  return withMetadata(new Uint8Array(size), VALUE_FORMAT.bytes, {
    staleMs: 0,
    loadMs: 0,
    tags: [],
    ...metadata,
  });
}

const ORDINARY = bytesWith({});
const LAST = bytesWith({ isEvictedLast: true });

let version = 0;

class Filler {
  readonly store = new SegmentStore({ bytesMax: BYTES_MAX }, TEST_HASHES);

  /** Writes new keys that take about this share of the store. Every write must succeed. */
  write(bytes: Uint8Array, share: number): readonly string[] {
    return Array.from({ length: (BYTES_MAX * share) / (bytes.length + 70) }, () => {
      const key = `key:${++version}`;
      const entry = value(key, version, { format, value: bytes });
      expect(this.store.merge(slotOfKey(key), entry, T0).status).toBe("stored");
      return key;
    });
  }

  missing(keys: readonly string[]): readonly string[] {
    return keys.filter((key) => this.store.get(slotOfKey(key), key, T0) === undefined);
  }
}

test.each([900, 20_000])(
  "a store keeps unread marked values of %i bytes while others pass through",
  (size) => {
    const filler = new Filler();
    const marked = filler.write(bytesWith({ isEvictedLast: true }, size), 0.55);

    for (let round = 0; round < 50; round++) filler.missing(filler.write(ORDINARY, 0.1));

    expect(filler.missing(marked)).toEqual([]);
  },
);

test("a flood of marked values spares those in use, and leaves room for ordinary and pinned values", () => {
  const filler = new Filler();
  const [used, unused] = [filler.write(LAST, 0.1), filler.write(LAST, 0.1)];

  for (let round = 0; round < 30; round++) {
    filler.write(LAST, 0.1);
    filler.missing(used);
  }
  const ordinary = filler.write(ORDINARY, 0.15);

  expect(filler.missing([...used, ...ordinary])).toEqual([]);
  expect(filler.missing(unused)).toEqual(unused);
  expect(filler.missing(filler.write(bytesWith({ isPinned: true }), 0.5))).toEqual([]);
});

test("a marked value stays marked when it is copied in packed form, as from a snapshot", () => {
  const [source, target] = [new Filler(), new Filler()];
  const marked = source.write(bytesWith({ isEvictedLast: true }, 100), 0.3);
  for (const slot of allSlots())
    source.store.pack(slot, {
      isFull: false,
      entry: () => expect.unreachable(),
      packed(entry) {
        if (target.store.mergePacked(slot, entry, T0)) return;
        for (const whole of source.store.entries(slot)) target.store.merge(slot, whole, T0, { cold: true });
      },
    });

  for (let round = 0; round < 50; round++) target.missing(target.write(ORDINARY, 0.1));

  expect(target.missing(marked)).toEqual([]);
});

test("the mark changes no other field of the header, and outlasts a copy mark and a data version", () => {
  const bytes = bytesWith({ isEvictedLast: true, loadMs: 7 });
  expect(loadMsOf(bytes)).toBe(7);

  markAsCopy(bytes, { version: 5, sharedLength: 3 });
  const stored = withDataVersion({ format, value: withoutCopyMark(bytes, 5) }, 0);

  expect(copySourceOf({ format, value: bytes })).toEqual({ version: 5, sharedLength: 3 });
  expect(isEvictedLast(stored)).toBe(true);
});
