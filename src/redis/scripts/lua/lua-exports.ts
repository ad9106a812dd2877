// Types for the exports of the Lua WebAssembly module, and adapter modules. An adapter wraps a JavaScript
// function as a WebAssembly function, the only kind that a WebAssembly function table accepts.

/** The parts of the WebAssembly API that this module uses. Node's type definitions do not declare them. */
interface WebAssemblyApi {
  readonly Module: {
    new (bytes: Uint8Array): object;
    imports(module: object): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (module: object, imports: object) => { readonly exports: unknown };
}
export const wasm = (globalThis as unknown as { readonly WebAssembly: WebAssemblyApi }).WebAssembly;

/** An address in the VM's memory. */
export type Pointer = number;

/** What `lua_type` returns. */
export const TYPE = { nil: 0, boolean: 1, lightUserData: 2, number: 3, string: 4, table: 5 } as const;

export interface LuaExports {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number };
  readonly __indirect_function_table: {
    get(index: number): unknown;
    set(index: number, value: unknown): void;
    grow(count: number): number;
  };
  emscripten_stack_init(): void;
  __wasm_call_ctors(): void;
  stackSave(): Pointer;
  stackRestore(pointer: Pointer): void;
  setThrew(threw: number, value: number): void;
  malloc(bytes: number): Pointer;
  free(pointer: Pointer): void;
  luaL_newstate(): Pointer;
  luaL_openlibs(state: Pointer): void;
  luaL_loadbuffer(state: Pointer, text: Pointer, bytes: number, name: Pointer): number;
  luaL_argerror(state: Pointer, index: number, text: Pointer): never;
  luaL_checklstring(state: Pointer, index: number, bytes: Pointer): Pointer;
  luaL_checknumber(state: Pointer, index: number): number;
  luaL_error(state: Pointer, text: Pointer): number;
  luaL_where(state: Pointer, level: number): void;
  lua_checkstack(state: Pointer, count: number): number;
  lua_concat(state: Pointer, count: number): void;
  lua_createtable(state: Pointer, items: number, fields: number): void;
  lua_error(state: Pointer): never;
  lua_gettop(state: Pointer): number;
  lua_insert(state: Pointer, index: number): void;
  lua_isnumber(state: Pointer, index: number): number;
  lua_next(state: Pointer, index: number): number;
  lua_pcall(state: Pointer, args: number, results: number, handler: number): number;
  lua_pushboolean(state: Pointer, value: number): void;
  lua_pushcclosure(state: Pointer, index: number, upvalues: number): void;
  lua_pushlightuserdata(state: Pointer, pointer: Pointer): void;
  lua_pushlstring(state: Pointer, text: Pointer, bytes: number): void;
  lua_pushnil(state: Pointer): void;
  lua_pushnumber(state: Pointer, value: number): void;
  lua_pushvalue(state: Pointer, index: number): void;
  lua_rawget(state: Pointer, index: number): void;
  lua_rawgeti(state: Pointer, index: number, key: number): void;
  lua_rawset(state: Pointer, index: number): void;
  lua_rawseti(state: Pointer, index: number, key: number): void;
  lua_replace(state: Pointer, index: number): void;
  lua_sethook(state: Pointer, hook: number, mask: number, count: number): void;
  lua_settop(state: Pointer, index: number): void;
  lua_toboolean(state: Pointer, index: number): number;
  lua_tocfunction(state: Pointer, index: number): number;
  lua_tolstring(state: Pointer, index: number, bytes: Pointer): Pointer;
  lua_tonumber(state: Pointer, index: number): number;
  lua_type(state: Pointer, index: number): number;
}

/**
 * Builds a minimal WebAssembly module that imports the function `e.f` and exports it again.
 * @param type The function's type in the binary format.
 */
function adapterOf(type: readonly number[]): Uint8Array {
  const header = [0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00];
  const types = [0x01, type.length + 1, 0x01, ...type];
  const imported = [0x02, 0x07, 0x01, 0x01, 0x65, 0x01, 0x66, 0x00, 0x00];
  const exported = [0x07, 0x05, 0x01, 0x01, 0x66, 0x00, 0x00];
  return Uint8Array.from([...header, ...types, ...imported, ...exported]);
}

const [FUNCTION, I32] = [0x60, 0x7f];
/** Adapter module for a Lua C function: `int f(lua_State*)`. */
export const CALL_ADAPTER = adapterOf([FUNCTION, 1, I32, 1, I32]);
/** Adapter module for a Lua debug hook: `void f(lua_State*, lua_Debug*)`. */
export const HOOK_ADAPTER = adapterOf([FUNCTION, 2, I32, I32, 0]);
