// Reply values and their serialization as RESP2 or RESP3. A reply is independent of the protocol version. The
// writer gets the version with each reply, because HELLO may change it between two pipelined replies.

import { codeUnitAt } from "../../base/text/code-units.ts";

/** A RESP simple string, such as OK. The text must not contain CR or LF; `statusLine` replaces them. */
export class Simple {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** What the node needs to know of its own error, without reading its text. */
export interface ErrorFacts {
  /** Set if the cluster did not answer, to the error's first word. */
  readonly outage?: "NOREPLICAS" | "CLUSTERDOWN" | "TIMEOUT";
  /**
   * Whether Redis would have run the command, which here met a limit or an outage. No library expects such an
   * error among its replies, so a transaction or script that meets one commits nothing.
   */
  readonly aborts?: boolean;
}

/** A RESP error: an upper-case code, then the message. CR and LF are sent as spaces. */
export class ErrorReply {
  readonly text: string;
  readonly facts: ErrorFacts;
  constructor(text: string, facts: ErrorFacts = {}) {
    this.text = text;
    this.facts = facts;
  }
}

/** Alternating keys and values: a map in RESP3, a flat array in RESP2. */
export class MapReply {
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/** A set in RESP3, an array in RESP2. */
export class SetReply {
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/** Alternating members and values: an array of two-element arrays in RESP3, a flat array in RESP2. */
export class PairsReply {
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }

  get pairs(): readonly Reply[] {
    return Array.from({ length: this.items.length / 2 }, (_, at) => this.items.slice(2 * at, 2 * at + 2));
  }
}

/** An out-of-band message: a push in RESP3, an array in RESP2. */
export class PushReply {
  readonly items: readonly Reply[];
  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/** Several replies to one request, such as those to a SUBSCRIBE to two channels. */
export class ManyReplies {
  readonly replies: readonly Reply[];
  constructor(replies: readonly Reply[]) {
    this.replies = replies;
  }
}

/** Text for people: verbatim in RESP3, a bulk string in RESP2. */
export class VerbatimReply {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** A floating-point number as text: a double in RESP3, a bulk string in RESP2. */
export class DoubleReply {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** An already serialized reply. */
export class RawReply {
  readonly bytes: Uint8Array;
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** The null array, which differs from the null bulk string only in RESP2. */
export const NULL_ARRAY = Symbol("null array");
export const OK = new Simple("OK");
export const QUEUED = new Simple("QUEUED");
export const PONG = new Simple("PONG");

/** Bytes and strings are sent as bulk strings, and `null` as the null bulk string. */
export type Reply =
  | Uint8Array
  | string
  | number
  | bigint
  | null
  | typeof NULL_ARRAY
  | readonly Reply[]
  | Simple
  | ErrorReply
  | MapReply
  | SetReply
  | PairsReply
  | PushReply
  | ManyReplies
  | VerbatimReply
  | DoubleReply
  | RawReply;

export type Protocol = 2 | 3;

/** The reply to TIME: Unix seconds, and the microseconds within that second. */
export function timeReply(microseconds: number): Reply {
  const seconds = Math.floor(microseconds / 1_000_000);
  return [String(seconds), String(microseconds - seconds * 1_000_000)];
}

/** Maximum size of one reply. A larger one is refused while it is being built. */
export const REPLY_BYTES_MAX = 64 * 1024 * 1024;

/** Estimated bytes that each reply element needs beyond its content, as a RESP header or in memory. */
const ELEMENT_BYTES = 16;

/** Estimates a reply's size, serialized and in memory. Traverses the whole reply. */
export function bytesOf(reply: Reply): number {
  if (reply instanceof Uint8Array) return ELEMENT_BYTES + reply.length;
  if (reply instanceof RawReply) return ELEMENT_BYTES + reply.bytes.length;
  if (typeof reply === "string") return ELEMENT_BYTES + Buffer.byteLength(reply);
  if (
    reply instanceof Simple ||
    reply instanceof ErrorReply ||
    reply instanceof VerbatimReply ||
    reply instanceof DoubleReply
  )
    return ELEMENT_BYTES + Buffer.byteLength(reply.text);
  return partsOf(reply).reduce<number>((sum, part) => sum + bytesOf(part), ELEMENT_BYTES);
}

/** The elements of an aggregate reply; none for any other. */
export function partsOf(reply: Reply): readonly Reply[] {
  if (Array.isArray(reply)) return reply as readonly Reply[];
  if (reply instanceof MapReply || reply instanceof SetReply || reply instanceof PushReply)
    return reply.items;
  if (reply instanceof PairsReply) return reply.items;
  return reply instanceof ManyReplies ? reply.replies : [];
}

const STAR = 42;
const PLUS = 43;
const MINUS = 45;
const COLON = 58;
const DOLLAR = 36;
const PERCENT = 37;
const TILDE = 126;
const GREATER = 62;
const EQUALS = 61;
const COMMA = 44;
const CR = 13;
const LF = 10;
const FIRST_BYTES = 16 * 1024;
/** Up to this length, copying bytes in a loop is faster than calling a native `Buffer` method. */
const LOOP_BYTES_MAX = 48;
const EMPTY = Buffer.alloc(0);

/** Serializes replies into a list of buffers. The caller must bound it by checking `length`. */
export class ReplyWriter {
  #buffer: Buffer = EMPTY;
  #length = 0;
  /** The full buffers before `#buffer`. A growing one would copy each large value several times. */
  #full: Buffer[] = [];
  #fullBytes = 0;

  /** Number of bytes written since the last {@link ReplyWriter.take}. */
  get length(): number {
    return this.#fullBytes + this.#length;
  }

  /** Returns the bytes written since the last call. The caller takes ownership. */
  take(): Buffer {
    const parts = this.takeParts();
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /** Like {@link ReplyWriter.take}, without joining the buffers. */
  takeParts(): Buffer[] {
    const taken = this.#buffer.subarray(0, this.#length);
    const parts = this.#full;
    parts.push(taken);
    this.#full = [];
    this.#fullBytes = 0;
    // Reuse the rest of the buffer for the next replies, if more than 1 KiB is left.
    const isReusable = this.#buffer.length - this.#length > 1024 && taken.buffer.byteLength <= KEPT_BYTES_MAX;
    this.#buffer = isReusable ? this.#buffer.subarray(this.#length) : EMPTY;
    this.#length = 0;
    return parts;
  }

  write(reply: Reply, protocol: Protocol): void {
    if (reply === null) this.#raw(protocol === 3 ? NULL_BYTES : NIL_BYTES);
    else if (reply instanceof Uint8Array) this.#bulk(reply);
    else if (typeof reply === "number" || typeof reply === "bigint") this.#line(COLON, String(reply));
    else if (typeof reply === "string") this.#bulkText(reply);
    else if (reply === OK) this.#raw(OK_BYTES);
    else if (Array.isArray(reply)) this.#aggregate(STAR, reply as readonly Reply[], protocol);
    else this.#special(reply as Exclude<Reply, readonly Reply[]>, protocol);
  }

  #special(reply: Exclude<Reply, readonly Reply[]>, protocol: Protocol): void {
    if (reply instanceof RawReply) this.#raw(reply.bytes);
    else if (reply instanceof DoubleReply)
      protocol === 3 ? this.#line(COMMA, reply.text) : this.#bulkText(reply.text);
    else if (reply instanceof Simple) this.#line(PLUS, reply.text);
    else if (reply instanceof ErrorReply) this.#line(MINUS, reply.text.replace(/[\r\n]/g, " "));
    else if (reply === NULL_ARRAY) this.#raw(protocol === 3 ? NULL_BYTES : NULL_ARRAY_BYTES);
    else if (reply instanceof ManyReplies) for (const one of reply.replies) this.write(one, protocol);
    else if (reply instanceof VerbatimReply) this.#verbatim(reply.text, protocol);
    else if (reply instanceof MapReply && protocol === 3)
      this.#aggregate(PERCENT, reply.items, protocol, reply.items.length / 2);
    else if (reply instanceof SetReply && protocol === 3) this.#aggregate(TILDE, reply.items, protocol);
    else if (reply instanceof PairsReply && protocol === 3) this.#aggregate(STAR, reply.pairs, protocol);
    else if (reply instanceof PushReply && protocol === 3) this.#aggregate(GREATER, reply.items, protocol);
    else this.#aggregate(STAR, (reply as MapReply | SetReply | PairsReply | PushReply).items, protocol);
  }

  #aggregate(type: number, items: readonly Reply[], protocol: Protocol, count = items.length): void {
    if (items.length >= SIZED_ITEMS_MIN) this.#reserve(bytesOf(items));
    this.#line(type, String(count));
    for (const item of items) this.write(item, protocol);
  }

  #verbatim(text: string, protocol: Protocol): void {
    if (protocol === 2) this.#bulkText(text);
    else {
      this.#line(EQUALS, String(Buffer.byteLength(text) + 4));
      this.#raw(Buffer.from(`txt:${text}\r\n`));
    }
  }

  #bulkText(text: string): void {
    this.#bulk(Buffer.from(text));
  }

  #bulk(bytes: Uint8Array): void {
    const { length } = bytes;
    this.#reserve(length + 32);
    this.#line(DOLLAR, String(length));
    const buffer = this.#buffer;
    let at = this.#length;
    if (length <= LOOP_BYTES_MAX)
      for (let index = 0; index < length; index++) buffer[at + index] = bytes[index]!;
    else buffer.set(bytes, at);
    at += length;
    buffer[at] = CR;
    buffer[at + 1] = LF;
    this.#length = at + 2;
  }

  /** Writes one RESP line: the type byte, the text and CRLF. */
  #line(type: number, text: string): void {
    const { length } = text;
    this.#reserve(3 * length + 3);
    const buffer = this.#buffer;
    let at = this.#length;
    buffer[at++] = type;
    if (length <= LOOP_BYTES_MAX && type !== MINUS && type !== PLUS) {
      // Lines other than errors and simple strings hold numbers, which are ASCII.
      for (let index = 0; index < length; index++) buffer[at + index] = codeUnitAt(text, index);
      at += length;
    } else {
      at += buffer.write(text, at, "utf8");
    }
    buffer[at] = CR;
    buffer[at + 1] = LF;
    this.#length = at + 2;
  }

  #raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#buffer.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#buffer.length) return;
    if (this.#length > 0) this.#full.push(this.#buffer.subarray(0, this.#length));
    this.#fullBytes += this.#length;
    this.#length = 0;
    const size = Math.max(FIRST_BYTES, more, Math.min(this.#fullBytes, KEPT_BYTES_MAX));
    this.#buffer = Buffer.allocUnsafeSlow(size);
  }
}

/** A larger buffer is not reused, because its rest would keep all of it alive while the client is idle. */
export const KEPT_BYTES_MAX = 64 * 1024;

/** Room for a list of this many items is allocated at once, so that its parts need not be joined. */
const SIZED_ITEMS_MIN = 1_024;

const OK_BYTES = Buffer.from("+OK\r\n");
const NIL_BYTES = Buffer.from("$-1\r\n");
const NULL_ARRAY_BYTES = Buffer.from("*-1\r\n");
const NULL_BYTES = Buffer.from("_\r\n");
