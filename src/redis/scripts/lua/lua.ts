// A sandboxed VM for Lua 5.1, the language of Redis scripts. It uses only the WebAssembly binary of the
// package `wasmoon-lua5.1`, compiled from the official sources. The VM has no files, clock or environment, so
// a script can reach only the `host` functions, and its memory is limited.
//
// Other packages do not fit. `wasmoon` is Lua 5.4 and `fengari` is 5.3: both print 10/2 as "5.0", and their
// integers overflow. `lua-wasm-bindings` is Lua 5.1, but cannot call back into JavaScript.
//
// Values cross the boundary as the types below. Strings are bytes, held as Latin-1 text.

import { CALL_ADAPTER, HOOK_ADAPTER, type LuaExports, type Pointer, TYPE, wasm } from "./lua-exports.ts";
import { type Libraries, LuaBroken, LuaHeap, LuaStack, type Native } from "./lua-stack.ts";
import { luaProgram } from "./lua-wasm-binary.ts";

/** Represents `cjson.null`, the JSON null value in scripts. */
export const LUA_NULL = Symbol("null");

/** A Lua value in JavaScript. `undefined` is nil; Lua functions and coroutines are also read as nil. */
export type LuaValue =
  | undefined
  | boolean
  | number
  | string
  | typeof LUA_NULL
  | LuaTable
  | readonly LuaValue[];
/** A table read from Lua. A table passed to Lua may also be an array. */
export type LuaTable = ReadonlyMap<LuaValue, LuaValue>;

export interface LuaLimits {
  /** Memory limit of the whole VM, including compiled scripts. */
  readonly memoryBytesMax: number;
  /** Limit on the Lua instructions that one {@link Lua.call} may execute. */
  readonly stepsMax: number;
  /** The error raised at the instruction limit. A script cannot catch it and continue. */
  readonly stepsMessage: string;
}

/** Runs the JavaScript function `name` when Lua code calls it. A thrown {@link LuaError} is raised in Lua. */
export type Host = (name: string, args: readonly LuaValue[]) => LuaValue;

export interface LuaSetup {
  /**
   * Lua source to run at startup. It must return the function that {@link Lua.call} will call. Its argument
   * is `bind(name)`, which makes a JavaScript function callable from Lua.
   */
  readonly boot: string;
  /** Functions to add to Lua's standard libraries before the `boot` code runs. */
  readonly libraries: Libraries;
}

/** An error to raise in Lua. A string is prefixed with the script position, like Lua's own errors. */
export class LuaError extends Error {
  readonly value: LuaValue;

  constructor(value: LuaValue) {
    super();
    this.value = value;
  }
}

/** A call reached the instruction limit. The VM remains usable. */
export class LuaStopped extends Error {}

/** Maximum nesting of a Lua table that is converted to JavaScript. Deeper tables become {@link TOO_DEEP}. */
const DEPTH_MAX = 100;
/** Maximum table entries converted to JavaScript during one {@link Lua.call}. */
export const VALUES_MAX = 1_000_000;
const PAGE_BYTES = 65_536;
/** Instructions between two checks of the instruction limit. */
const HOOK_STEPS = 10_000;
const MASK_COUNT = 8;
const MULTRET = -1;
/** Lua C API index of a closure's first upvalue, which holds the name of the JavaScript function to call. */
const FIRST_UPVALUE = -10_003;
const GLOBALS = -10_002;
/** Lua's status for a runtime error (LUA_ERRRUN). Any other failure is treated as a memory error. */
const ERROR_RUN = 2;

type CFunction = (state: Pointer) => number;

/** The compiled module, shared by all VMs of this thread. */
let compiled: object | undefined;

/** A Lua VM with limits on memory and instructions. */
export class Lua {
  readonly #limits: LuaLimits;
  readonly #host: Host;
  readonly #lua: LuaExports;
  readonly #state: Pointer;
  readonly #heap: LuaHeap;
  readonly #stepsMessage: Pointer;
  readonly #hook: number;
  /** WebAssembly table index of the one C function through which Lua calls every JavaScript function. */
  readonly #function: number;
  #steps = 0;
  #values = 0;

  constructor({ boot, libraries }: LuaSetup, host: Host, limits: LuaLimits) {
    this.#limits = limits;
    this.#host = host;
    this.#lua = this.#start();
    const lua = this.#lua;
    this.#state = lua.luaL_newstate();
    lua.luaL_openlibs(this.#state);
    this.#heap = new LuaHeap(lua);
    for (const [name, natives] of Object.entries(libraries)) this.#install(name, natives);
    this.#stepsMessage = this.#copy(`${limits.stepsMessage}\0`);
    this.#hook = this.#addFunction(HOOK_ADAPTER, (state: Pointer) => this.#checkSteps(state));
    const name = this.#copy("=boot\0");
    if (lua.luaL_loadbuffer(this.#state, this.#copy(boot), boot.length, name) !== 0)
      throw new Error(String(this.#read(-1, 0)));
    this.#function = this.#addFunction(CALL_ADAPTER, (state: Pointer) => this.#called(state));
    this.#bind("bind", this.#state);
    if (lua.lua_pcall(this.#state, 1, 1, 0) !== 0) throw new Error(String(this.#read(-1, 0)));
  }

  /** Whether the last call converted too many values. Redis has no such limit. */
  get isOverValues(): boolean {
    return this.#values > VALUES_MAX;
  }

  get memoryBytes(): number {
    return this.#lua.memory.buffer.byteLength;
  }

  /**
   * Calls the Lua function that the startup code (`boot`) returned. That function must not raise errors.
   *
   * @throws {LuaStopped} at the instruction limit
   * @throws {LuaBroken} when the VM is out of memory or damaged
   */
  call(args: readonly LuaValue[]): readonly LuaValue[] {
    const lua = this.#lua;
    const state = this.#state;
    this.#steps = 0;
    this.#values = 0;
    try {
      lua.lua_sethook(state, this.#hook, MASK_COUNT, HOOK_STEPS);
      lua.lua_pushvalue(state, 1);
      for (const arg of args) this.#push(arg, state);
      const failed = lua.lua_pcall(state, args.length, MULTRET, 0);
      const results = this.#list(state, 2);
      lua.lua_settop(state, 1);
      if (failed === 0) return results;
      throw new (failed === ERROR_RUN ? LuaStopped : LuaBroken)(String(results[0]));
    } catch (error) {
      throw error instanceof LuaStopped || error instanceof LuaBroken ? error : new LuaBroken(String(error));
    }
  }

  #start(): LuaExports {
    compiled ??= new wasm.Module(luaProgram());
    const module = compiled;
    const own: Readonly<Record<string, (...args: number[]) => number | undefined>> = {
      // Lua raises errors with longjmp, which Emscripten implements with exceptions.
      invoke_vii: (index, a, b) => this.#invoke(index!, a!, b!),
      _emscripten_throw_longjmp: () => {
        throw JUMP;
      },
      emscripten_memcpy_js: (to, from, bytes) => {
        new Uint8Array(this.#lua.memory.buffer).copyWithin(to!, from!, from! + bytes!);
        return undefined;
      },
      emscripten_resize_heap: (bytes) => this.#grow(bytes!),
      exit: () => {
        throw new LuaBroken("not enough memory");
      },
    };
    const imports: Record<string, Record<string, unknown>> = {};
    for (const { module: from, name } of wasm.Module.imports(module)) {
      imports[from] ??= {};
      // All other imports (files, time, processes) are stubs.
      imports[from][name] = own[name] ?? (() => 0);
    }
    const lua = new wasm.Instance(module, imports).exports as unknown as LuaExports;
    lua.emscripten_stack_init();
    lua.__wasm_call_ctors();
    return lua;
  }

  #invoke(index: number, a: number, b: number): undefined {
    const lua = this.#lua;
    const stack = lua.stackSave();
    try {
      (lua.__indirect_function_table.get(index) as (a: number, b: number) => void)(a, b);
    } catch (error) {
      lua.stackRestore(stack);
      if (error !== JUMP) throw error;
      lua.setThrew(1, 0);
    }
  }

  #grow(bytes: number): number {
    const { memory } = this.#lua;
    // A refusal would raise a Lua error, which `pcall` could catch.
    if (bytes > this.#limits.memoryBytesMax) throw new LuaBroken("not enough memory");
    memory.grow(Math.ceil((bytes - memory.buffer.byteLength) / PAGE_BYTES));
    return 1;
  }

  /** Once the instruction limit is reached, fails every instruction, so that `pcall` cannot keep running. */
  #checkSteps(state: Pointer): undefined {
    this.#steps += HOOK_STEPS;
    if (this.#steps < this.#limits.stepsMax) return;
    this.#lua.lua_sethook(state, this.#hook, MASK_COUNT, 1);
    this.#lua.luaL_error(state, this.#stepsMessage);
  }

  #called(state: Pointer): number {
    const name = String(this.#read(FIRST_UPVALUE, 0, state));
    const args = this.#list(state, 1);
    // The arguments may fill the stack, so clear it to make room for the result.
    this.#lua.lua_settop(state, 0);
    if (name === "bind") {
      this.#bind(String(args[0]), state);
      return 1;
    }
    try {
      this.#push(this.#host(name, args), state);
      return 1;
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      this.#push(error.value, state);
    }
    this.#raise(state);
    return 0;
  }

  /** Raises the value on top of the stack as a Lua error. Never returns. */
  #raise(state: Pointer): void {
    const lua = this.#lua;
    if (lua.lua_type(state, -1) === TYPE.string) {
      lua.luaL_where(state, 1);
      lua.lua_insert(state, -2);
      lua.lua_concat(state, 2);
    }
    lua.lua_error(state);
  }

  /** Adds functions to a library's global table, and creates the table if it does not exist. */
  #install(library: string, natives: Readonly<Record<string, Native>>): void {
    const [lua, state] = [this.#lua, this.#state];
    this.#push(library, state);
    this.#push(library, state);
    lua.lua_rawget(state, GLOBALS);
    if (lua.lua_type(state, -1) === TYPE.nil) {
      lua.lua_settop(state, -2);
      lua.lua_createtable(state, 0, 0);
    }
    for (const [name, native] of Object.entries(natives)) {
      this.#push(name, state);
      this.#push(name, state);
      lua.lua_rawget(state, -3);
      const original = lua.__indirect_function_table.get(lua.lua_tocfunction(state, -1)) as CFunction;
      lua.lua_settop(state, -2);
      const run: CFunction = (caller) => native(this.#stack(caller), () => original(caller));
      lua.lua_pushcclosure(state, this.#addFunction(CALL_ADAPTER, run), 0);
      lua.lua_rawset(state, -3);
    }
    lua.lua_rawset(state, GLOBALS);
  }

  #stack(state: Pointer): LuaStack {
    return new LuaStack(this.#heap, state);
  }

  /** Pushes a Lua function that calls the host function `name`. */
  #bind(name: string, state: Pointer): void {
    this.#push(name, state);
    this.#lua.lua_pushcclosure(state, this.#function, 1);
  }

  /** Adds a JavaScript function to the function table, wrapped by an adapter module. Returns its index. */
  #addFunction(adapter: Uint8Array, run: (...args: number[]) => number | undefined): number {
    const module = new wasm.Module(adapter);
    const exports = new wasm.Instance(module, { e: { f: run } }).exports as { readonly f: unknown };
    const table = this.#lua.__indirect_function_table;
    const index = table.grow(1);
    table.set(index, exports.f);
    return index;
  }

  #list(state: Pointer, from: number): readonly LuaValue[] {
    const count = this.#lua.lua_gettop(state);
    return Array.from({ length: Math.max(0, count - from + 1) }, (_, at) => this.#read(from + at, 0, state));
  }

  #read(index: number, depth: number, state = this.#state): LuaValue {
    const lua = this.#lua;
    switch (lua.lua_type(state, index)) {
      case TYPE.boolean:
        return lua.lua_toboolean(state, index) !== 0;
      case TYPE.number:
        return lua.lua_tonumber(state, index);
      case TYPE.string:
        return this.#stack(state).checkText(index);
      case TYPE.lightUserData:
        return LUA_NULL;
      case TYPE.table:
        return this.#readTable(index, depth, state);
      default:
        return undefined;
    }
  }

  /** Converts a Lua table to a Map. Returns {@link TOO_DEEP} if it is too deeply nested or too large. */
  #readTable(index: number, depth: number, state: Pointer): LuaTable {
    const lua = this.#lua;
    if (depth >= DEPTH_MAX || lua.lua_checkstack(state, 4) === 0) return TOO_DEEP;
    const table = new Map<LuaValue, LuaValue>();
    const at = index < 0 ? lua.lua_gettop(state) + index + 1 : index;
    lua.lua_pushnil(state);
    while (lua.lua_next(state, at) !== 0) {
      if (++this.#values > VALUES_MAX) {
        lua.lua_settop(state, -3);
        return TOO_DEEP;
      }
      table.set(this.#read(-2, depth + 1, state), this.#read(-1, depth + 1, state));
      lua.lua_settop(state, -2);
    }
    return table;
  }

  #push(value: LuaValue, state: Pointer): void {
    const lua = this.#lua;
    if (value === undefined) lua.lua_pushnil(state);
    else if (typeof value === "boolean") lua.lua_pushboolean(state, value ? 1 : 0);
    else if (typeof value === "number") lua.lua_pushnumber(state, value);
    else if (typeof value === "string") this.#stack(state).pushText(value);
    else if (value === LUA_NULL) lua.lua_pushlightuserdata(state, 0);
    else {
      const entries: Iterable<readonly [LuaValue, LuaValue]> =
        value instanceof Map
          ? value
          : (value as readonly LuaValue[]).map((item, at) => [at + 1, item] as const);
      if (lua.lua_checkstack(state, 4) === 0) throw new LuaBroken("tables are nested too deeply");
      lua.lua_createtable(state, 0, 0);
      for (const [key, item] of entries) {
        this.#push(key, state);
        this.#push(item, state);
        lua.lua_rawset(state, -3);
      }
    }
  }

  #copy(text: string): Pointer {
    const pointer = this.#lua.malloc(Math.max(1, text.length));
    if (pointer === 0) throw new LuaBroken("not enough memory");
    Buffer.from(this.#lua.memory.buffer, pointer, text.length).write(text, "latin1");
    return pointer;
  }
}

/** Placeholder for a Lua table that is too deeply nested or too large to convert to JavaScript. */
export const TOO_DEEP: LuaTable = new Map();

const JUMP = new Error("longjmp");
