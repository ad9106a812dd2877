// One parsed request, stored as the offsets of its arguments in the input buffer. Most commands need only a
// key and one value, so views and strings are created lazily.
//
// The bytes must not change while the request lives.

import { databasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { codeUnitAt } from "../../base/text/code-units.ts";
import { CommandError } from "./errors.ts";
import { keyOfClient } from "./values.ts";

/** Gives access to a request's arguments as bytes, text or keys. */
export class Request {
  /** Number of arguments, including the command name. */
  readonly length: number;
  /** The number of the Redis database that the request runs in. It is set just before the request runs. */
  database = 0;
  readonly #buffer: Buffer;
  readonly #start: number;
  /** Alternating start and end offsets of the arguments, relative to `#start`. */
  readonly #bounds: readonly number[];
  #all: readonly Buffer[] | undefined;
  #firstKey: string | undefined;

  constructor(buffer: Buffer, start: number, bounds: readonly number[]) {
    this.#buffer = buffer;
    this.#start = start;
    this.#bounds = bounds;
    this.length = bounds.length / 2;
  }

  /** Builds a request from a copy of the arguments. */
  static of(args: readonly Uint8Array[]): Request {
    // Sized exactly, because MULTI keeps very many.
    const bounds = new Array<number>(2 * args.length);
    let length = 0;
    for (const [index, arg] of args.entries()) {
      bounds[2 * index] = length;
      length += arg.length;
      bounds[2 * index + 1] = length;
    }
    return new Request(Buffer.concat(args, length), 0, bounds);
  }

  /** The same request on the same bytes. The views and strings that it caches are freed with it. */
  clone(): Request {
    const clone = new Request(this.#buffer, this.#start, this.#bounds);
    clone.database = this.database;
    return clone;
  }

  /** Total size of the arguments in bytes. */
  get bytes(): number {
    let bytes = 0;
    for (let index = 0; index < this.#bounds.length; index += 2)
      bytes += this.#bounds[index + 1]! - this.#bounds[index]!;
    return bytes;
  }

  /** Returns an argument as a view of the input buffer, without copying. The index must exist. */
  at(index: number): Buffer {
    return this.#buffer.subarray(this.#from(index), this.#to(index));
  }

  /** All arguments, as views of the input buffer. */
  get all(): readonly Buffer[] {
    this.#all ??= Array.from({ length: this.length }, (_, index) => this.at(index));
    return this.#all;
  }

  /** An argument as Latin-1 text, for options and numbers. The index must exist. */
  text(index: number): string {
    return this.#buffer.toString("latin1", this.#from(index), this.#to(index));
  }

  /** The cached {@link text} of argument 1, which is the key of most commands. */
  get firstKeyText(): string {
    this.#firstKey ??= this.text(1);
    return this.#firstKey;
  }

  /** Decodes an argument as a key, and adds its database's prefix. @throws {CommandError} if it is invalid */
  key(index: number): string {
    const from = this.#from(index);
    const to = this.#to(index);
    let bits = 0;
    for (let at = from; at < to; at++) bits |= this.#buffer[at] || 0x80;
    // Fast path: a short, non-empty ASCII key without zero bytes needs no further validation.
    const isPlain = bits < 0x80 && to - from <= PLAIN_MAX && to > from;
    if (!isPlain) return keyOfClient(this.at(index), this.database);
    const key = index === 1 ? this.firstKeyText : this.#buffer.toString("latin1", from, to);
    return this.database === 0 ? key : databasePrefix(this.database) + key;
  }

  /** Case-insensitive hash of the command name, for looking up the command without creating a string. */
  get nameHash(): number {
    let hash = 0;
    const to = this.#to(0);
    if (to - this.#from(0) > NAME_MAX) return 0;
    for (let at = this.#from(0); at < to; at++) hash = (Math.imul(hash, 31) + (this.#buffer[at]! | CASE)) | 0;
    return hash;
  }

  /** Whether the request's command name equals `name`, ignoring case. */
  isNamed(name: string): boolean {
    const from = this.#from(0);
    if (this.#to(0) - from !== name.length) return false;
    for (let index = 0; index < name.length; index++)
      if ((this.#buffer[from + index]! | CASE) !== (codeUnitAt(name, index) | CASE)) return false;
    return true;
  }

  #from(index: number): number {
    const bound = this.#bounds[2 * index];
    if (bound === undefined) throw new CommandError("ERR syntax error");
    return this.#start + bound;
  }

  #to(index: number): number {
    return this.#start + this.#bounds[2 * index + 1]!;
  }
}

/** Setting this bit converts an ASCII letter to lower case. */
const CASE = 0x20;
/** Upper bound on the length of a command name. Longer names are not hashed. */
const NAME_MAX = 32;
/** An ASCII key up to this many bytes takes the fast path in {@link Request.key}. */
const PLAIN_MAX = 256;

/** Hashes a command name in the same way as {@link Request.nameHash}. */
export function hashOfName(name: string): number {
  let hash = 0;
  for (let index = 0; index < name.length; index++)
    hash = (Math.imul(hash, 31) + (codeUnitAt(name, index) | CASE)) | 0;
  return hash;
}
