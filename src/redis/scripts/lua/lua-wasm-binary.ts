// Loads the Lua binary from the package `wasmoon-lua5.1`. The build replaces this file with one that loads a
// copy of the binary (`.build/replacements.ts`). package.json pins the exact version, because `lua.ts`
// supplies the binary's imports itself, and they are not a public interface of that package.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

/** Returns the Lua interpreter as WebAssembly. */
export function luaProgram(): Uint8Array {
  return readFileSync(createRequire(import.meta.url).resolve("wasmoon-lua5.1/dist/liblua5.1.wasm"));
}
