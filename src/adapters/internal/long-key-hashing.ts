// Maps the keys of other libraries to valid Ringhold keys. Libraries allow any string as a key, such as a URL
// of several kilobytes. A Ringhold key is 1 to 1,024 bytes of valid Unicode, counting any `view()` prefix.
//
// 1. A key that the cluster accepts is used unchanged, so that other programs and releases find the entry.
// 2. Any other key becomes its first 128 code points plus its SHA-256 digest. Keeping the start of the key
//    lets listing, clearing and access control by prefix still work.
// 3. A key that looks already hashed is hashed too, so a crafted key cannot collide with a hashed one.

import { createHash } from "node:crypto";
import type { Cache } from "../../index.ts";

const KEY_BYTES_MAX = 1024;
const TAG_BYTES_MAX = 255;
const DIGEST_LABEL = "~ringhold-sha256:";
const DIGEST_LENGTH = 64;

/** Matches the part of a long key that is kept unhashed: the first 128 code points (at most 512 bytes). */
const HEAD = /^\P{Surrogate}{0,128}/u;

const SHORT_KEY = /^[ -~]{1,256}$/;
/** For each cache, whether its prefix leaves room for any {@link SHORT_KEY}. */
const TAKES_SHORT_KEYS = new WeakMap<Cache, boolean>();

/** Returns the key under which Ringhold stores the entry: `key` itself if valid, otherwise a hashed form. */
export function nameOf(cache: Cache, key: string): string {
  if ((isShortKeyOf(cache, key) || isKeyOf(cache, key)) && !isHashed(key)) return key;
  return headOf(key) + digestOf(key);
}

/** Returns `tag` itself if the cluster accepts it as a tag, and otherwise its hash. */
export function tagOf(tag: string): string {
  return isClusterTag(tag) ? tag : digestOf(tag);
}

/** Whether a library's tag can be a Ringhold tag. */
export function isClusterTag(tag: string): boolean {
  return tag !== "" && Buffer.byteLength(tag) <= TAG_BYTES_MAX && !/\p{Surrogate}/u.test(tag);
}

/** Returns whether `name` has the form of a key that {@link nameOf} has hashed. */
export function isHashed(name: string): boolean {
  return name.endsWith(DIGEST_LABEL, name.length - DIGEST_LENGTH);
}

/** Returns the leading part of a key that hashing preserves: up to 128 valid code points. */
export function headOf(key: string): string {
  return HEAD.exec(key)?.[0] ?? "";
}

/**
 * Returns whether `cache` adds a key prefix, as `cache.view(prefix)` does. Such a cache rejects a key of the
 * maximum length, because the prefix makes the key too long.
 */
export function isView(cache: Cache): boolean {
  return !isKeyOf(cache, "k".repeat(KEY_BYTES_MAX));
}

/** Hashes UTF-16, because UTF-8 would turn all unpaired surrogates into the same character. */
function digestOf(text: string): string {
  return DIGEST_LABEL + createHash("sha256").update(text, "utf16le").digest("hex");
}

/** A quick check that most keys pass. It saves creating a view for each call. */
function isShortKeyOf(cache: Cache, key: string): boolean {
  if (!TAKES_SHORT_KEYS.has(cache)) TAKES_SHORT_KEYS.set(cache, isKeyOf(cache, "k".repeat(256)));
  return TAKES_SHORT_KEYS.get(cache) === true && SHORT_KEY.test(key);
}

/** Returns whether the key is valid for `cache`. `view(key)` throws for an invalid key, and does no I/O. */
function isKeyOf(cache: Cache, key: string): boolean {
  try {
    cache.view(key);
    return true;
  } catch {
    return false;
  }
}
