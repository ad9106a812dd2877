import fc from "fast-check";
import { pack, unpack } from "msgpackr";
import { describe, expect, test } from "vitest";
import type { ValueFormat } from "../../../../src/core/messages/values.ts";
import {
  appendixOf,
  bareValue,
  dataVersionOf,
  freshUntil,
  hasLongHeader,
  hasMetadata,
  isLoadPlaceholder,
  isNegativeOrPlaceholder,
  isPinned,
  loadMsOf,
  type Metadata,
  staleMsOf,
  TAG_BYTES_MAX,
  TAGS_MAX,
  tagHashesOf,
  tagsOf,
  withAppendix,
  withDataVersion,
  withMetadata,
  withMetadataOf,
} from "../../../../src/core/shared/entry-metadata.ts";

const bytes = (maxLength: number) => fc.uint8Array({ maxLength });
const format = fc.constantFrom<ValueFormat>(0, 1, 2, 3);
const metadata: fc.Arbitrary<Metadata> = fc.record({
  staleMs: fc.oneof(fc.constant(0), fc.nat({ max: 2 ** 48 - 1 })),
  loadMs: fc.nat({ max: 2 ** 31 - 1 }),
  since: fc.maxSafeNat(),
  tags: fc.array(fc.record({ hash: fc.nat({ max: 2 ** 32 - 1 }), text: bytes(TAG_BYTES_MAX) }), {
    maxLength: TAGS_MAX,
  }),
});

describe("Entry metadata", () => {
  test("withMetadata round-trips both the metadata and the value", () => {
    fc.assert(
      fc.property(bytes(300), format, metadata, (value, inner, given) => {
        const wrapped = withMetadata(value, inner, given);

        expect(hasMetadata(0, wrapped)).toBe(true);
        expect(staleMsOf(wrapped)).toBe(given.staleMs);
        expect(loadMsOf(wrapped)).toBe(given.loadMs);
        expect(dataVersionOf({ format: 0, value: wrapped, version: 9 })).toBe(given.since || 9);
        expect(tagHashesOf(wrapped)).toEqual(given.tags.map(({ hash }) => hash));
        expect(tagsOf(wrapped)).toEqual(given.tags.map(({ text }) => text));
        expect(bareValue({ format: 0, value: wrapped })).toEqual({ format: inner, value });
      }),
    );
  });

  const tagsOfSize = (count: number, size: number): Metadata["tags"] =>
    Array.from({ length: count }, (_, hash) => ({ hash, text: new Uint8Array(size).fill(hash) }));

  test.each([
    [64, TAG_BYTES_MAX, false],
    [65, TAG_BYTES_MAX, true],
    [255, 60, false],
    [256, 1, true],
    [TAGS_MAX, TAG_BYTES_MAX, true],
  ])("keeps %i tags of %i bytes through every edit, with a long header: %s", (count, size, isLong) => {
    const tags = tagsOfSize(count, size);
    const given = { staleMs: 5, loadMs: 0, tags, isPinned: true };
    const empty = {
      format: 0,
      value: withMetadata(Uint8Array.of(1), 2, { ...given, isNegative: true }),
    } as const;
    const header = withAppendix(empty.value, Uint8Array.of(8, 9));
    const next = { format: 1, value: Uint8Array.of(65) } as const;

    const edited = withDataVersion(withDataVersion(withMetadataOf({ format: 0, value: header }, next), 7), 0);

    expect([isNegativeOrPlaceholder(empty), isLoadPlaceholder(empty)]).toEqual([true, false]);
    expect([hasLongHeader(edited), isNegativeOrPlaceholder(edited)]).toEqual([isLong, false]);
    expect([bareValue(edited), appendixOf(edited.value)]).toEqual([next, Uint8Array.of(8, 9)]);
    expect([isPinned(edited), staleMsOf(edited.value)]).toEqual([true, 5]);
    expect(tagHashesOf(edited.value)).toEqual(tags.map(({ hash }) => hash));
    expect(tagsOf(edited.value)).toEqual(tags.map(({ text }) => text));
  });

  test("withMetadata writes a long header in the layout that snapshots hold", () => {
    const wrapped = withMetadata(Uint8Array.of(65), 1, { staleMs: 2, loadMs: 3, tags: tagsOfSize(256, 1) });

    expect(Buffer.from(wrapped.subarray(0, 45)).toString("hex")).toBe(
      "c9 00000620 54 01 c0 000000000002 00000003 00 001d 0000000000000000 c1 01 0100 00000625 00000000 00000001".replaceAll(
        " ",
        "",
      ),
    );
    expect([...wrapped.subarray(-5)]).toEqual([1, 254, 1, 255, 65]);
  });

  test("hasMetadata is false for plain msgpack values and for other formats", () => {
    fc.assert(
      fc.property(fc.anything({ maxDepth: 2 }), (value) => {
        expect(hasMetadata(0, pack(value))).toBe(false);
      }),
    );
    expect(hasMetadata(2, withMetadata(new Uint8Array(3), 1, { staleMs: 0, loadMs: 0, tags: [] }))).toBe(
      false,
    );
    expect(hasMetadata(0, undefined)).toBe(false);
  });

  test("makes a plain msgpack decoder throw", () => {
    const wrapped = withMetadata(new Uint8Array([1, 2]), 2, { staleMs: 1, loadMs: 1, tags: [] });

    expect(() => unpack(wrapped)).toThrow(/extension/);
  });

  test("withMetadataOf carries the metadata over to a new value", () => {
    const tags = [{ hash: 9, text: new Uint8Array([65]) }];
    const before = {
      format: 0 as ValueFormat,
      value: withMetadata(new Uint8Array(2), 3, { staleMs: 5, loadMs: 1, tags }),
    };
    const next = { format: 1 as ValueFormat, value: new Uint8Array([7, 8, 9]) };

    const after = withMetadataOf(before, next);

    expect(bareValue(after)).toEqual(next);
    expect([staleMsOf(after.value), tagHashesOf(after.value)]).toEqual([5, [9]]);
    expect(withMetadataOf({ format: 2, value: new Uint8Array(1) }, next)).toBe(next);
  });

  test("freshUntil subtracts the stale period from the expiry, if the entry has both", () => {
    const value = withMetadata(new Uint8Array(2), 3, { staleMs: 50, loadMs: 1, tags: [] });

    expect(freshUntil({ expiresAt: 1_000, format: 0, value })).toBe(950);
    expect(freshUntil({ expiresAt: 0, format: 0, value })).toBe(0);
    expect(freshUntil({ expiresAt: 1_000, format: 2, value: new Uint8Array(9) })).toBe(1_000);
  });
});
