// Loads the Lua binary from the package `wasmoon-lua5.1`. The build replaces this file with the embedded
// binary (`esbuild.config.ts`), so users do not need that package.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

/** Returns the Lua interpreter as WebAssembly. */
export function luaProgram(): Uint8Array {
  return readFileSync(createRequire(import.meta.url).resolve("wasmoon-lua5.1/dist/liblua5.1.wasm"));
}
