// The output buffer of `cmsgpack.pack` and `struct.pack`. It lies outside the Lua VM's memory, so it needs
// its own size limit.

import { SCRIPT_BYTES_MAX } from "../limits.ts";
import { LuaBroken } from "./lua-stack.ts";

/** Initial buffer size, small enough to be allocated from Node's buffer pool. */
const FIRST_BYTES = 256;

/** A growing output buffer. Every write throws {@link LuaBroken} beyond a script's memory limit. */
export class ByteWriter {
  /** Byte order of the numbers written next. */
  isLittleEndian = false;
  #buffer = Buffer.allocUnsafe(FIRST_BYTES);
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Returns the written bytes as a Latin-1 string. */
  text(): string {
    return this.#buffer.toString("latin1", 0, this.#length);
  }

  byte(value: number): void {
    const at = this.#extend(1);
    this.#buffer[at] = value;
  }

  /** Writes a Latin-1 string, one byte per character. */
  chars(text: string): void {
    const at = this.#extend(text.length);
    this.#buffer.write(text, at, "latin1");
  }

  /** Writes the low `size` bytes of an integer in two's complement. */
  integer(value: bigint, size: number): void {
    const at = this.#extend(size);
    for (let index = 0; index < size; index++) {
      const place = this.isLittleEndian ? index : size - 1 - index;
      this.#buffer[at + place] = Number((value >> BigInt(8 * index)) & 0xffn);
    }
  }

  /** Writes a big-endian integer of up to four bytes, without the cost of a `bigint`. */
  smallInteger(value: number, size: number): void {
    for (let shift = 8 * (size - 1); shift >= 0; shift -= 8) this.byte((value >> shift) & 0xff);
  }

  /** Writes an IEEE 754 number of 4 or 8 bytes. */
  float(value: number, size: number): void {
    const at = this.#extend(size);
    if (size === 4) this.#buffer.writeFloatBE(value, at);
    else this.#buffer.writeDoubleBE(value, at);
    if (this.isLittleEndian) this.#buffer.subarray(at, at + size).reverse();
  }

  /** Reserves `size` more bytes and returns their offset. May replace `#buffer`. */
  #extend(size: number): number {
    const at = this.#length;
    if (at + size > SCRIPT_BYTES_MAX) throw new LuaBroken("not enough memory");
    if (at + size > this.#buffer.length) {
      const grown = Buffer.allocUnsafe(Math.min(SCRIPT_BYTES_MAX, 2 * (at + size)));
      this.#buffer.copy(grown, 0, 0, at);
      this.#buffer = grown;
    }
    this.#length += size;
    return at;
  }
}
