import fc from "fast-check";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { isWithin, nameWithin, storedName, storedStartOf } from "../../../../src/base/keys/nested-names.ts";
import { ClientStats } from "../../../../src/client/calls/client-stats.ts";
import { namespacePrefix, ownTags, storedTag } from "../../../../src/client/calls/namespaces.ts";
import { budget } from "../../../support/budget.ts";

type Path = readonly (readonly [view: string, name: string])[];

/** The prefix after `view(...).namespace(...)` for each pair. */
const prefixOf = (path: Path): string =>
  path.reduce(
    (namespace, [view, name]) => namespacePrefix(name, { prefix: namespace + view, namespace }),
    "",
  );

test.each<[Path, string]>([
  [[["", "acme"]], "%ns/acme:"],
  [[["app:", "a:b/{é}%"]], "app:%ns/a%3Ab%2F%7Bé%7D%25:"],
  [
    [
      ["", "acme"],
      ["", "eu"],
    ],
    "%ns/acme/eu:",
  ],
  [
    [
      ["", "acme"],
      ["v:", "eu"],
    ],
    "%ns/acme/v%3A%/eu:",
  ],
  [[["", "a".repeat(101)]], "%ns/%=nQeTOXmRtXqZoHxua0qSuraNv2BTRc0Lh_OFpEinJrw:"],
])("namespacePrefix keeps the stored form of %j", (path, prefix) => {
  expect(prefixOf(path)).toBe(prefix);
});

test("no namespace's prefix begins with another's, for all short paths of troublesome names", () => {
  const names = ["a", "a:", "a%3A", "a/a", "a%/a", "a%", "%ns/a", "ns", ":", "/", "%", "a".repeat(99)];
  const steps = ["", "a", "a:", "%", "%ns"].flatMap((view) => names.map((name) => [view, name] as const));
  const paths = steps.flatMap((first) => [
    [first],
    ...steps.flatMap((second) => [
      [first, second],
      [first, second, steps[0]!],
    ]),
  ]);

  const sorted = paths.map(prefixOf).sort();

  expect(sorted.filter((prefix, index) => sorted[index + 1]?.startsWith(prefix))).toEqual([]);
});

test("isWithin finds a key in exactly the caches that it was made from, and storedName reverses its name there", () => {
  const text = fc.string({
    unit: fc.constantFrom("a", "%", "/", ":", "{", "%25", "ns"),
    minLength: 1,
    maxLength: 3,
  });
  const step = fc.tuple(fc.constantFrom("", "a", "a:", "a/", "%"), text);
  const path = fc.array(step, { minLength: 1, maxLength: 3 });

  fc.assert(
    fc.property(path, path, text, (own, other, key) => {
      const stored = prefixOf(own) + key;
      for (const [depth, [view]] of own.entries()) {
        const prefix = prefixOf(own.slice(0, depth)) + view;
        expect(storedName(nameWithin(stored, prefix)!)).toBe(stored);
        expect(stored.startsWith(storedStartOf(prefix))).toBe(true);
      }
      const isAncestor = JSON.stringify(own.slice(0, other.length)) === JSON.stringify(other);
      expect(isWithin(stored, prefixOf(other))).toBe(isAncestor);
    }),
    { numRuns: budget(2_000) },
  );
});

test("storedTag fits any tag into the limit, and accepts what ownTags returns", () => {
  const text = (maxLength: number) =>
    fc.string({ unit: fc.constantFrom("a", "é", ":"), minLength: 1, maxLength, size: "max" });

  fc.assert(
    fc.property(text(50), text(80), text(127), (view, name, tag) => {
      const namespace = prefixOf([[view, name]]);
      const stored = storedTag(tag, namespace);

      expect(Buffer.byteLength(stored)).toBeLessThanOrEqual(255);
      expect(ownTags([stored, "foreign"], namespace).map((own) => storedTag(own, namespace))).toEqual([
        stored,
      ]);
    }),
    { numRuns: budget(1_000) },
  );
});

test("a name with braces does not put its keys into one slot", () => {
  const prefix = prefixOf([["", "{acme}"]]);

  expect(slotOfKey(`${prefix}1`)).not.toBe(slotOfKey(`${prefix}2`));
});

test.each<[string, string, unknown]>([
  ["name", "", ""],
  ["name", "", 7],
  ["name", "", undefined],
  ["name", "", "\ud800"],
  ["prefix", "%ns/a:", "b"],
  ["prefix", "v".repeat(101), "b"],
])("namespacePrefix refuses the %s of %j and %j", (argument, view, name) => {
  expect(() => prefixOf([[view, name as string]])).toThrow(`Argument ${argument} must be`);
});

test("ClientStats forgets the least recent namespace beyond 10,000, and keeps the total", () => {
  const total = new ClientStats();

  for (let index = 0; index <= 10_000; index++) total.ofNamespace(`${index}`).read(true);

  expect([total.ofNamespace("1"), total.ofNamespace("0"), total].map((each) => each.snapshot().hits)).toEqual(
    [1, 0, 10_001],
  );
});
