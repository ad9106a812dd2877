import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { tagChecksumOf, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import {
  type InvalidationRules,
  InvalidationTable,
  RULES_MAX,
} from "../../../../src/core/store/invalidation-table.ts";

const tagged = (...hashes: readonly number[]) =>
  withMetadata(new Uint8Array(1), 2, {
    staleMs: 0,
    loadMs: 0,
    tags: hashes.map((hash) => ({ hash, text: new Uint8Array([hash]) })),
  });
const rules = (over: Partial<InvalidationRules>): InvalidationRules => ({
  tags: [],
  prefixes: [],
  taggedVersion: 0,
  ...over,
});

describe("InvalidationTable", () => {
  test.each([
    ["a tag that it has", "k", tagged(1, 2), 20],
    ["a tag that it does not have", "k", tagged(3), 0],
    ["a prefix of its key", "user:1", new Uint8Array(1), 30],
    ["the prefix as its whole key", "user:", new Uint8Array(1), 30],
    ["a prefix that its key only resembles", "user", new Uint8Array(1), 0],
    ["the newest of a tag and a prefix", "user:1", tagged(2), 30],
  ])("versionFor returns the version for an entry and %s", (_, key, value, version) => {
    const invalidations = new InvalidationTable();
    invalidations.add(rules({ tags: [[2, 20]], prefixes: [["user:", 30]] }));

    expect(invalidations.versionFor(key, 0, value)).toBe(version);
  });

  test("add keeps the newest version of each rule, and returns whether it changed", () => {
    const invalidations = new InvalidationTable();

    const news = [20, 10, 20, 21].map((version) => invalidations.add(rules({ tags: [[1, version]] })));

    expect(news).toEqual([true, false, false, true]);
    expect(invalidations.versionFor("k", 0, tagged(1))).toBe(21);
  });

  test("since returns batches that bring another table up to date", () => {
    const change = fc.record({
      tags: fc.array(fc.tuple(fc.nat({ max: 9 }), fc.integer({ min: 1, max: 99 })), { maxLength: 4 }),
      prefixes: fc.array(fc.tuple(fc.constantFrom("", "a", "ab", "b"), fc.integer({ min: 1, max: 99 })), {
        maxLength: 2,
      }),
      taggedVersion: fc.constantFrom(0, 0, 0, 5),
    });
    fc.assert(
      fc.property(fc.array(change), fc.nat({ max: 9 }), (changes, knownCount) => {
        const [one, other] = [new InvalidationTable(), new InvalidationTable()];
        for (const each of changes.slice(0, knownCount)) for (const side of [one, other]) side.add(each);
        const { seq } = one;
        for (const each of changes.slice(knownCount)) one.add(each);

        for (const batch of one.since(seq, 2)) other.add(batch);

        for (const key of ["abc", "b", "x"]) {
          for (let hash = 0; hash < 10; hash++) {
            expect(other.versionFor(key, 0, tagged(hash))).toBe(one.versionFor(key, 0, tagged(hash)));
          }
        }
      }),
    );
  });

  test.each([
    ["its own checksum", tagChecksumOf(Uint8Array.of(1)), 20],
    ["no checksum", 0, 20],
    ["the checksum of another tag", 7, 0],
  ])("versionFor tells tags of one hash apart, given a rule with %s", (_, checksum, version) => {
    const invalidations = new InvalidationTable();

    invalidations.add(rules({ tags: [[1, 20]], checksums: [checksum] }));
    invalidations.add(rules({ tags: [[1, 30]], checksums: [8] }));

    expect(invalidations.versionFor("k", 0, tagged(1))).toBe(version);
  });

  const tooMany = rules({ tags: Array.from({ length: RULES_MAX + 1 }, (_, hash) => [hash, 10 + hash]) });

  test("scanEnded retires nothing that arrived during the scan", () => {
    const invalidations = new InvalidationTable();
    invalidations.scanBegan();
    invalidations.add(tooMany);

    invalidations.scanEnded(1e9);

    expect(invalidations.size).toBe(RULES_MAX + 1);
  });

  test("scanEnded retires the oldest rules except a flush, and since reports that only to a peer that lacks one", () => {
    const invalidations = new InvalidationTable();
    invalidations.add({ ...tooMany, prefixes: [["", 5]] });
    invalidations.scanBegan();

    invalidations.scanEnded(1e9);

    expect(invalidations.size).toBe(24_577);
    expect(invalidations.versionFor("k", 0, tagged(0))).toBe(5);
    expect(invalidations.since(8_192, 1_000)[0]?.retiredVersion).toBe(8_202);
    expect(invalidations.since(8_193, 1_000)[0]?.retiredVersion).toBe(0);
  });
});
