// The script cache for EVALSHA: sources by SHA-1. The cache need not be replicated: a node that lacks a
// script replies NOSCRIPT, and the client then sends the source.

import { createHash } from "node:crypto";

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
  /** In LRU order, most recently used last. */
  readonly #sources = new Map<string, string>();
  #bytes = 0;

  get size(): number {
    return this.#sources.size;
  }

  /** Caches a source, and returns it with its SHA-1. */
  add(bytes: Buffer): Script {
    const sha = createHash("sha1").update(bytes).digest("hex");
    const known = this.find(sha);
    if (known !== undefined) return known;
    const script = { sha, source: bytes.toString("latin1") };
    this.#sources.set(sha, script.source);
    this.#bytes += bytes.length;
    for (const [oldest, source] of this.#sources) {
      if (this.#sources.size <= SOURCES_MAX && this.#bytes <= SOURCES_BYTES_MAX) break;
      this.#sources.delete(oldest);
      this.#bytes -= source.length;
    }
    return script;
  }

  /** Looks up a script by its SHA-1, ignoring case, and marks it as recently used. */
  find(name: string): Script | undefined {
    const sha = name.toLowerCase();
    const source = this.#sources.get(sha);
    if (source === undefined) return undefined;
    this.#sources.delete(sha);
    this.#sources.set(sha, source);
    return { sha, source };
  }

  clear(): void {
    this.#sources.clear();
    this.#bytes = 0;
  }
}
