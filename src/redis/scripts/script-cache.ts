// The script cache for EVALSHA: sources by SHA-1. The cache need not be replicated: a node that lacks a
// script replies NOSCRIPT, and the client then sends the source.

import { createHash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { isConfinedToKeys } from "./script-scope.ts";

/** Maximum cached scripts. Above this or `SOURCES_BYTES_MAX`, the least recently used script is evicted. */
const SOURCES_MAX = 10_000;
const SOURCES_BYTES_MAX = 16 * 1024 * 1024;

export interface Script {
  /** SHA-1 of the source, as 40 hexadecimal digits. */
  readonly sha: string;
  /** The script's source as a Latin-1 string, one character per byte. */
  readonly source: string;
}

/** An LRU cache of script sources by SHA-1. */
export class ScriptCache {
  readonly #scripts = new LRUCache<string, Script>({
    max: SOURCES_MAX,
    maxSize: SOURCES_BYTES_MAX,
    sizeCalculation: ({ source }) => Math.max(1, source.length),
    dispose: (_script, _sha, reason) => {
      if (reason === "evict") this.#onOverflow();
    },
  });
  readonly #confined = new WeakMap<Script, boolean>();
  readonly #onOverflow: () => void;

  constructor(onOverflow: () => void) {
    this.#onOverflow = onOverflow;
  }

  get size(): number {
    return this.#scripts.size;
  }

  /** Caches a source, and returns it with its SHA-1. */
  add(bytes: Buffer): Script {
    const sha = createHash("sha1").update(bytes).digest("hex");
    const known = this.find(sha);
    if (known !== undefined) return known;
    const script = { sha, source: bytes.toString("latin1") };
    this.#scripts.set(sha, script);
    return script;
  }

  /** Looks up a script by its SHA-1, ignoring case, and marks it as recently used. */
  find(name: string): Script | undefined {
    return this.#scripts.get(name.toLowerCase());
  }

  /** {@link isConfinedToKeys}, computed once for each cached script. */
  isConfined(script: Script): boolean {
    if (!this.#confined.has(script)) this.#confined.set(script, isConfinedToKeys(script.source));
    return this.#confined.get(script) === true;
  }

  clear(): void {
    this.#scripts.clear();
  }
}
