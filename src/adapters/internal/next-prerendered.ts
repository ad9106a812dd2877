// Decides whether a page that `next build` prerendered may be served when the cache has none. The miss may
// also mean that a newer page was evicted, invalidated or lost, so small pinned entries keep track:
//
//   since           when the application first used this cache
//   built-tag:TAG   when this entry was written; it has the tag, so that `cache.invalidateTags` removes it
//   built:ID        the build's `Registration`, written after the entries of its tags
//   replaced:PAGE   when a prerendered page was last replaced by a different rendering
//
// 1. Only a record of its revalidation makes a page a miss, because a server may be unable to render it.
// 2. If records may be missing, a page with tags or a `revalidate` period is unverified: it is served, and
//    rendered in the background. An error or a 404 of that rendering is discarded.

import { isDeepStrictEqual } from "node:util";
import type { Cache } from "../../index.ts";
import type { ReportFailure } from "./failure-reporter.ts";
import { isClusterTag } from "./long-key-hashing.ts";
import { type NextBuild, type Page, type PageValue, tagsOf } from "./next-build.ts";
import { ReplacedPages } from "./next-replaced-pages.ts";
import { nowMs, shortened } from "./next-tags.ts";

/** Next.js derives tags with this prefix from each page's path. */
const IMPLICIT_TAG = "_N_T_";
/** The pause before another rendering of an unverified page, after one has failed. */
const RETRY_MS = 60_000;
const WRITES_IN_FLIGHT_MAX = 100;
const PAGE_KINDS = ["APP_PAGE", "APP_ROUTE", "PAGES"];
const PINNED = { pinned: true, ttl: Number.POSITIVE_INFINITY } as const;
/** Next.js renders a page with this `lastModified` again. Version 15 first serves it once more. */
const EXPIRED = -1;

export interface PrerenderedOptions {
  readonly prefix: string;
  readonly keepStaticPages: boolean;
  readonly report: ReportFailure;
}

export interface FoundPage {
  readonly page: Page;
  readonly isUnverified?: boolean;
}

interface Registration {
  /** Whether the application used the cache before the build ended, so that no record of it is lost. */
  readonly isComplete: boolean;
  /** The latest time in the entries of the build's tags. A later one was written after an invalidation. */
  readonly taggedAt: number;
}

/** Records the application's first use of this cache, by a server or by `next build`. */
export async function noteFirstUse(cache: Promise<Cache>, prefix: string): Promise<void> {
  await (await cache).set(`${prefix}since`, Date.now(), { ...PINNED, ifAbsent: true });
}

export class PrerenderedPages {
  readonly #cache: Promise<Cache>;
  readonly #options: PrerenderedOptions;
  readonly #build: NextBuild;
  readonly #buildKey: string;
  readonly #registered: Promise<void>;
  /** When to render an unverified page again. At most one entry for each page of the build. */
  readonly #retryAt = new Map<string, number>();
  readonly replacedHere: ReplacedPages;

  constructor(cache: Promise<Cache>, build: NextBuild, options: PrerenderedOptions) {
    this.#cache = cache;
    this.#options = options;
    this.#build = build;
    this.#buildKey = `${options.prefix}built:${build.id}`;
    this.replacedHere = new ReplacedPages(build);
    this.#registered = this.#register().catch(options.report);
  }

  /** Returns the page unless it is known to be outdated. */
  async get(key: string, context: object): Promise<FoundPage | undefined> {
    const found = await this.getLocally(key, context);
    if (found === undefined) return undefined;
    const { page } = found;
    const tagKeys = explicit(tagsOf(page.value)).map((tag) => this.#tagKey(tag));
    if (found.isUnverified || tagKeys.length > 0) await this.#registered;
    const records = await (await this.#cache).getMany([this.#buildKey, this.#replacedKey(key), ...tagKeys]);
    const [registration, replacedAt = 0, ...times] = records as [Registration?, ...(number | undefined)[]];
    if (replacedAt > page.lastModified) return undefined;
    if (registration && times.some((at) => at === undefined || at > registration.taggedAt)) return undefined;
    return registration?.isComplete ? { page } : found;
  }

  /** As {@link get}, with only this server's records. */
  async getLocally(key: string, context: object): Promise<FoundPage | undefined> {
    const page = await this.#build.page(key, context);
    if (page === undefined || this.replacedHere.has(key)) return undefined;
    // Only the build renders the Pages Router's placeholder for `fallback: true`.
    if (page.value?.kind === "PAGES" && "isFallback" in context && context.isFallback) return { page };
    const dueAt = page.lastModified + this.#build.periodMsOf(key);
    const isStatic = dueAt === Number.POSITIVE_INFINITY && explicit(tagsOf(page.value)).length === 0;
    if (isStatic && this.#options.keepStaticPages) return { page };
    // Next.js itself renders a page whose period has ended.
    return { page, isUnverified: nowMs() < dueAt && nowMs() >= (this.#retryAt.get(key) ?? 0) };
  }

  /** Serves an unverified page as built for a while, because its rendering has failed. */
  postpone(key: string): void {
    this.#retryAt.set(key, nowMs() + RETRY_MS);
  }

  /**
   * Works around Next.js versions that can answer 404 when the cache misses a prerendered page. Returns the
   * build's copy marked as expired, which makes them render the page again.
   */
  async getListed(key: string, context: object): Promise<Page | undefined> {
    const page = this.#build.isListed(key) ? await this.#build.page(key, context) : undefined;
    // The versions that read a `cacheControl` from the build's files are not affected.
    const isAffected = page?.value?.kind === "APP_PAGE" && !("cacheControl" in page);
    return isAffected ? { ...page, lastModified: EXPIRED } : undefined;
  }

  /** Whether the build has this page with other content. A failed rendering stores the same content. */
  async isReplacedBy(key: string, value: PageValue | null, context: object): Promise<boolean> {
    // Next.js does not name the kind of a page that has become "not found".
    const pages = await Promise.all(PAGE_KINDS.map((kind) => this.#build.page(key, { ...context, kind })));
    const built = pages.find((page) => page !== undefined);
    return built !== undefined && !isDeepStrictEqual(contentOf(built.value), contentOf(value));
  }

  async replace(key: string): Promise<void> {
    await this.replacedHere.add(key);
    await (await this.#cache).set(this.#replacedKey(key), nowMs(), PINNED);
  }

  async #register(): Promise<void> {
    const cache = await this.#cache;
    if (await cache.has(this.#buildKey)) return;
    const since = await cache.get<number>(`${this.#options.prefix}since`);
    const tags = explicit(await this.#build.tags());
    const write = async (tag: string): Promise<number> => {
      await cache.set(this.#tagKey(tag), nowMs(), { ...PINNED, tags: [tag], ifAbsent: true });
      return (await cache.get<number>(this.#tagKey(tag), { near: false })) ?? 0;
    };
    let taggedAt = 0;
    for (let from = 0; from < tags.length; from += WRITES_IN_FLIGHT_MAX) {
      const times = await Promise.all(tags.slice(from, from + WRITES_IN_FLIGHT_MAX).map(write));
      taggedAt = Math.max(taggedAt, ...times);
    }
    const isComplete = since !== undefined && since < this.#build.builtAt;
    const registration: Registration = { isComplete, taggedAt };
    await cache.set(this.#buildKey, registration, { ...PINNED, ifAbsent: true });
  }

  #tagKey(tag: string): string {
    return `${this.#options.prefix}built-tag:${shortened(tag)}`;
  }

  #replacedKey(key: string): string {
    return `${this.#options.prefix}replaced:${shortened(key)}`;
  }
}

function contentOf(value: PageValue | null): unknown {
  return [value?.html, value?.body, value?.postponed];
}

/** Returns the tags that the application chose, and may pass to `invalidateTags`. */
function explicit(tags: readonly string[]): readonly string[] {
  return tags.filter((tag) => !tag.startsWith(IMPLICIT_TAG) && isClusterTag(tag));
}
