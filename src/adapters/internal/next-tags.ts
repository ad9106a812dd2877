// Stores when each Next.js tag was last revalidated: one record per tag, checked on every read of an entry.
// A missing record does not mean that the tag was never revalidated: it is rebuilt from an index
// (`next-revalidation-index.ts`). Entries that are older than the index's knowledge count as expired.

import { createHash } from "node:crypto";
import type { Cache, ReadOptions } from "../../index.ts";
import { isClusterTag } from "./long-key-hashing.ts";
import { RevalidationIndex } from "./next-revalidation-index.ts";

/** Longer keys are hashed. Next.js keys can be long, because they contain the cached function's arguments. */
const KEY_CHARACTERS_MAX = 200;

/** Further rebuilds wait their turn. Each takes three calls, and thousands at once would time out. */
const REBUILDS_MAX = 50;
/** A rebuilt record only saves reads of the index, and every path has a tag of its own. */
const REBUILT = Object.freeze({ ifAbsent: true, ttl: "7d", evictLast: false, pinned: false } as const);

/** Next.js derives tags with this prefix from each page's path. */
const IMPLICIT_TAG = "_N_T_";

const UNPAIRED_SURROGATE = /\p{Surrogate}/u;
/** What Next.js 16 makes of a tag's characters that no HTTP header can hold: controls and non-ASCII. */
const ENCODED = /(?:%(?:0[0-8A-F]|1[\dA-F]|7F|[89A-F][\dA-F]))+/g;

/** The last revalidation of one tag. All fields are Unix times in milliseconds. */
interface TagRecord {
  /** When the tag was revalidated. Older entries with this tag are stale: served once more, and refreshed. */
  readonly stale: number;
  /** When stale entries stop being served. Once this time has passed, every older entry has expired. */
  readonly expired: number;
  /** Entries created before this time have expired. Each revalidation carries this cutoff forward. */
  readonly floor?: number;
  /** Revalidations before this time are unknown. */
  readonly since?: number | undefined;
}

type State = "fresh" | "stale" | "unknown" | "expired";
type Records = ReadonlyMap<string, TagRecord | undefined>;

/** Stores and checks the tag revalidation times of one Next.js application. */
export class TagRecords {
  readonly #cache: Promise<Cache>;
  readonly #prefix: string;
  readonly index: RevalidationIndex;
  /** The read that has not been sent yet. The cached functions of one page share most of their tags. */
  #unsent: { readonly tags: Set<string>; readonly records: Promise<Records> } | undefined;

  constructor(cache: Promise<Cache>, prefix: string) {
    this.#cache = cache;
    this.#prefix = prefix;
    this.index = new RevalidationIndex(cache, prefix);
  }

  /**
   * Returns the state of an entry that has these tags and was made at `timestamp`. If revalidations may be
   * lost, it has expired, unless `mayBeUnknown` leaves that case to the caller.
   */
  async stateOf(tags: readonly string[], timestamp: number, { mayBeUnknown = false } = {}): Promise<State> {
    if (tags.length === 0) return "fresh";
    const found = await this.#read(tags);
    const records = tags.flatMap((tag) => found.get(tag) ?? []);
    const now = nowMs();
    const isUnknown = records.some(({ since = 0 }) => since > timestamp);
    if ((isUnknown && !mayBeUnknown) || records.some((record) => floorOf(record, now) > timestamp))
      return "expired";
    if (records.some(({ stale }) => stale > timestamp)) return "stale";
    return isUnknown ? "unknown" : "fresh";
  }

  /** Marks all entries with these tags as stale. They may still be served for `expire` seconds. */
  async revalidate(tags: readonly string[], expire = 0): Promise<void> {
    const cache = await this.#cache;
    const invalidate = (): Promise<void> => cache.invalidateTags(tags.filter(isClusterTag));
    try {
      await this.#writeRecords(cache, tags, expire);
    } catch (error) {
      // Unlike a write, a failed invalidation is repeated by the client until it succeeds.
      await invalidate().catch(() => undefined);
      throw error;
    }
    if (expire === 0) await invalidate();
  }

  async #writeRecords(cache: Cache, tags: readonly string[], expire: number): Promise<void> {
    const now = nowMs();
    // Read each tag's old record to keep its `floor`. Otherwise expired entries could come back as stale.
    const earlier = expire === 0 ? undefined : await this.#load(cache, tags, { near: false });
    const entries = tags.map((tag) => {
      const held = earlier?.get(tag);
      const floor = held === undefined ? now : floorOf(held, now);
      const value: TagRecord = { stale: now, expired: now + expire * 1000, floor, since: held?.since };
      return { key: this.#nameOf(tag), value };
    });
    const options = { ttl: Number.POSITIVE_INFINITY, evictLast: true };
    await Promise.all([cache.setMany(entries, options), this.index.add(tags, now)]);
  }

  /** A read that is already in flight is never shared, because it may miss a revalidation. */
  #read(wanted: readonly string[]): Promise<Records> {
    if (this.#unsent === undefined) {
      const tags = new Set<string>();
      const records = this.#cache.then((cache) => {
        this.#unsent = undefined;
        return this.#load(cache, [...tags]);
      });
      this.#unsent = { tags, records };
    }
    for (const tag of wanted) this.#unsent.tags.add(tag);
    return this.#unsent.records;
  }

  async #load(cache: Cache, tags: readonly string[], options?: ReadOptions): Promise<Records> {
    const found = await cache.getMany<TagRecord>(
      tags.map((tag) => this.#nameOf(tag)),
      options,
    );
    const records = new Map(tags.map((tag, index) => [tag, found[index]]));
    const missing = tags.filter((_, index) => found[index] === undefined);
    const rebuild = async (tag: string) => records.set(tag, await this.#rebuild(cache, tag));
    while (missing.length > 0) await Promise.all(missing.splice(0, REBUILDS_MAX).map(rebuild));
    return records;
  }

  async #rebuild(cache: Cache, tag: string): Promise<TagRecord> {
    const record = { stale: 0, expired: 0, ...(await this.index.find(tag, nowMs())) };
    await cache.set(this.#nameOf(tag), record, REBUILT);
    return record;
  }

  #nameOf(tag: string): string {
    return `${this.#prefix}tag:${shortened(tag)}`;
  }
}

/** Returns the Unix time in milliseconds, computed from `performance.now()` as Next.js does. */
export function nowMs(): number {
  return Math.round(performance.timeOrigin + performance.now());
}

/** Returns a Next.js key or tag for use within a Ringhold key: hashed if too long or not valid Unicode. */
export function shortened(key: string): string {
  // UTF-8 would turn all unpaired surrogates into the same character.
  const encoding = UNPAIRED_SURROGATE.test(key) ? "utf16le" : "utf8";
  const isUsable = key.length <= KEY_CHARACTERS_MAX && encoding === "utf8";
  return isUsable ? key : createHash("sha256").update(key, encoding).digest("hex");
}

/**
 * Returns the Ringhold tags for these Next.js tags: as the application wrote them, and as Next.js encoded
 * them. If they are too many, the write fails, because `invalidateTags` must reach the entry by each.
 */
export function ownTags(tags: readonly string[]): readonly string[] {
  return [...new Set([...tags.map(decodedTag), ...tags])].filter(isClusterTag);
}

/** Returns the tags that the application chose, and may pass to `invalidateTags`. */
export function explicitTags(tags: readonly string[]): readonly string[] {
  return tags.filter((tag) => !tag.startsWith(IMPLICIT_TAG) && isClusterTag(decodedTag(tag)));
}

/** Returns a tag as the application wrote it. */
export function decodedTag(tag: string): string {
  try {
    return tag.replace(ENCODED, (run) => decodeURIComponent(run));
  } catch {
    // It is not UTF-8, so the application wrote these percent signs.
    return tag;
  }
}

/** Returns a cutoff time: entries with this tag that were created before it have expired. */
function floorOf(record: TagRecord, now: number): number {
  return Math.max(record.floor ?? 0, record.expired <= now ? record.expired : 0);
}
