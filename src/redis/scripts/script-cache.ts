// The script cache for EVALSHA: sources by SHA-1. It is local to this node, since a client that gets NOSCRIPT
// sends the source again.

import { createHash } from "node:crypto";

/** Limits on the number and total size of scripts. The least recently used one is evicted first. */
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
