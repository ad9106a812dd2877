// Tests which values a full store keeps when some are marked as evicted last, or sheltered.

import fc from "fast-check";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { allSlots } from "../../../../src/base/ids.ts";
import { VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import {
  copySourceOf,
  isEvictedLast,
  isSheltered,
  loadMsOf,
  loadPlaceholder,
  type Metadata,
  markAsCopy,
  withDataVersion,
  withMetadata,
  withoutCopyMark,
} from "../../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { budget, IS_QUICK_TIER } from "../../../support/budget.ts";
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
const SHELTERED = bytesWith({ isSheltered: true });

let version = 0;

class Filler {
  readonly store: SegmentStore;

  constructor(bytesMax = BYTES_MAX) {
    this.store = new SegmentStore({ bytesMax }, TEST_HASHES);
  }

  /** Writes new keys that take about this share of the store. Every write must succeed. */
  write(bytes: Uint8Array, share: number, expiresAt = 0): readonly string[] {
    return Array.from({ length: (BYTES_MAX * share) / (bytes.length + 70) }, () =>
      this.set(`key:${version}`, bytes, expiresAt),
    );
  }

  set(key: string, bytes: Uint8Array, expiresAt = 0): string {
    const entry = value(key, ++version, { format, value: bytes, expiresAt });
    const { status } = this.store.merge(slotOfKey(key), entry, T0);
    if (status !== "stored") expect.unreachable(status);
    return key;
  }

  /** Reads the keys, and returns those that missed. */
  missing(keys: readonly string[]): readonly string[] {
    return keys.filter((key) => this.store.get(slotOfKey(key), key, T0) === undefined);
  }

  read(keys: readonly string[], times: number): readonly string[] {
    for (let count = 0; count < times; count++) this.missing(keys);
    return keys;
  }

  /** Counts no use. */
  has(key: string): boolean {
    return this.store.head(slotOfKey(key), key) !== undefined;
  }
}

/** New keys that take a percentage of the store. */
const batchesOf = (...kinds: Partial<Metadata>[]) =>
  fc.record({
    kind: fc.constantFrom(...kinds),
    size: fc.constantFrom(100, 900, 3_000),
    percent: fc.integer({ min: 1, max: 30 }),
  });
const batches = batchesOf({}, { isEvictedLast: true }, { isSheltered: true });

test("a marked value is never evicted before an unmarked one with the same use", () => {
  const steps = fc.record({ batch: batches, reads: fc.nat(3), twinReads: fc.nat(3), revisit: fc.nat(60) });
  const property = fc.property(fc.array(steps, { minLength: 15, maxLength: 40 }), (plan) => {
    const filler = new Filler();
    const twins: (readonly string[])[] = [];
    for (const { batch, reads, twinReads, revisit } of plan) {
      twins.push([filler.set(`key:${version}`, LAST), filler.set(`key:${version}`, ORDINARY)]);
      filler.read(twins.at(-1)!, twinReads);
      filler.read(twins[revisit] ?? [], 1);
      for (let done = 0; done < batch.percent; done++) {
        filler.read(filler.write(bytesWith(batch.kind, batch.size), 0.01), reads);
        const wronged = twins.find(([marked, unmarked]) => filler.has(unmarked!) && !filler.has(marked!));
        if (wronged !== undefined) expect.unreachable(`step ${twins.indexOf(wronged)} lost its marked value`);
      }
    }
  });

  fc.assert(property, { numRuns: budget(150, 8) });
});

test("a sheltered value is never evicted before unmarked ones with the same use", () => {
  const steps = fc.record({ batch: batches, reads: fc.nat(3), twinReads: fc.nat(3) });
  const property = fc.property(fc.array(steps, { minLength: 15, maxLength: 40 }), (plan) => {
    const filler = new Filler();
    const triplets: (readonly string[])[] = [];
    for (const { batch, reads, twinReads } of plan) {
      // It shares its segment, and so its turn, with at least one of its neighbours.
      const keys = [ORDINARY, SHELTERED, ORDINARY].map((bytes) => filler.set(`key:${version}`, bytes));
      triplets.push(filler.read(keys, twinReads));
      for (let done = 0; done < batch.percent; done++) {
        filler.read(filler.write(bytesWith(batch.kind, batch.size), 0.01), reads);
        const wronged = triplets.findIndex(
          ([a, b, c]) => filler.has(a!) && !filler.has(b!) && filler.has(c!),
        );
        if (wronged >= 0) expect.unreachable(`step ${wronged} lost its sheltered value`);
      }
    }
  });

  fc.assert(property, { numRuns: budget(100, 8) });
});

test("sheltered and ordinary values, however they are used, evict no idle marked value", () => {
  const steps = fc.record({ batch: batchesOf({}, { isSheltered: true }), reads: fc.nat(3) });
  const idle = fc.record({ percent: fc.integer({ min: 1, max: 45 }), reads: fc.nat(1) });
  const property = fc.property(idle, fc.array(steps, { minLength: 15, maxLength: 30 }), (sessions, plan) => {
    const filler = new Filler();
    const marked = filler.read(filler.write(LAST, sessions.percent / 100), sessions.reads);

    for (const { batch, reads } of plan)
      for (let done = 0; done < batch.percent; done++)
        filler.read(filler.write(bytesWith(batch.kind, batch.size), 0.01), reads);

    expect(filler.missing(marked).length).toBe(0);
  });

  fc.assert(property, { numRuns: budget(100, 8) });
});

test.each([0, 2])(
  "a store keeps unread sheltered values while others with %i reads pass through",
  (reads) => {
    const filler = new Filler();
    const sheltered = filler.write(SHELTERED, 0.06);

    for (let round = 0; round < 100; round++) filler.read(filler.write(ORDINARY, 0.05), reads);
    filler.write(LAST, 3);

    expect(filler.missing(sheltered)).toEqual([]);
  },
);

test("sheltered values that are no longer used leave most of the store to a new working set", () => {
  const filler = new Filler();
  for (let round = 0; round < 40; round++) filler.read(filler.write(SHELTERED, 0.05), 1);

  const used = filler.write(ORDINARY, 0.6);
  for (let round = 0; round < 20; round++) for (const key of filler.missing(used)) filler.set(key, ORDINARY);

  expect(filler.missing(used).length).toBe(0);
});

test("values that are used once, marked or not, push out no value in use", () => {
  const inUse = fc.record({
    percent: fc.integer({ min: 1, max: 55 }),
    markedShare: fc.constantFrom(0, 0.3, 1),
  });
  const floods = fc.array(batches, { minLength: 15, maxLength: 30 });
  const property = fc.property(inUse, floods, fc.nat(5), ({ percent, markedShare }, flood, earlier) => {
    const filler = new Filler();
    for (const batch of flood.slice(0, earlier)) filler.write(bytesWith(batch.kind, batch.size), 0.05);
    const used = [
      ...filler.read(filler.write(LAST, (percent / 100) * markedShare), 3),
      ...filler.read(filler.write(ORDINARY, (percent / 100) * (1 - markedShare)), 3),
    ];

    for (const batch of flood) filler.write(bytesWith(batch.kind, batch.size), batch.percent / 100);

    expect(filler.missing(used).length).toBe(0);
  });

  fc.assert(property, { numRuns: budget(150, 8) });
});

test.each([
  { how: "by a load", first: loadPlaceholder(1), expiresAt: T0 + 60_000 },
  { how: "and then given a TTL", first: LAST, expiresAt: 0 },
])("values that are written $how count as used once", ({ first, expiresAt }) => {
  const filler = new Filler();
  const used = [LAST, ORDINARY].flatMap((bytes) => filler.read(filler.write(bytes, 0.1), 3));

  for (let index = 0; index < 5_000; index++)
    filler.set(filler.set(`new:${index}`, first, expiresAt), first === LAST ? LAST : ORDINARY, T0 + 60_000);

  expect(filler.missing(used)).toEqual([]);
});

test.each([900, 20_000])(
  "a store keeps unread marked values of %i bytes while others pass through",
  (size) => {
    const filler = new Filler();
    const marked = filler.write(bytesWith({ isEvictedLast: true }, size), 0.55);

    for (let round = 0; round < 50; round++) filler.read(filler.write(ORDINARY, 0.1), 2);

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

test("the search for room for a large value spares popular values when marked ones were read once", {
  skip: IS_QUICK_TIER,
}, () => {
  const filler = new Filler(32 * BYTES_MAX);
  const popular = filler.write(ORDINARY, 2);
  const [small, large] = [2_000, 900_000].map((size) => bytesWith({ isEvictedLast: true }, size));

  for (let round = 0; round < 40; round++) {
    filler.read(popular, 1);
    filler.read(filler.write(small!, 1.2), 1);
    filler.set(`large:${round}`, large!);
  }

  expect(filler.missing(popular).length).toBe(0);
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

test("a sheltered value stays so with a data version, and one that was loaded in 1 ms is not sheltered", () => {
  expect(isSheltered(withDataVersion({ format, value: SHELTERED }, 5))).toBe(true);
  const loaded = { format, value: bytesWith({ loadMs: 1, since: 5 }) };
  expect([loaded, withDataVersion(loaded, 0), withDataVersion(loaded, 7)].filter(isSheltered)).toEqual([]);
});

test("the mark changes no other field of the header, and outlasts a copy mark and a data version", () => {
  const bytes = bytesWith({ isEvictedLast: true, loadMs: 7 });
  expect(loadMsOf(bytes)).toBe(7);

  markAsCopy(bytes, { version: 5, sharedLength: 3 });
  const stored = withDataVersion({ format, value: withoutCopyMark(bytes, 5) }, 0);

  expect(copySourceOf({ format, value: bytes })).toEqual({ version: 5, sharedLength: 3 });
  expect(isEvictedLast(stored)).toBe(true);
});
