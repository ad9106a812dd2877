import fc from "fast-check";
import { expect, test } from "vitest";
import { Request } from "../../../../src/redis/protocol/request.ts";
import { keyBytes, keyPrefix } from "../../../../src/redis/protocol/values.ts";

const PARTS = ["a", "\0", "\0bin:", "é", "ǿ", "😀", "\ufffd", "\ufeff"].map((text) => [...Buffer.from(text)]);
const keys = fc
  .array(fc.constantFrom(...PARTS, [0xff], [0xc3], [0xef], [0xbf], [0xed, 0xa0, 0x80]))
  .map((parts) => Buffer.from(parts.flat()));
const keyOf = (bytes: Buffer): string => Request.of([Buffer.from("get"), bytes]).key(1);

test("Request.key gives valid text that keeps the key's bytes and prefixes, for any bytes", () => {
  const property = fc.property(keys, fc.nat(12), (bytes, length) => {
    const stored = Buffer.from(keyOf(bytes)).toString();
    expect(keyBytes(stored)).toEqual(bytes);
    expect(stored.startsWith(keyPrefix(bytes.toString("latin1", 0, length)))).toBe(true);
  });
  fc.assert(property, { seed: 1, numRuns: 2_000 });
});

test("Request.key gives the names that snapshots hold, for empty and binary keys", () => {
  const names = ["", "a\xff{b}\0", "a\0b"].map((text) => keyOf(Buffer.from(text, "latin1")));
  expect(names).toEqual(["\0bin:", "a\0bin:ǿ{b}Ā", "a\0b"]);
});
