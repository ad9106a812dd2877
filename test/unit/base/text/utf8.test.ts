// Compares the hand-written UTF-8 codec with that of Node.js.

import { isUtf8 } from "node:buffer";
import fc from "fast-check";
import { expect, test } from "vitest";
import { readUtf8, utf8Bytes } from "../../../../src/base/text/utf8.ts";

const EDGES = [0, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xfeff, 0xffff, 0x10000, 0x10ffff];
const read = (bytes: Uint8Array) => readUtf8(bytes, 0, bytes.length);

test("utf8Bytes and readUtf8 agree with Node.js on well-formed text", () => {
  const examples: [string][] = [[String.fromCodePoint(...EDGES)]];
  fc.assert(
    fc.property(fc.string({ unit: "binary" }), (text) => {
      expect(utf8Bytes(text)).toEqual(new TextEncoder().encode(text));
      expect(read(Buffer.from(text))).toBe(text);
    }),
    { examples },
  );
});

test.each(["a\ud83d", "\ud83da", "\ude00\ud83d", "\ud83d😀"])(
  "readUtf8 returns the lone surrogates of %j",
  (text) => {
    expect(read(utf8Bytes(text))).toBe(text);
  },
);

test("readUtf8 returns undefined for the bytes that Node.js calls invalid", () => {
  const edges = [0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xe0, 0xf0, 0xf4, 0xf5];
  const longer = (starts: number[][]) => starts.flatMap((start) => edges.map((byte) => [...start, byte]));
  const inputs = [1, 2, 3, 4].flatMap((length) => Array.from({ length }).reduce(longer, [[]]));

  const wrong = inputs
    .map((list) => Buffer.from(list))
    .filter((bytes) => (read(bytes) !== undefined) !== isUtf8(bytes));

  expect(wrong).toEqual([]);
});
