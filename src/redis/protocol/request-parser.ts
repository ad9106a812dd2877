// Incremental parser for RESP requests: arrays of bulk strings, or inline commands as a person types them.
// Limits and error texts follow Redis' own parser (networking.c), because clients and test suites rely on
// them.
//
// Invariants:
// 1. The requests and errors do not depend on how the input is split into chunks.
// 2. A length header allocates nothing. Memory grows only with the bytes received, up to `requestBytesMax`
//    per request. The caller must stop pushing input while too many bytes are unparsed (`pendingBytes`).
// 3. A byte is copied at most twice (fragments accumulate in a buffer that doubles) and examined once: the
//    parsed part of an incomplete request is not parsed again.
// 4. An error is final: every further call returns it.
// 5. A well-formed but oversized request is not an error if the limits allow skipping it. Its bytes are
//    dropped as they arrive, and later requests are parsed.

import { Request } from "./request.ts";

export interface RequestLimits {
  /** Maximum number of arguments, including the command name. */
  readonly argumentsMax: number;
  readonly argumentBytesMax: number;
  readonly requestBytesMax: number;
  /**
   * If a request is too large but no argument exceeds this size, the parser discards the request and the
   * connection stays open. With the default, 0, every oversized request is a protocol error.
   */
  readonly skippedBytesMax?: number;
}

/**
 * Defence against cross-protocol scripting. A web page can make a visitor's browser POST to this machine's
 * ports, and the lines of the body must not run as commands. As in Redis, the connection ends at the first
 * line that begins with one of these words.
 */
const HTTP_WORDS = new Set(["post", "host:"]);
/** Maximum length of an inline command or a length line. A longer line is a protocol error. */
export const INLINE_BYTES_MAX = 64 * 1024;

/** A protocol error. `message` is Redis' text without the "Protocol error: " prefix. */
export class RequestError {
  readonly message: string;

  constructor(message: string) {
    this.message = message;
  }
}

/** Returned by the parser in place of a request that it skipped for exceeding the size limits. */
export const OVERSIZED = Symbol("oversized");

const LF = 10;
const CR = 13;
const STAR = 42;
const DOLLAR = 36;
/** Maximum number of digits in a RESP length or argument count. */
const LENGTH_DIGITS_MAX = 10;
/** A request with up to this many times the allowed arguments is skipped like one with too many bytes. */
const SKIPPED_ARGUMENTS_FACTOR = 4;
const ROOM_BYTES_MIN = 4 * 1024;
/** A buffer has room for the argument that is arriving, but for no more than this many times its input. */
const GROWTH_MAX = 8;
const EMPTY = Buffer.alloc(0);

/** Parses requests from a byte stream that arrives in arbitrary chunks. */
export class RequestParser {
  #limits: RequestLimits;
  /** Received bytes. `[#start, #end)` holds the request being parsed and those after it. */
  #buffer: Buffer = EMPTY;
  #start = 0;
  #end = 0;
  /** Offset in `#buffer` of the next byte to parse; `#start <= #position <= #end`. */
  #position = 0;
  /** Whether the parser allocated `#buffer` and may append to it. Otherwise it is a chunk from the socket. */
  #isOwn = false;
  /** Number of arguments of the current request that are not parsed yet; 0 between requests. */
  #missing = 0;
  /** Length of the argument that is being read; -1 when its header is next. */
  #length = -1;
  /** Start and end offsets of the arguments parsed so far, relative to `#start`. */
  #bounds: number[] = [];
  /** Whether an oversized request is being discarded. `#length` then counts the bytes left to discard. */
  #isSkipping = false;
  #error: RequestError | undefined;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Changes the limits for input not yet parsed. A connection raises its limits after authentication. */
  set limits(limits: RequestLimits) {
    this.#limits = limits;
  }

  /** Number of bytes received and not yet parsed. */
  get pendingBytes(): number {
    return this.#end - this.#position;
  }

  /** Takes ownership of the next chunk, which the caller must not change afterwards. */
  push(chunk: Buffer): void {
    if (this.#error !== undefined) return;
    if (this.#start === this.#end) {
      this.#buffer = chunk;
      this.#isOwn = false;
      this.#start = 0;
      this.#position = 0;
      this.#end = chunk.length;
      return;
    }
    this.#append(chunk);
  }

  /** Returns the next request, `OVERSIZED`, a protocol error, or `undefined` if it needs more input. */
  next(): Request | typeof OVERSIZED | RequestError | undefined {
    if (this.#error !== undefined) return this.#error;
    while (this.#missing === 0) {
      if (this.#position === this.#end) return undefined;
      const request = this.#buffer[this.#position] === STAR ? this.#header() : this.#inline();
      if (request !== CONTINUE) return request;
    }
    return this.#arguments();
  }

  /** Parses the `*<count>` line that starts a request. */
  #header(): typeof CONTINUE | RequestError | undefined {
    const lineEnd = this.#lineEnd("too big mbulk count string");
    if (typeof lineEnd !== "number") return lineEnd;
    const count = this.#integer(this.#position + 1, lineEnd);
    const { argumentsMax, skippedBytesMax = 0 } = this.#limits;
    if (count === undefined || count > argumentsMax * (skippedBytesMax > 0 ? SKIPPED_ARGUMENTS_FACTOR : 1)) {
      return this.#fail(argumentsMax <= 10 ? "unauthenticated multibulk length" : "invalid multibulk length");
    }
    this.#position = lineEnd + 2;
    if (count <= 0) {
      this.#start = this.#position;
    } else {
      this.#missing = count;
      this.#isSkipping = count > argumentsMax;
      this.#bounds = [];
      this.#length = -1;
    }
    return CONTINUE;
  }

  #arguments(): Request | typeof OVERSIZED | RequestError | undefined {
    const buffer = this.#buffer;
    while (this.#missing > 0) {
      if (this.#length < 0) {
        if (this.#position === this.#end) return undefined;
        const problem = this.#bulkHeader();
        if (problem !== CONTINUE) return problem;
      }
      if (this.#isSkipping) {
        if (!this.#skipArgument()) return undefined;
        continue;
      }
      // Like Redis, do not check that the two bytes after an argument are CRLF.
      const argumentEnd = this.#position + this.#length;
      if (argumentEnd + 2 > this.#end) return undefined;
      this.#bounds.push(this.#position - this.#start, argumentEnd - this.#start);
      this.#position = argumentEnd + 2;
      this.#length = -1;
      this.#missing--;
    }
    const request = this.#isSkipping ? OVERSIZED : new Request(buffer, this.#start, this.#bounds);
    this.#isSkipping = false;
    this.#start = this.#position;
    return request;
  }

  /** Discards the received bytes of an oversized argument. Returns true once its CRLF is discarded too. */
  #skipArgument(): boolean {
    const dropped = Math.min(this.#length, this.#end - this.#position);
    this.#length -= dropped;
    this.#position += dropped;
    const isWhole = this.#length === 0 && this.#position + 2 <= this.#end;
    if (isWhole) {
      this.#position += 2;
      this.#length = -1;
      this.#missing--;
    }
    this.#start = this.#position;
    return isWhole;
  }

  /** Parses the `$<length>` line that precedes an argument. */
  #bulkHeader(): typeof CONTINUE | RequestError | undefined {
    const first = this.#buffer[this.#position]!;
    if (first !== DOLLAR) return this.#fail(`expected '$', got '${printable(first)}'`);
    const lineEnd = this.#lineEnd("too big bulk count string");
    if (typeof lineEnd !== "number") return lineEnd;
    const length = this.#integer(this.#position + 1, lineEnd);
    const { argumentBytesMax, requestBytesMax, argumentsMax, skippedBytesMax = 0 } = this.#limits;
    if (length === undefined || length < 0 || length > Math.max(argumentBytesMax, skippedBytesMax)) {
      return this.#fail(argumentsMax <= 10 ? "unauthenticated bulk length" : "invalid bulk length");
    }
    this.#position = lineEnd + 2;
    if (length > argumentBytesMax || this.#position - this.#start + length > requestBytesMax) {
      if (skippedBytesMax === 0) return this.#fail("request too large");
      this.#isSkipping = true;
    }
    this.#length = length;
    return CONTINUE;
  }

  /** Returns the offset of the CR that ends the current line, or `undefined` until CRLF has arrived. */
  #lineEnd(tooLong: string): number | RequestError | undefined {
    const from = this.#position;
    const limit = Math.min(this.#end, from + INLINE_BYTES_MAX);
    for (let index = from + 1; index < limit; index++) {
      if (this.#buffer[index] === CR) return index + 1 < this.#end ? index : undefined;
    }
    return this.#end - from >= INLINE_BYTES_MAX ? this.#fail(tooLong) : undefined;
  }

  /** A decimal integer as Redis reads it: no spaces, no plus, no leading zeros. */
  #integer(from: number, to: number): number | undefined {
    const isNegative = this.#buffer[from] === 45;
    const first = isNegative ? from + 1 : from;
    if (first === to || to - first > LENGTH_DIGITS_MAX) return undefined;
    if (this.#buffer[first] === 48 && (to - first > 1 || isNegative)) return undefined;
    let value = 0;
    for (let index = first; index < to; index++) {
      const digit = this.#buffer[index]! - 48;
      if (digit < 0 || digit > 9) return undefined;
      value = value * 10 + digit;
    }
    return isNegative ? -value : value;
  }

  #inline(): Request | RequestError | typeof CONTINUE | undefined {
    const limit = Math.min(this.#end, this.#position + INLINE_BYTES_MAX);
    let lineEnd = this.#position;
    while (lineEnd < limit && this.#buffer[lineEnd] !== LF) lineEnd++;
    if (lineEnd === limit) {
      return this.#end - this.#position >= INLINE_BYTES_MAX
        ? this.#fail("too big inline request")
        : undefined;
    }
    const hasReturn = lineEnd > this.#position && this.#buffer[lineEnd - 1] === CR;
    const parts = splitArguments(this.#buffer.subarray(this.#position, hasReturn ? lineEnd - 1 : lineEnd));
    this.#position = lineEnd + 1;
    this.#start = this.#position;
    if (parts === undefined) return this.#fail("unbalanced quotes in request");
    if (parts.length > this.#limits.argumentsMax) return this.#fail("too many arguments");
    if (HTTP_WORDS.has(parts[0]?.toString("latin1").toLowerCase() ?? "")) return this.#fail("this is HTTP");
    return parts.length === 0 ? CONTINUE : Request.of(parts);
  }

  #append(chunk: Buffer): void {
    const kept = this.#end - this.#start;
    if (!this.#isOwn || this.#end + chunk.length > this.#buffer.length) {
      // Earlier requests still reference the old buffer, so move the remaining bytes to a new buffer.
      const bytes = kept + chunk.length;
      const announced = this.#isSkipping ? 0 : this.#position - this.#start + this.#length + ROOM_BYTES_MIN;
      const size = Math.max(ROOM_BYTES_MIN, 2 * bytes, Math.min(announced, GROWTH_MAX * bytes));
      const grown = Buffer.allocUnsafeSlow(size);
      this.#buffer.copy(grown, 0, this.#start, this.#end);
      this.#buffer = grown;
      this.#isOwn = true;
      this.#position -= this.#start;
      this.#start = 0;
      this.#end = kept;
    }
    chunk.copy(this.#buffer, this.#end);
    this.#end += chunk.length;
  }

  #fail(message: string): RequestError {
    this.#error = new RequestError(message);
    this.#buffer = EMPTY;
    this.#start = 0;
    this.#end = 0;
    this.#position = 0;
    return this.#error;
  }
}

/** Returned by a parsing step when parsing can continue. A step that needs more bytes returns `undefined`. */
const CONTINUE = Symbol("continue");

function printable(byte: number): string {
  return byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "?";
}

const QUOTE = 34;
const APOSTROPHE = 39;
const BACKSLASH = 92;
const ESCAPES: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, b: 8, a: 7 };

/** Splits an inline command like Redis' `sdssplitargs`. Returns `undefined` for unbalanced quotes. */
export function splitArguments(line: Uint8Array): Buffer[] | undefined {
  const words: Buffer[] = [];
  let index = 0;
  while (index < line.length) {
    if (isSpace(line[index]!)) {
      index++;
      continue;
    }
    const word: number[] = [];
    const end = readWord(line, index, word);
    if (end === undefined) return undefined;
    words.push(Buffer.from(word));
    index = end;
  }
  return words;
}

/** Appends the bytes of the word at offset `from` to `word`, and returns the offset after the word. */
function readWord(line: Uint8Array, from: number, word: number[]): number | undefined {
  let index = from;
  while (index < line.length && !isSpace(line[index]!)) {
    const byte = line[index]!;
    if (byte !== QUOTE && byte !== APOSTROPHE) {
      word.push(byte);
      index++;
      continue;
    }
    const end = readQuoted(line, index + 1, byte, word);
    // A closing quote must be followed by a space or by the end of the line.
    if (end === undefined || (end < line.length && !isSpace(line[end]!))) return undefined;
    return end;
  }
  return index;
}

function readQuoted(line: Uint8Array, from: number, quote: number, word: number[]): number | undefined {
  for (let index = from; index < line.length; index++) {
    const byte = line[index]!;
    if (byte === quote) return index + 1;
    if (byte !== BACKSLASH || index + 1 >= line.length) {
      word.push(byte);
      continue;
    }
    const next = line[index + 1]!;
    if (quote === APOSTROPHE) {
      if (next === APOSTROPHE) index++;
      word.push(next === APOSTROPHE ? next : byte);
      continue;
    }
    const hex = next === 120 ? hexByte(line, index + 2) : undefined;
    word.push(hex ?? ESCAPES[String.fromCharCode(next)] ?? next);
    index += hex === undefined ? 1 : 3;
  }
  return undefined;
}

function hexByte(line: Uint8Array, at: number): number | undefined {
  const text = String.fromCharCode(line[at] ?? 0, line[at + 1] ?? 0);
  return /^[0-9a-fA-F]{2}$/.test(text) ? Number.parseInt(text, 16) : undefined;
}

function isSpace(byte: number): boolean {
  return byte === 32 || (byte >= 9 && byte <= 13) || byte === 0;
}
