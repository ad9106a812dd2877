// Access to the Lua stack, for Lua library functions written in TypeScript. These functions use Lua values
// directly, without converting them to JavaScript. Their errors name the function and the script's line, like
// the errors of Lua's own C functions.
//
// A method that raises a Lua error throws a JavaScript exception, which the caller must not catch.

import { type LuaExports, type Pointer, TYPE } from "./lua-exports.ts";

/**
 * A Lua library function written in TypeScript. It reads its arguments from the stack (index 1 on), and
 * returns how many results it pushed. `original` calls the built-in function that it replaces, if any.
 */
export type Native = (stack: LuaStack, original: () => number) => number;

/** Lua functions, by library name and then function name. Global functions go under the name `_G`. */
export type Libraries = Readonly<Record<string, Readonly<Record<string, Native>>>>;

/** The Lua VM is damaged, usually out of memory: it must not be used any more. */
export class LuaBroken extends Error {}

/** The memory of a VM, which all its stacks share. */
export class LuaHeap {
  readonly lua: LuaExports;
  /** Address of a 4-byte output parameter, into which Lua's C API writes the length of a string. */
  readonly lengthPointer: Pointer;
  #bytes = Buffer.alloc(0);

  constructor(lua: LuaExports) {
    this.lua = lua;
    this.lengthPointer = lua.malloc(4);
  }

  /** A view of the VM's memory, valid until Lua next allocates: growing the memory detaches the view. */
  get bytes(): Buffer {
    if (this.#bytes.length === 0) this.#bytes = Buffer.from(this.lua.memory.buffer);
    return this.#bytes;
  }
}

/** The Lua stack of one coroutine. Lua strings are passed as Latin-1 text, one character per byte. */
export class LuaStack {
  readonly lua: LuaExports;
  readonly state: Pointer;
  readonly #heap: LuaHeap;

  constructor(heap: LuaHeap, state: Pointer) {
    this.lua = heap.lua;
    this.state = state;
    this.#heap = heap;
  }

  /** Number of values on the stack. */
  get count(): number {
    return this.lua.lua_gettop(this.state);
  }

  /** Returns the Lua {@link TYPE} of the value at `index`; -1 if the index is above the top of the stack. */
  type(index: number): number {
    return this.lua.lua_type(this.state, index);
  }

  /** A number or numeric string as a number; 0 for other values. */
  number(index: number): number {
    return this.lua.lua_tonumber(this.state, index);
  }

  /** Returns a number argument. Raises a Lua error for any other type. */
  checkNumber(index: number): number {
    return this.lua.luaL_checknumber(this.state, index);
  }

  /** A number argument, or `undefined` if it is nil or absent. Raises for other values. */
  optionalNumber(index: number): number | undefined {
    return this.type(index) <= TYPE.nil ? undefined : this.checkNumber(index);
  }

  /** Returns a string argument, converting a number in place. Raises a Lua error for any other type. */
  checkText(index: number): string {
    const { lengthPointer } = this.#heap;
    const start = this.lua.luaL_checklstring(this.state, index, lengthPointer);
    const { bytes } = this.#heap;
    return bytes.toString("latin1", start, start + bytes.readUInt32LE(lengthPointer));
  }

  /** Like {@link LuaStack.checkText}, but returns a copy of the string's bytes. */
  checkBytes(index: number): Buffer {
    return Buffer.from(this.checkText(index), "latin1");
  }

  pushNumber(value: number): void {
    this.lua.lua_pushnumber(this.state, value);
  }

  /** Pushes a Latin-1 string. @throws {LuaBroken} if the VM is out of memory */
  pushText(text: string): void {
    const pointer = this.lua.malloc(Math.max(1, text.length));
    if (pointer === 0) throw new LuaBroken("not enough memory");
    this.#heap.bytes.write(text, pointer, "latin1");
    try {
      this.lua.lua_pushlstring(this.state, pointer, text.length);
    } finally {
      this.lua.free(pointer);
    }
  }

  /** Replaces the stack value at `index`. */
  replace(index: number, value: number | string): void {
    if (typeof value === "number") this.pushNumber(value);
    else this.pushText(value);
    this.lua.lua_replace(this.state, index);
  }

  pop(count: number): void {
    this.lua.lua_settop(this.state, -count - 1);
  }

  /** Reserves stack slots. Raises a Lua error at Lua's limit of 8,000 slots per call. */
  reserve(count: number): void {
    if (this.lua.lua_checkstack(this.state, count + ERROR_SLOTS) === 0)
      this.fail("stack overflow (too many values)");
  }

  /** Raises a Lua error, prefixed with the current position in the script. */
  fail(message: string): never {
    this.lua.luaL_where(this.state, 1);
    this.pushText(message);
    this.lua.lua_concat(this.state, 2);
    return this.lua.lua_error(this.state);
  }

  /** Raises "bad argument #index to 'function' (message)". */
  failArgument(index: number, message: string): never {
    this.pushText(message);
    return this.lua.luaL_argerror(this.state, index, this.lua.lua_tolstring(this.state, -1, 0));
  }
}

/** Stack slots that stay free, for building an error message. */
const ERROR_SLOTS = 4;
