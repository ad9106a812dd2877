import fc from "fast-check";
import { expect, test } from "vitest";
import { databasePrefix } from "../../../src/base/keys/redis-key-encoding.ts";
import { abbreviated, keyOfText, textOfKey, textOfPrefix } from "../../../src/dashboard/key-text.ts";
import { budget } from "../../support/budget.ts";

test.each([
  ["a\nb", String.raw`a\u000ab`],
  [String.raw`a\u000ab`, String.raw`a\u005cu000ab`],
  [String.raw`{"name":"Ren\u00e9"} C:\users`, String.raw`{"name":"Ren\u00e9"} C:\users`],
  [`${databasePrefix(3)}a`, "(db 3) a"],
  ["(db 3) a", String.raw`\u0028db 3) a`],
])("textOfKey prints %j as %s", (key, text) => {
  expect(textOfKey(key)).toBe(text);
});

test("keyOfText returns the key that textOfKey printed, whatever escapes it imitates", () => {
  const piece = fc.constantFrom(
    ..."\\ u 000a 005c 0028 00e9 \n \u202e ( a 😀".split(" "),
    "(db 1) ",
    "(db 16) ",
  );
  fc.assert(
    fc.property(fc.nat(15), fc.array(piece), (database, pieces) => {
      for (const key of [pieces.join(""), databasePrefix(database) + pieces.join("")])
        expect(keyOfText(textOfKey(key))).toBe(key);
    }),
    { numRuns: budget(2_000) },
  );
});

test.each([
  ["user:", "user:"],
  ["%ns/acme:", "acme"],
  ["app:%ns/a%3Ab%25/v%3A%/%zz\n:", String.raw`app: › a:b% › v: › %zz\u000a`],
])("textOfPrefix prints %j as %s", (prefix, text) => {
  expect(textOfPrefix(prefix)).toBe(text);
});

test("abbreviated keeps a key's namespace whole", () => {
  const namespace = `app:%ns/${"tenant".repeat(10)}/eu:`;

  expect(abbreviated([namespace + "k".repeat(99)])).toEqual([
    `${namespace}${"k".repeat(14)}…${"k".repeat(14)}`,
  ]);
});

test("abbreviated keeps short texts, and of long ones the ends and where they differ", () => {
  const long = (first: string, second: string) =>
    `https://${"a".repeat(99)}${first}${"b".repeat(99)}${second}${"c".repeat(99)}`;

  expect(abbreviated(["short", long("1", "1"), long("1", "2"), long("2", "1")])).toEqual([
    "short",
    "https://aaaaaa…aaaaa1bbbbb…bbbbb1ccccc…cccccccccccccc",
    "https://aaaaaa…aaaaa1bbbbb…bbbbb2ccccc…cccccccccccccc",
    "https://aaaaaa…aaaaa2bbbbb…cccccccccccccc",
  ]);
});
