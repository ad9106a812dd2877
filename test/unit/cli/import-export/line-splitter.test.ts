// Tests the splitting of a byte stream into lines, in every encoding and with any chunk boundaries.

import { Readable } from "node:stream";
import fc from "fast-check";
import { expect, test } from "vitest";
import { type TextLine, textLines } from "../../../../src/cli/import-export/line-splitter.ts";

const ENCODERS: readonly ((text: string) => Buffer)[] = [
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\ufeff${text}`, "utf16le"),
  (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
];

async function linesIn(bytes: Buffer, chunkBytes: number, lineBytesMax?: number): Promise<TextLine[]> {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) chunks.push(bytes.subarray(at, at + chunkBytes));
  const lines: TextLine[] = [];
  for await (const line of textLines(Readable.from(chunks), lineBytesMax)) lines.push(line);
  return lines;
}

test("the same lines come out in any encoding, with LF or CRLF, in chunks of any size", async () => {
  // In UTF-16, U+0A0D consists of the bytes of CR and LF, but it is not a line break.
  const unit = fc.constantFrom("a", "ü", "\u2028", "\u0085", "\u0a0d", "\ufffd", "😀");
  const file = fc.record({
    texts: fc.array(
      fc.string({ unit }).map((text) => `{${text}`),
      { minLength: 1 },
    ),
    mark: fc.constantFrom("", "\ufeff"),
    end: fc.constantFrom("\n", "\r\n"),
    isEnded: fc.boolean(),
    encode: fc.constantFrom(...ENCODERS),
    chunkBytes: fc.integer({ min: 1, max: 40 }),
  });

  await fc.assert(
    fc.asyncProperty(file, async ({ texts, mark, end, isEnded, encode, chunkBytes }) => {
      const bytes = encode(texts.map((text) => mark + text).join(end) + (isEnded ? end : ""));

      expect(await linesIn(bytes, chunkBytes)).toEqual(texts.map((text, at) => ({ number: at + 1, text })));
    }),
    { numRuns: 200 },
  );
});

test("empty lines are counted", async () => {
  const lines = await linesIn(Buffer.from("a\r\n\r\n\nb"), 1);

  expect(lines).toEqual(["a", "", "", "b"].map((text, at) => ({ number: at + 1, text })));
});

test.each([
  ["too long", Buffer.from(`${"x".repeat(100)}\nok`), "the line has 100 B, and a line may have 10 B"],
  ["not UTF-8", Buffer.from("Müller\nok", "latin1"), "the line is not UTF-8"],
])("a line that is %s is refused alone", async (_, bytes, problem) => {
  expect(await linesIn(bytes, 7, 10)).toEqual([
    { number: 1, problem: expect.stringContaining(problem) as string },
    { number: 2, text: "ok" },
  ]);
});

test.each([
  ["half a surrogate pair", Buffer.from("\ufeffa\ud83d\nok", "utf16le")],
  ["half a code unit at its end", Buffer.from("\ufeffok", "utf16le").subarray(0, -1)],
])("textLines throws when UTF-16 has %s", async (_, bytes) => {
  await expect(linesIn(bytes, 7)).rejects.toThrow("starts as UTF-16, but is damaged or truncated");
});
