import { expect, test } from "vitest";
import { mergeSession } from "../../../src/adapters/internal/session-merge.ts";

const sessionOf = (fields: object) => ({ cookie: {}, ...fields });

// What the request loaded, what it saves, what another request has stored, and the result.
test.each<[string, object, object, object, object]>([
  ["both changes of different fields", { a: 1, b: 1 }, { a: 2, b: 1 }, { a: 1, b: 2 }, { a: 2, b: 2 }],
  ["both deletions", { a: 1, b: 1, c: 1 }, { b: 1, c: 1 }, { a: 1, c: 1 }, { c: 1 }],
  ["both nested changes", { u: { a: 1 } }, { u: { a: 1, b: 1 } }, { u: { a: 2 } }, { u: { a: 2, b: 1 } }],
  ["the later change of one field", { a: 1 }, { a: 2 }, { a: 3 }, { a: 2 }],
  ["the later array whole", { a: [1] }, { a: [1, 2] }, { a: [1, 3] }, { a: [1, 2] }],
  ["the later new object whole", {}, { u: { id: 1 } }, { u: { id: 2, admin: true } }, { u: { id: 1 } }],
  ["a logout after a nested change", { u: { a: 1 } }, { u: null }, { u: { a: 2 } }, { u: null }],
  ["a null before a nested change", { u: { a: 1 } }, { u: { a: 2 } }, { u: null }, { u: null }],
  ["a false before a nested change", { u: { a: 1 } }, { u: { a: 2 } }, { u: false }, { u: false }],
  ["a deletion before a change", { token: 1 }, { token: 2 }, {}, {}],
  ["a login after the deletion of a null", { u: null }, { u: "ada" }, {}, { u: "ada" }],
  ["a deleted field that Object also has", { constructor: 1 }, { constructor: 1, a: 1 }, {}, { a: 1 }],
  [
    "the date of another request's new maxAge, when its own has only drifted",
    { cookie: { originalMaxAge: 60_000, expires: "first" } },
    { cookie: { originalMaxAge: 59_999, expires: "own" } },
    { cookie: { originalMaxAge: 90_000, expires: "other" } },
    { cookie: { originalMaxAge: 90_000, expires: "other" } },
  ],
])("mergeSession keeps %s", (_, base, own, stored, expected) => {
  const merged = mergeSession({ base: sessionOf(base), own: sessionOf(own), stored: sessionOf(stored) });

  expect(JSON.stringify(merged)).toBe(JSON.stringify(sessionOf(expected)));
});

test("mergeSession treats __proto__ as an ordinary field", () => {
  const own = JSON.parse('{"cookie":{},"__proto__":{"admin":true}}');

  const merged = mergeSession({ base: sessionOf({}), own, stored: sessionOf({ a: 1 }) });

  expect(JSON.stringify(merged)).toBe('{"cookie":{},"a":1,"__proto__":{"admin":true}}');
});
