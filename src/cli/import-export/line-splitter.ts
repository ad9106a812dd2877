// Splits a stream of bytes into numbered lines of text, in the encodings that io/os/text-file.ts accepts.
//
// `readline` does not fit: it replaces bytes that are not UTF-8, holds a line of any length, and from Node 24
// on also breaks lines at U+2028, which JSON allows inside a string.

import { isUtf8 } from "node:buffer";
import { formatBytes } from "../../base/text/units.ts";
import { encodingOf } from "../../io/os/text-file.ts";
import { UsageError } from "../errors.ts";

/** Longer lines are skipped. The limit fits the largest possible value (256 MiB) in base64. */
export const LINE_BYTES_MAX = 350 * 1024 * 1024;

const NOT_UTF8 = "the line is not UTF-8: convert the file, for example with iconv -f WINDOWS-1252 -t UTF-8";

/** A line's text without the line break, or the reason it cannot be decoded. Line numbers start at 1. */
export type TextLine =
  | { readonly number: number; readonly text: string }
  | { readonly number: number; readonly problem: string };

/** Yields the lines, which end in LF or CRLF. @throws {UsageError} when UTF-16 is damaged */
export async function* textLines(
  chunks: AsyncIterable<Buffer>,
  lineBytesMax = LINE_BYTES_MAX,
): AsyncGenerator<TextLine> {
  /** The bytes read so far of the current line. Discarded once the line exceeds the size limit. */
  let parts: Buffer[] = [];
  let [size, number] = [0, 0];
  const add = (part: Buffer): void => {
    size += part.length;
    if (size > lineBytesMax) parts = [];
    else parts.push(part);
  };
  const take = (): TextLine => {
    const line = size > lineBytesMax ? tooLong(size, lineBytesMax) : decoded(Buffer.concat(parts));
    [parts, size] = [[], 0];
    return { number: ++number, ...line };
  };
  for await (const chunk of asUtf8(chunks)) {
    let start = 0;
    for (let end = chunk.indexOf("\n"); end >= 0; end = chunk.indexOf("\n", start)) {
      add(chunk.subarray(start, end));
      start = end + 1;
      yield take();
    }
    add(chunk.subarray(start));
  }
  if (size > 0) yield take();
}

/** Converts the stream to UTF-8 if its byte order mark declares UTF-16. */
async function* asUtf8(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let start: Buffer = Buffer.alloc(0);
  let convert: ((chunk?: Buffer) => Buffer) | undefined;
  for await (const chunk of chunks) {
    if (convert !== undefined) yield convert(chunk);
    else {
      start = Buffer.concat([start, chunk]);
      if (start.length < 2) continue;
      convert = converterFrom(encodingOf(start));
      yield convert(start);
    }
  }
  yield convert?.() ?? start;
}

/** Returns a function that converts each chunk, and is called without one at the end. */
function converterFrom(encoding: ReturnType<typeof encodingOf>): (chunk?: Buffer) => Buffer {
  if (encoding === "utf-8") return (chunk = Buffer.alloc(0)) => chunk;
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (chunk) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch {
      throw new UsageError("The file starts as UTF-16, but is damaged or truncated");
    }
  };
}

function decoded(bytes: Buffer): { readonly text: string } | { readonly problem: string } {
  // Concatenated files can have a byte order mark at the start of any line.
  return isUtf8(bytes) ? { text: bytes.toString().replace(/^\ufeff|\r$/g, "") } : { problem: NOT_UTF8 };
}

function tooLong(size: number, sizeMax: number): { readonly problem: string } {
  const sizes = `${formatBytes(size)}, and a line may have ${formatBytes(sizeMax)}`;
  return { problem: `the line has ${sizes}: write one entry on each line` };
}
