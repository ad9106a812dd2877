// Loads the xxHash WebAssembly module, asynchronously and once per process. After that, hashing is
// synchronous, as the code in `core/` requires. Text is hashed as UTF-8, with lone surrogates as U+FFFD;
// clients in other languages must do the same.

import xxhash from "xxhash-wasm";
import type { Hashes } from "../base/hashing/hash.ts";
import { xxh32 } from "../base/hashing/xxh32.ts";

// Caches the loaded WebAssembly module. This global is safe, because it is set once and never changes.
let loading: Promise<Hashes> | undefined;

/** Resolves to the xxHash functions: the same frozen object on every call. */
export function loadHashes(): Promise<Hashes> {
  loading ??= xxhash().then(({ h32, h64ToString }) =>
    Object.freeze({
      hash32: (text: string, seed = 0) => h32(text, seed),
      hash64Hex: (text: string) => h64ToString(text),
      hashWords32: xxh32,
    }),
  );
  return loading;
}
