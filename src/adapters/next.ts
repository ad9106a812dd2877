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
// While the cluster is unreachable, reads miss, except for the build's pages without tags.

import type { Cache } from "../index.ts";
import { asBuffer } from "./internal/buffers.ts";
import { failureReporter, type ReportFailure } from "./internal/failure-reporter.ts";
import { hasDefaultTtl } from "./internal/has-default-ttl.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { type Lifetime, NextBuild, type Page, type PageValue, tagsOf } from "./internal/next-build.ts";
import { noteFirstUse, PAGE_TTL_MS } from "./internal/next-build-records.ts";
import { type FoundPage, type PrerenderedOptions, PrerenderedPages } from "./internal/next-prerendered.ts";
import { nowMs, ownTags, shortened, TagRecords } from "./internal/next-tags.ts";
import { boundedTtl } from "./internal/ttl.ts";

const AFTER_FAILURE = "Next.js continues without its cache";

export interface NextCacheOptions {
  /** Key prefix. @default "next:" */
  readonly prefix?: string | undefined;
}

export interface PageCacheOptions extends NextCacheOptions {
  /**
   * Serves prerendered pages without tags or a `revalidate` period as built, even if the cache is younger
   * than the build and may have lost a revalidation. With `false`, they are then rendered in the background.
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
 * export default componentCacheHandler(createCache(), { prefix: "next:" });
 * ```
 */
export function componentCacheHandler(
  cache: Cache | Promise<Cache>,
  { prefix = "next:", ...others }: NextCacheOptions = {},
): ComponentCacheHandler {
  refuseOptions("componentCacheHandler", others);
  const opened = opening(cache);
  const records = new TagRecords(opened, prefix);
  const report = failureReporter(AFTER_FAILURE);
  /** Writes in flight, by key. A read of the same key waits for the write. */
  const pending = new Map<string, Promise<void>>();
  const nameOf = (key: string): string => `${prefix}use:${shortened(key)}`;

  const store = async (key: string, pendingEntry: Promise<ComponentEntry>): Promise<void> => {
    const { value, ...rest } = await pendingEntry;
    const kept: StoredEntry = { ...rest, value: new Uint8Array(await new Response(value).arrayBuffer()) };
    if (rest.expire <= 0) return;
    const ttl = boundedTtl(rest.expire * 1000);
    await records.index.begin(rest.timestamp);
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
      } catch (error) {
        return report(error);
      }
    },
    async set(key, pendingEntry) {
      const stored = store(key, pendingEntry).catch(report);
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

/** The argument of the page cache handler's constructor. Next.js constructs a handler for each request. */
export interface PageCacheContext {
  readonly serverDistDir?: string | undefined;
  readonly fs?: unknown;
  readonly dev?: boolean | undefined;
  readonly _requestHeaders?: Readonly<Record<string, unknown>> | undefined;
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
 * export default pageCacheHandler(createCache(), { prefix: "next:" });
 * ```
 */
export function pageCacheHandler(
  cache: Cache | Promise<Cache>,
  { prefix = "next:", keepStaticPages = false, ...others }: PageCacheOptions = {},
): new (
  context: PageCacheContext,
) => PageCacheHandler {
  refuseOptions("pageCacheHandler", others);
  const opened = opening(cache);
  const report = failureReporter(AFTER_FAILURE);
  const records = new TagRecords(opened, prefix);
  let release: Release | undefined;
  return class extends PageCacheHandler {
    constructor(context: PageCacheContext) {
      release ??= releaseOf(opened, { prefix, keepStaticPages, report, records }, context);
      super(opened, { prefix, report, release, records }, context);
    }
  };
}

/** The build that this process serves. */
interface Release {
  readonly id: string;
  readonly build?: NextBuild;
  readonly prerendered?: PrerenderedPages;
}

function releaseOf(
  cache: Promise<Cache>,
  options: PrerenderedOptions & Pick<PageCacheHandlerParts, "records">,
  { serverDistDir, fs, dev }: PageCacheContext,
): Release {
  if (serverDistDir === undefined) return { id: "" };
  const build = new NextBuild(serverDistDir, fs);
  const usedAt = (build.isRunning && build.renderedAt) || nowMs();
  noteFirstUse(cache, options.prefix, usedAt).catch(options.report);
  options.records.index.begin(usedAt).catch(options.report);
  const isServer = fs !== undefined && dev !== true && build.isComplete;
  return isServer
    ? { id: build.id, build, prerendered: new PrerenderedPages(cache, build, options) }
    : { id: build.id };
}

interface PageCacheHandlerParts {
  readonly prefix: string;
  readonly report: ReportFailure;
  readonly release: Release;
  readonly records: TagRecords;
}

class PageCacheHandler {
  readonly #cache: Promise<Cache>;
  readonly #prefix: string;
  readonly #release: Release;
  readonly #records: TagRecords;
  readonly #report: ReportFailure;
  readonly #isRevalidation: boolean;
  /** The prerendered pages that this request renders only because their records may be missing. */
  readonly #unverified = new Map<string, Page>();

  constructor(
    cache: Promise<Cache>,
    { prefix, report, release, records }: PageCacheHandlerParts,
    context: PageCacheContext,
  ) {
    this.#cache = cache;
    this.#prefix = prefix;
    this.#release = release;
    this.#records = records;
    this.#report = report;
    this.#isRevalidation = release.build?.isRevalidation(context._requestHeaders) ?? false;
    release.prerendered?.records.maybeMaintain();
  }

  async get(key: string, context: object = {}): Promise<Page | null> {
    const { kind }: ReadContext = context;
    const prerendered = kind === "FETCH" || kind === "IMAGE" ? undefined : this.#release.prerendered;
    const found = await this.#find(key, context, prerendered).catch((error: unknown) => {
      this.#report(error);
      return prerendered?.getLocally(key, context);
    });
    if (found?.isUnverified && !this.#isRevalidation) this.#unverified.set(key, found.page);
    else this.#unverified.delete(key);
    if (found === undefined) return (await prerendered?.getListed(key, context)) ?? null;
    const page = found.isUnverified ? asStale(found.page) : found.page;
    if (prerendered !== undefined) this.#release.build?.setLifetime(key, page.cacheControl);
    return page;
  }

  async #find(
    key: string,
    context: ReadContext,
    prerendered?: PrerenderedPages,
  ): Promise<FoundPage | undefined> {
    const { kind, tags = [], softTags = [] } = context;
    const kept = await (await this.#cache).get<StoredPage>(this.#nameOf(key, kind === "FETCH"));
    if (kept?.isReplacement) await prerendered?.replacedHere.add(key);
    const found = kept === undefined ? await prerendered?.get(key, context) : { page: pageOf(kept) };
    if (found === undefined) return undefined;
    const allTags = [...(kept?.tags ?? tagsOf(found.page.value)), ...tags, ...softTags];
    const local = kept === undefined ? await prerendered?.getLocally(key, context) : undefined;
    const state = await this.#records.stateOf(allTags, found.page.lastModified, { mayBeUnknown: !!local });
    if (state === "expired") return undefined;
    if (state === "unknown") return { ...local, page: found.page };
    return state === "stale" ? { page: asStale(found.page) } : found;
  }

  async set(key: string, value: object | null, context: object = {}): Promise<void> {
    const page = value as PageValue | null;
    const built = this.#unverified.get(key);
    if (built !== undefined && hasFailed(page, built)) this.#release.prerendered?.postpone(key);
    else await this.#store(key, page, context).catch(this.#report);
  }

  async #store(key: string, page: PageValue | null, context: WriteContext): Promise<void> {
    const { fetchCache = false, cacheControl } = context;
    const tags = context.tags ?? tagsOf(page);
    const lastModified = nowMs();
    const prerendered = fetchCache ? undefined : this.#release.prerendered;
    const isReplacement = await prerendered?.isReplacedBy(key, page, context);
    const kept: StoredPage = { lastModified, value: page, cacheControl, tags, isReplacement };
    const cache = await this.#cache;
    // Only its own build reads a page, so it must not stay for good.
    const ttlDefault = fetchCache || (await hasDefaultTtl(cache)) ? undefined : PAGE_TTL_MS;
    const ttl = cacheControl?.expire ? boundedTtl(cacheControl.expire * 1000) : ttlDefault;
    await this.#records.index.begin(lastModified);
    await Promise.all([
      cache.set(this.#nameOf(key, fetchCache), kept, { ttl, tags: ownTags(tags) }),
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

/** Backdates a page so that Next.js treats it as stale: it serves the page once more and refreshes it. */
function asStale(page: Page): Page {
  // Cached `fetch` data may have any revalidation period. Use the earliest date, which is always stale.
  if (page.value?.kind === "FETCH") return { ...page, lastModified: Number.MIN_SAFE_INTEGER };
  return { ...page, lastModified: nowMs() - 2000, cacheControl: { ...page.cacheControl, revalidate: 1 } };
}

/** Whether a rendering gave an error status or threw, after which Next.js stores the previous value again. */
function hasFailed(rendered: PageValue | null, previous: Page): boolean {
  return rendered === null || rendered === previous.value || (rendered.status ?? 200) >= 400;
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
