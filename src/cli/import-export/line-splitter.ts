// Splits a stream of bytes into numbered lines of text, in the encodings that io/os/text-file.ts accepts.
//
// `readline` does not fit: it replaces bytes that are not UTF-8, holds a line of any length, and from Node 24
// on also breaks lines at U+2028, which JSON allows inside a string.

import { isUtf8 } from "node:buffer";
import { codeUnitAt } from "../../base/text/code-units.ts";
import { formatBytes } from "../../base/text/units.ts";
import { isWellFormed } from "../../client/values/validate-value.ts";
import { CTRL_Z, encodingOf } from "../../io/os/text-file.ts";

/** Longer lines are skipped. The limit fits the largest possible value (256 MiB) in base64. */
export const LINE_BYTES_MAX = 350 * 1024 * 1024;

const LF = 0x0a;
const CR = 0x0d;

/** A line's text without the line break, or the reason it cannot be decoded. Line numbers start at 1. */
export type TextLine =
  | { readonly number: number; readonly text: string }
  | { readonly number: number; readonly problem: string };

type Encoding = ReturnType<typeof encodingOf>;

/** Yields the lines of UTF-8 or UTF-16 text. Lines end in LF, CRLF or CR, and may span chunks. */
export async function* textLines(
  chunks: AsyncIterable<Buffer>,
  lineBytesMax = LINE_BYTES_MAX,
): AsyncGenerator<TextLine> {
  let splitter: LineSplitter | undefined;
  /** A leftover byte that is prepended to the next chunk, because UTF-16 must be read two bytes at a time. */
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    if (bytes.length >= 2) splitter ??= new LineSplitter(encodingOf(bytes), lineBytesMax);
    const whole = bytes.length - (bytes.length % (splitter?.unitBytes ?? 2));
    rest = bytes.subarray(whole);
    yield* splitter?.split(bytes.subarray(0, whole)) ?? [];
  }
  splitter ??= new LineSplitter("utf-8", lineBytesMax);
  yield* splitter.finish(rest);
}

class LineSplitter {
  /** Size of one code unit: 1 for UTF-8, 2 for UTF-16. */
  readonly unitBytes: number;
  readonly #encoding: Encoding;
  readonly #bytesMax: number;
  /** The bytes read so far of the current line. Discarded once the line exceeds the size limit. */
  #parts: Buffer[] = [];
  #bytes = 0;
  #count = 0;
  #isAfterReturn = false;

  constructor(encoding: Encoding, bytesMax: number) {
    this.unitBytes = encoding === "utf-8" ? 1 : 2;
    this.#encoding = encoding;
    this.#bytesMax = bytesMax;
  }

  /** Yields the lines that this chunk completes. The chunk must contain whole code units. */
  *split(bytes: Buffer): Generator<TextLine> {
    const ordered = this.#encoding === "utf-16be" ? Buffer.from(bytes).swap16() : bytes;
    // Decode one character per code unit, so that a string index maps directly to a byte offset.
    const units = ordered.toString(this.unitBytes === 1 ? "latin1" : "utf16le");
    let start = 0;
    for (const { index } of units.matchAll(/[\n\r]/g)) {
      this.#add(ordered.subarray(start * this.unitBytes, index * this.unitBytes));
      start = index + 1;
      const end = codeUnitAt(units, index);
      const isSecondHalf = end === LF && this.#isAfterReturn && this.#bytes === 0;
      this.#isAfterReturn = end === CR;
      if (!isSecondHalf) yield this.#take();
    }
    this.#add(ordered.subarray(start * this.unitBytes));
  }

  /** Yields the final line if the input does not end with a line break. */
  *finish(rest: Buffer): Generator<TextLine> {
    if (rest.toString("latin1") !== CTRL_Z) this.#add(rest);
    if (this.#bytes === 0) return;
    const line = this.#take();
    yield "text" in line && line.text.endsWith(CTRL_Z) ? { ...line, text: line.text.slice(0, -1) } : line;
  }

  #add(part: Buffer): void {
    this.#bytes += part.length;
    if (this.#bytes > this.#bytesMax) this.#parts = [];
    else this.#parts.push(part);
  }

  #take(): TextLine {
    const number = ++this.#count;
    const size = this.#bytes;
    const bytes = Buffer.concat(this.#parts);
    this.#parts = [];
    this.#bytes = 0;
    if (size > this.#bytesMax) {
      const sizes = `${formatBytes(size)}, and a line may have ${formatBytes(this.#bytesMax)}`;
      return { number, problem: `the line has ${sizes}: write one entry on each line` };
    }
    const text = this.unitBytes === 1 ? utf8Text(bytes) : utf16Text(bytes);
    if (text === undefined) return { number, problem: this.unitBytes === 1 ? NOT_UTF8 : NOT_UTF16 };
    // Concatenated files can have a byte order mark at the start of any line.
    return { number, text: text.startsWith("\ufeff") ? text.slice(1) : text };
  }
}

const NOT_UTF8 = "the line is not UTF-8: convert the file, for example with iconv -f WINDOWS-1252 -t UTF-8";
const NOT_UTF16 =
  "the line is not valid UTF-16, although the file starts as UTF-16: the file is damaged or truncated";

function utf8Text(bytes: Buffer): string | undefined {
  return isUtf8(bytes) ? bytes.toString("utf8") : undefined;
}

function utf16Text(bytes: Buffer): string | undefined {
  const text = bytes.toString("utf16le");
  return bytes.length % 2 === 0 && isWellFormed(text) ? text : undefined;
}
