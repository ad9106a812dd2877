// Next.js cache handlers, for `"use cache"` entries and for pages, routes and fetched data. All servers of an
// application serve the same content, and a tag revalidated on one server is revalidated on all.
//
// Entries are invalidated in two ways. First, an entry's Next.js tags go into Ringhold's own `tags` option,
// so any client can remove the entry with `invalidateTags`. Second, the handlers record when each tag was
// last revalidated, and check that time on every read. This check covers what `invalidateTags` cannot:
// - soft tags, which belong to the route that reads an entry and are not stored with the entry;
// - stale-while-revalidate;
// - an entry that began rendering before the revalidation, but was stored after it.
//
// While the cluster is unreachable, reads miss, and all but the static pages of the build are rendered again.

import type { Cache } from "../index.ts";
import { asBuffer } from "./internal/buffers.ts";
import { type Lifetime, NextBuild, type Page, type PageValue, tagsOf } from "./internal/next-build.ts";
import {
  asStale,
  noteFirstUse,
  type PrerenderedOptions,
  PrerenderedPages,
} from "./internal/next-prerendered.ts";
import { nowMs, ownTags, shortened, TagRecords } from "./internal/next-tags.ts";
import { boundedTtl } from "./internal/ttl.ts";

export interface NextCacheOptions {
  /** Key prefix. @default "next:" */
  readonly prefix?: string | undefined;
}

export interface PageCacheOptions extends NextCacheOptions {
  /**
   * Serves prerendered pages without tags or a `revalidate` period as built, even if the cache is younger
   * than the build and may have lost a revalidation. For pages that only the build can render.
   * @default false
   */
  readonly keepStaticPages?: boolean | undefined;
}

/** A Next.js cache entry. Durations are in seconds, `timestamp` is in milliseconds since 1970. */
export interface ComponentEntry {
  value: ReadableStream<Uint8Array>;
  tags: string[];
  stale: number;
  timestamp: number;
  expire: number;
  revalidate: number;
}

/** The interface that Next.js requires of an entry in its `cacheHandlers` setting. */
export interface ComponentCacheHandler {
  get(cacheKey: string, softTags: string[]): Promise<ComponentEntry | undefined>;
  set(cacheKey: string, pendingEntry: Promise<ComponentEntry>): Promise<void>;
  refreshTags(): Promise<void>;
  getExpiration(tags: string[]): Promise<number>;
  updateTags(tags: string[], durations?: { expire?: number }): Promise<void>;
  /** Called by Next.js 15 instead of `updateTags`. */
  expireTags(...tags: string[]): Promise<void>;
}

/** Wraps the cache in a promise. A failure to connect throws on `await`, not as an unhandled rejection. */
function opening(cache: Cache | Promise<Cache>): Promise<Cache> {
  const opened = Promise.resolve(cache);
  opened.catch(() => undefined);
  return opened;
}

type StoredEntry = Omit<ComponentEntry, "value"> & { readonly value: Uint8Array<ArrayBuffer> };

/**
 * A handler for `cacheHandlers` of next.config: the entries of `"use cache"`.
 *
 * @example
 * ```ts
 * export default componentCacheHandler(createCache());
 * ```
 */
export function componentCacheHandler(
  cache: Cache | Promise<Cache>,
  { prefix = "next:" }: NextCacheOptions = {},
): ComponentCacheHandler {
  const opened = opening(cache);
  const records = new TagRecords(opened, prefix);
  /** Writes in flight, by key. A read of the same key waits for the write. */
  const pending = new Map<string, Promise<void>>();
  const nameOf = (key: string): string => `${prefix}use:${shortened(key)}`;

  const store = async (key: string, pendingEntry: Promise<ComponentEntry>): Promise<void> => {
    const { value, ...rest } = await pendingEntry;
    const kept: StoredEntry = { ...rest, value: new Uint8Array(await new Response(value).arrayBuffer()) };
    if (rest.expire <= 0) return;
    const ttl = boundedTtl(rest.expire * 1000);
    await (await opened).set(nameOf(key), kept, { ttl, tags: ownTags(rest.tags) });
  };

  return {
    async get(key, softTags) {
      await pending.get(key);
      try {
        const kept = await (await opened).get<StoredEntry>(nameOf(key));
        if (kept === undefined) return undefined;
        const state = await records.stateOf([...kept.tags, ...softTags], kept.timestamp);
        if (state === "expired") return undefined;
        const revalidate = state === "stale" ? -1 : kept.revalidate;
        return { ...kept, revalidate, value: new Blob([kept.value]).stream() };
      } catch {
        return undefined;
      }
    },
    async set(key, pendingEntry) {
      const stored = store(key, pendingEntry).catch(warn);
      pending.set(key, stored);
      await stored;
      if (pending.get(key) === stored) pending.delete(key);
    },
    async refreshTags() {},
    // Returning Infinity tells Next.js that `get` checks tag expiry itself. Next.js then passes the route's
    // implicit tags ("soft tags") to `get`.
    getExpiration: async () => Number.POSITIVE_INFINITY,
    updateTags: (tags, durations) =>
      records.revalidate(tags, durations && (durations.expire ?? Number.POSITIVE_INFINITY)),
    expireTags: (...tags) => records.revalidate(tags),
  };
}

function warn(error: unknown): void {
  console.warn("Cannot store a Next.js cache entry in Ringhold; continuing without it:", error);
}

/** The argument of the page cache handler's constructor. Next.js constructs a handler for each request. */
export interface PageCacheContext {
  readonly serverDistDir?: string | undefined;
  readonly fs?: unknown;
  readonly dev?: boolean | undefined;
}

interface StoredPage extends Page {
  readonly tags: readonly string[];
  /** Whether the build prerendered this page with other content. */
  readonly isReplacement?: boolean | undefined;
}

interface ReadContext {
  readonly kind?: string;
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
}

interface WriteContext {
  readonly fetchCache?: boolean;
  readonly tags?: readonly string[];
  readonly cacheControl?: Lifetime;
}

/**
 * A class for `cacheHandler` of next.config: pages, routes and fetched data.
 *
 * @example
 * ```ts
 * export default pageCacheHandler(createCache());
 * ```
 */
export function pageCacheHandler(
  cache: Cache | Promise<Cache>,
  { prefix = "next:", keepStaticPages = false }: PageCacheOptions = {},
): new (
  context: PageCacheContext,
) => PageCacheHandler {
  const opened = opening(cache);
  let release: Release | undefined;
  return class extends PageCacheHandler {
    constructor(context: PageCacheContext) {
      release ??= releaseOf(opened, { prefix, keepStaticPages }, context);
      super(opened, prefix, release);
    }
  };
}

/** The build that this process serves. */
interface Release {
  readonly id: string;
  readonly prerendered?: PrerenderedPages;
}

function releaseOf(
  cache: Promise<Cache>,
  options: PrerenderedOptions,
  { serverDistDir, fs, dev }: PageCacheContext,
): Release {
  if (serverDistDir === undefined) return { id: "" };
  // After a failure the entry is missing, which only causes renderings.
  noteFirstUse(cache, options.prefix).catch(() => undefined);
  const build = new NextBuild(serverDistDir, fs);
  const isServer = fs !== undefined && dev !== true && build.isComplete;
  return isServer
    ? { id: build.id, prerendered: new PrerenderedPages(cache, build, options) }
    : { id: build.id };
}

class PageCacheHandler {
  readonly #cache: Promise<Cache>;
  readonly #prefix: string;
  readonly #release: Release;
  readonly #records: TagRecords;

  constructor(cache: Promise<Cache>, prefix: string, release: Release) {
    this.#cache = cache;
    this.#prefix = prefix;
    this.#release = release;
    this.#records = new TagRecords(cache, prefix);
  }

  async get(key: string, context: object = {}): Promise<Page | null> {
    const { kind }: ReadContext = context;
    const prerendered = kind === "FETCH" || kind === "IMAGE" ? undefined : this.#release.prerendered;
    const page = await this.#find(key, context, prerendered).catch(() =>
      prerendered?.getStatic(key, context),
    );
    return page ?? (await prerendered?.getListed(key, context)) ?? null;
  }

  async #find(key: string, context: ReadContext, prerendered?: PrerenderedPages): Promise<Page | undefined> {
    const { kind, tags = [], softTags = [] } = context;
    const kept = await (await this.#cache).get<StoredPage>(this.#nameOf(key, kind === "FETCH"));
    if (kept?.isReplacement) await prerendered?.replacedHere.add(key);
    const built = kept === undefined ? await prerendered?.get(key, context) : undefined;
    const page = kept === undefined ? built?.page : pageOf(kept);
    if (page === undefined) return undefined;
    const allTags = [...(kept?.tags ?? tagsOf(page.value)), ...tags, ...softTags];
    const state = await this.#records.stateOf(allTags, page.lastModified);
    if (state === "expired") return undefined;
    return state === "stale" || built?.isStale ? asStale(page) : page;
  }

  async set(key: string, value: object | null, context: object = {}): Promise<void> {
    const { fetchCache = false, cacheControl, ...rest }: WriteContext = context;
    const page = value as PageValue | null;
    const tags = rest.tags ?? tagsOf(page);
    const lastModified = nowMs();
    const prerendered = fetchCache ? undefined : this.#release.prerendered;
    const isReplacement = await prerendered?.isReplacedBy(key, page, context);
    const kept: StoredPage = { lastModified, value: page, cacheControl, tags, isReplacement };
    const ttl = cacheControl?.expire ? boundedTtl(cacheControl.expire * 1000) : undefined;
    await Promise.all([
      (await this.#cache).set(this.#nameOf(key, fetchCache), kept, { ttl, tags: ownTags(tags) }),
      isReplacement ? prerendered?.replace(key) : undefined,
    ]);
  }

  async revalidateTag(tags: string | string[], durations?: { expire?: number }): Promise<void> {
    const list = typeof tags === "string" ? [tags] : tags;
    await this.#records.revalidate(list, durations && (durations.expire ?? Number.POSITIVE_INFINITY));
  }

  /** Does nothing: the handler has no per-request cache. */
  resetRequestCache(): void {}

  #nameOf(key: string, isFetched: boolean): string {
    return isFetched
      ? `${this.#prefix}fetch:${shortened(key)}`
      : `${this.#prefix}page:${this.#release.id}${shortened(key)}`;
  }
}

function pageOf({ lastModified, value, cacheControl }: StoredPage): Page {
  return { lastModified, value: withBuffers(value), cacheControl };
}

/** Converts byte arrays to the Buffers that Next.js expects, in the value's fields and in its Maps. */
function withBuffers(value: PageValue | null): PageValue | null {
  if (value === null) return null;
  const entries = Object.entries(value).map(([name, part]) => [
    name,
    part instanceof Map ? new Map([...part].map(([key, item]) => [key, asBuffer(item)])) : asBuffer(part),
  ]);
  return Object.fromEntries(entries) as PageValue;
}
