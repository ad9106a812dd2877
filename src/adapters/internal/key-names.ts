// Maps the keys of other libraries to cluster keys ("names"). Libraries allow any string as a key, such as a
// URL of several kilobytes; the cluster accepts 1 to 1,024 bytes of valid Unicode, including a view's prefix.
//
// 1. A key that the cluster accepts is its own name, so that other programs and releases find the entry.
// 2. Any other key is named by its head and its SHA-256 digest. The head keeps the entry inside the prefixes
//    that are listed, cleared or granted to a user.
// 3. A key that looks like a hashed name is hashed too: no key can be chosen to reach the entry of another.

import { createHash } from "node:crypto";
import type { Cache } from "../../index.ts";

const KEY_BYTES_MAX = 1024;
const DIGEST_LABEL = "~ringhold-sha256:";
const DIGEST_LENGTH = 64;

/** 128 code points are at most 512 bytes, which leaves over 400 for the prefix of a view. */
const HEAD = /^\P{Surrogate}{0,128}/u;

/** Returns the name under which `cache` stores a key. */
export function nameOf(cache: Cache, key: string): string {
  if (isKeyOf(cache, key) && !isHashed(key)) return key;
  // UTF-8 would make all unpaired surrogates the same character.
  return headOf(key) + DIGEST_LABEL + createHash("sha256").update(key, "utf16le").digest("hex");
}

/** Returns whether a name ends in the digest of its key. */
export function isHashed(name: string): boolean {
  return name.endsWith(DIGEST_LABEL, name.length - DIGEST_LENGTH);
}

/** Returns the part of a key that its name always begins with. */
export function headOf(key: string): string {
  return HEAD.exec(key)?.[0] ?? "";
}

/** Returns whether `cache` is a view: only a cache without a prefix has room for the longest key. */
export function isView(cache: Cache): boolean {
  return !isKeyOf(cache, "k".repeat(KEY_BYTES_MAX));
}

/** A view does not reveal its prefix, but `view` checks its argument by the rules for keys, without I/O. */
function isKeyOf(cache: Cache, key: string): boolean {
  try {
    cache.view(key);
    return true;
  } catch {
    return false;
  }
}
