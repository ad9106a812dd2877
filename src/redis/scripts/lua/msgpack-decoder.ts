// `cmsgpack.unpack`, `unpack_one` and `unpack_limit`: MessagePack as Lua values. As in Redis, the types `bin`
// and `ext` are refused. Tables are built without recursion on Lua's stack, whose size limits their depth.

import { toInt32 } from "./c-integers.ts";
import type { LuaStack } from "./lua-stack.ts";

/** An array or map that is still being decoded. For a map, `count` counts both keys and values. */
interface OpenTable {
  readonly isMap: boolean;
  readonly count: number;
  filled: number;
}

/** `cmsgpack.unpack(data)`: returns all values in the string. */
export function unpackAll(stack: LuaStack): number {
  return new Decoder(stack, stack.checkBytes(1), 0).values(Number.POSITIVE_INFINITY);
}

/** `cmsgpack.unpack_one(data, offset)`: returns the next offset (-1 at the end) and one value. */
export function unpackOne(stack: LuaStack): number {
  const offset = toInt32(stack.optionalNumber(2) ?? 0);
  return unpackPart(stack, { limit: 1, offset });
}

/** `cmsgpack.unpack_limit(data, limit, offset)`: returns the next offset and up to `limit` values. */
export function unpackLimit(stack: LuaStack): number {
  const limit = toInt32(stack.checkNumber(2));
  const offset = toInt32(stack.optionalNumber(3) ?? 0);
  return limit === 0 && offset === 0 ? unpackAll(stack) : unpackPart(stack, { limit, offset });
}

function unpackPart(stack: LuaStack, part: { readonly limit: number; readonly offset: number }): number {
  const { limit, offset } = part;
  const bytes = stack.checkBytes(1);
  // The error below gives the input's length as the "limit". That is deliberate: Redis does the same.
  if (offset < 0 || limit < 0)
    stack.fail(`Invalid request to unpack with offset of ${offset} and limit of ${bytes.length}.`);
  if (offset > bytes.length) stack.fail(`Start offset ${offset} greater than input length ${bytes.length}.`);
  const decoder = new Decoder(stack, bytes, offset);
  const count = decoder.values(limit);
  stack.pushNumber(decoder.offset === bytes.length ? -1 : decoder.offset);
  stack.lua.lua_insert(stack.state, -count - 1);
  return count + 1;
}

class Decoder {
  /** Offset of the next byte to read. */
  offset: number;
  readonly #stack: LuaStack;
  readonly #bytes: Buffer;

  constructor(stack: LuaStack, bytes: Buffer, offset: number) {
    this.#stack = stack;
    this.#bytes = bytes;
    this.offset = offset;
  }

  /** Pushes up to `limit` values, and returns how many. */
  values(limit: number): number {
    let count = 0;
    for (; count < limit && this.offset < this.#bytes.length; count++) this.#value();
    return count;
  }

  #value(): void {
    const open: OpenTable[] = [];
    do {
      this.#stack.reserve(1);
      const table = this.#item();
      if (table !== undefined && table.count > 0) open.push(table);
      else this.#store(open);
    } while (open.length > 0);
  }

  /** Moves the value just decoded into its table. Each table that becomes full moves into its parent. */
  #store(open: OpenTable[]): void {
    const { lua, state } = this.#stack;
    for (let table = open.at(-1); table !== undefined; table = open.at(-1)) {
      table.filled++;
      if (!table.isMap) lua.lua_rawseti(state, -2, table.filled);
      else if (table.filled % 2 === 0) lua.lua_rawset(state, -3);
      if (table.filled < table.count) return;
      open.pop();
    }
  }

  /** Decodes and pushes one item. For an array or map, pushes an empty table and returns its `OpenTable`. */
  #item(): OpenTable | undefined {
    const tag = this.#unsigned(1);
    if (tag >= 0x80 && tag <= 0x8f) return this.#table(true, tag - 0x80);
    if (tag >= 0x90 && tag <= 0x9f) return this.#table(false, tag - 0x90);
    if (tag >= 0xdc && tag <= 0xdf) return this.#table(tag >= 0xde, this.#unsigned(tag % 2 === 0 ? 2 : 4));
    const { lua, state } = this.#stack;
    if (tag >= 0xa0 && tag <= 0xbf) this.#string(tag - 0xa0);
    else if (tag >= 0xd9 && tag <= 0xdb) this.#string(this.#unsigned(2 ** (tag - 0xd9)));
    else if (tag === 0xc0) lua.lua_pushnil(state);
    else if (tag === 0xc2 || tag === 0xc3) lua.lua_pushboolean(state, tag - 0xc2);
    else this.#stack.pushNumber(this.#number(tag));
    return undefined;
  }

  #table(isMap: boolean, length: number): OpenTable {
    // The length is untrusted input, so nothing is preallocated.
    this.#stack.lua.lua_createtable(this.#stack.state, 0, 0);
    return { isMap, count: isMap ? 2 * length : length, filled: 0 };
  }

  #string(size: number): void {
    const at = this.#take(size);
    this.#stack.pushText(this.#bytes.toString("latin1", at, at + size));
  }

  #number(tag: number): number {
    const bytes = this.#bytes;
    if (tag < 0x80) return tag;
    if (tag >= 0xe0) return tag - 0x100;
    if (tag === 0xca) return bytes.readFloatBE(this.#take(4));
    if (tag === 0xcb) return bytes.readDoubleBE(this.#take(8));
    // Like Redis, read MessagePack's `uint 64` (0xcf) as a signed integer, the same as `int 64` (0xd3).
    if (tag === 0xcf || tag === 0xd3) return Number(bytes.readBigInt64BE(this.#take(8)));
    if (tag >= 0xcc && tag <= 0xce) return this.#unsigned(2 ** (tag - 0xcc));
    if (tag < 0xd0 || tag > 0xd2) return this.#stack.fail("Bad data format in input.");
    const size = 2 ** (tag - 0xd0);
    return bytes.readIntBE(this.#take(size), size);
  }

  #unsigned(size: number): number {
    return this.#bytes.readUIntBE(this.#take(size), size);
  }

  /** Returns the offset of the next `size` bytes, and moves past them. */
  #take(size: number): number {
    if (this.offset + size > this.#bytes.length) this.#stack.fail("Missing bytes in input.");
    this.offset += size;
    return this.offset - size;
  }
}
