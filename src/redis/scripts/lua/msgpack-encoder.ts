// `cmsgpack.pack`: encodes Lua values as MessagePack, byte for byte as Redis does.
//
// The `msgpackr` package does not fit. A Lua string may hold any bytes and must be encoded as the MessagePack
// type `str`, but `msgpackr` reads and writes `str` only as UTF-8.

import { ByteWriter } from "./byte-writer.ts";
import { TYPE } from "./lua-exports.ts";
import type { LuaStack } from "./lua-stack.ts";

/** Maximum table nesting. As in Redis, deeper tables are encoded as nil, so even a cyclic table ends. */
const NESTING_MAX = 16;

const [NIL, FALSE, TRUE, FLOAT32, FLOAT64, UINT8, INT8] = [0xc0, 0xc2, 0xc3, 0xca, 0xcb, 0xcc, 0xd0];

/** The MessagePack type bytes for one type (string, array or map), from its shortest form to its longest. */
interface Family {
  readonly short: number;
  readonly shortMax: number;
  readonly tag8?: number;
  readonly tag16: number;
  readonly tag32: number;
}
const STRING: Family = { short: 0xa0, shortMax: 31, tag8: 0xd9, tag16: 0xda, tag32: 0xdb };
const ARRAY: Family = { short: 0x90, shortMax: 15, tag16: 0xdc, tag32: 0xdd };
const MAP: Family = { short: 0x80, shortMax: 15, tag16: 0xde, tag32: 0xdf };

/** `cmsgpack.pack(...)`: returns the concatenated MessagePack encodings of all arguments. */
export function packMessages(stack: LuaStack): number {
  const { count } = stack;
  if (count === 0) stack.failArgument(0, "MessagePack pack needs input.");
  const encoder = new Encoder(stack);
  for (let index = 1; index <= count; index++) encoder.value(index, 0);
  stack.pushText(encoder.output.text());
  return 1;
}

class Encoder {
  readonly output = new ByteWriter();
  readonly #stack: LuaStack;

  constructor(stack: LuaStack) {
    this.#stack = stack;
  }

  /** Encodes the value at a positive Lua stack index. Functions, coroutines and `cjson.null` become nil. */
  value(index: number, depth: number): void {
    const stack = this.#stack;
    const type = stack.type(index);
    if (type === TYPE.number) this.#number(stack.number(index));
    else if (type === TYPE.string) this.#string(stack.checkText(index));
    else if (type === TYPE.boolean)
      this.output.byte(stack.lua.lua_toboolean(stack.state, index) ? TRUE : FALSE);
    else if (type === TYPE.table && depth < NESTING_MAX) this.#table(index, depth + 1);
    else this.output.byte(NIL);
  }

  #number(value: number): void {
    if (Number.isInteger(value) && value >= -(2 ** 63) && value < 2 ** 63) {
      this.#integer(value);
      return;
    }
    const isSingle = Math.fround(value) === value;
    this.output.byte(isSingle ? FLOAT32 : FLOAT64);
    this.output.float(value, isSingle ? 4 : 8);
  }

  #integer(value: number): void {
    if (value >= -32 && value < 128) {
      this.output.byte(value & 0xff);
      return;
    }
    // A negative number needs one more bit for its sign, so choose its size from twice its magnitude.
    const span = value < 0 ? -2 * value - 1 : value;
    // The tags for integers of 1, 2, 4 and 8 bytes are consecutive.
    const rank = span > 0xffff_ffff ? 3 : span > 0xffff ? 2 : span > 0xff ? 1 : 0;
    this.output.byte((value < 0 ? INT8 : UINT8) + rank);
    if (rank === 3) this.output.integer(BigInt(value), 8);
    else this.output.smallInteger(value, 1 << rank);
  }

  #string(bytes: string): void {
    this.#header(STRING, bytes.length);
    this.output.chars(bytes);
  }

  #table(index: number, depth: number): void {
    const stack = this.#stack;
    const { lua, state } = stack;
    stack.reserve(2);
    const top = stack.count;
    const { count, isArray } = shapeOf(stack, index);
    this.#header(isArray ? ARRAY : MAP, count);
    if (isArray) {
      for (let key = 1; key <= count; key++) {
        lua.lua_rawgeti(state, index, key);
        this.value(top + 1, depth);
        stack.pop(1);
      }
      return;
    }
    for (lua.lua_pushnil(state); lua.lua_next(state, index) !== 0; stack.pop(1)) {
      this.value(top + 1, depth);
      this.value(top + 2, depth);
    }
  }

  #header({ short, shortMax, tag8, tag16, tag32 }: Family, length: number): void {
    if (length <= shortMax) {
      this.output.byte(short + length);
      return;
    }
    const [tag, size] = length > 0xffff ? [tag32, 4] : length > 0xff || !tag8 ? [tag16, 2] : [tag8, 1];
    this.output.byte(tag);
    this.output.smallInteger(length, size);
  }
}

/** Counts a Lua table's entries. The table is an array if it is empty or its keys are 1 to `count`. */
function shapeOf(stack: LuaStack, index: number): { readonly count: number; readonly isArray: boolean } {
  const { lua, state } = stack;
  let [count, largest] = [0, 0];
  for (lua.lua_pushnil(state); lua.lua_next(state, index) !== 0; stack.pop(1)) {
    const key = stack.type(-2) === TYPE.number ? stack.number(-2) : 0;
    largest = Number.isInteger(key) && key > 0 ? Math.max(largest, key) : Number.POSITIVE_INFINITY;
    count++;
  }
  return { count, isArray: largest === count };
}
