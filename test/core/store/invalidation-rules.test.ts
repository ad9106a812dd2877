import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { type InvalidationRules, Invalidations } from "../../../src/core/store/invalidation-rules.ts";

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

describe("Invalidations", () => {
  test.each([
    ["a tag that it has", "k", tagged(1, 2), 20],
    ["a tag that it does not have", "k", tagged(3), 0],
    ["a prefix of its key", "user:1", new Uint8Array(1), 30],
    ["the prefix as its whole key", "user:", new Uint8Array(1), 30],
    ["a prefix that its key only resembles", "user", new Uint8Array(1), 0],
    ["the newest of a tag and a prefix", "user:1", tagged(2), 30],
  ])("end an entry by %s", (_, key, value, version) => {
    const invalidations = new Invalidations();
    invalidations.add(rules({ tags: [[2, 20]], prefixes: [["user:", 30]] }));

    expect(invalidations.versionFor(key, 0, value)).toBe(version);
  });

  test("keep the newest version of each rule, and return whether it changed", () => {
    const invalidations = new Invalidations();

    const news = [20, 10, 20, 21].map((version) => invalidations.add(rules({ tags: [[1, version]] })));

    expect(news).toEqual([true, false, false, true]);
    expect(invalidations.versionFor("k", 0, tagged(1))).toBe(21);
  });

  test("tell others everything since a change, in batches, so that they know the same", () => {
    const change = fc.record({
      tags: fc.array(fc.tuple(fc.nat({ max: 9 }), fc.integer({ min: 1, max: 99 })), { maxLength: 4 }),
      prefixes: fc.array(fc.tuple(fc.constantFrom("", "a", "ab", "b"), fc.integer({ min: 1, max: 99 })), {
        maxLength: 2,
      }),
      taggedVersion: fc.constantFrom(0, 0, 0, 5),
    });
    fc.assert(
      fc.property(fc.array(change), fc.nat({ max: 9 }), (changes, knownCount) => {
        const [one, other] = [new Invalidations(), new Invalidations()];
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

  test("past their bound end more than was asked for, and never less", () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat({ max: 30 }), fc.nat({ max: 30 })), { minLength: 9 }), (pairs) => {
        const small = new Invalidations(8);
        const large = new Invalidations();
        for (const [index, [tag, name]] of pairs.entries()) {
          const rule = rules({ tags: [[tag, index + 1]], prefixes: [[`p${name}`, index + 1]] });
          for (const side of [small, large]) side.add(rule);
        }

        for (let tag = 0; tag <= 30; tag++) {
          const entry = [`p${tag}`, 0, tagged(tag)] as const;
          expect(small.versionFor(...entry)).toBeGreaterThanOrEqual(large.versionFor(...entry));
        }
      }),
    );
  });
});
