import { expect, test } from "vitest";
import { Collection } from "../../../../src/core/collections/collection.ts";
import { NO_PAYLOAD } from "../../../../src/core/collections/collection-format.ts";
import { rebase } from "../../../../src/redis/atomic/index-rebase.ts";
import type { PendingWrite } from "../../../../src/redis/keyspace/transaction-view.ts";

/** A set of these letters, or a hash in which each has the same value. */
function indexOf(letters: string, value?: number): PendingWrite {
  const collection = Collection.empty(value === undefined ? "set" : "hash");
  for (const letter of letters)
    collection.put(Buffer.from(letter), value === undefined ? NO_PAYLOAD : Uint8Array.of(0, value));
  return { ...collection.encode(), expiresAt: 0 };
}

test.each([
  ["", "ab", ""],
  ["", "abcd", "cd"],
  ["b", "abc", "bc"],
  ["", "ac", undefined],
  ["", "c", undefined],
  ["c", "abc", undefined],
])("rebase of %j, computed from ab, onto %j gives %j", (written, current, expected) => {
  const result = rebase(indexOf(written), { read: indexOf("ab"), current: indexOf(current) });

  expect(result).toEqual(expected === undefined ? undefined : indexOf(expected));
});

test("rebase reports a conflict when a field that was read has another value", () => {
  const read = indexOf("a", 1);

  expect(rebase(indexOf(""), { read, current: indexOf("ab", 1) })).toEqual(indexOf("b", 1));
  expect(rebase(indexOf(""), { read, current: indexOf("ab", 2) })).toBeUndefined();
});

test.each([
  [5, 0],
  [9, 9],
])("rebase keeps only a new expiry of a deleted index: 5, then %i, gives %i", (expiresAt, expected) => {
  const [read, current] = [
    { ...indexOf("a"), expiresAt: 5 },
    { ...indexOf("ab"), expiresAt },
  ];

  expect(rebase(indexOf(""), { read, current })?.expiresAt).toBe(expected);
});
