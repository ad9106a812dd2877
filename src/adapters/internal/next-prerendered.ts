// Decides whether a page that `next build` prerendered may be served when the cache has none. The miss may
// also mean that a newer page was evicted, invalidated or lost, so four kinds of small entries keep track:
//
//   since             pinned; when the application first used this cache
//   build:ID          pinned; 1 if that was before the build ended, so that none of its records is lost
//   build:ID:tag:TAG  has the tag, so that `cache.invalidateTags` removes it
//   replaced:PAGE     pinned; when a prerendered page was last replaced by a different rendering
//
// A page that is known to be outdated is a miss. Without the 1, a missing record proves nothing, and the page
// is stale. A miss would fail each request for a page that needs files that only the build had, whereas
// Next.js keeps a stale page if rendering it fails.

import { isDeepStrictEqual } from "node:util";
import type { Cache } from "../../index.ts";
import { type NextBuild, type Page, type PageValue, tagsOf } from "./next-build.ts";
import { ReplacedPages } from "./next-replaced-pages.ts";
import { isClusterTag, nowMs, shortened } from "./next-tags.ts";

/** Next.js derives tags with this prefix from each page's path. */
const IMPLICIT_TAG = "_N_T_";
/** Bounds the entries of earlier builds. Afterwards, a prerendered page with tags is rendered once. */
const TAG_TTL = "7d";
const WRITES_IN_FLIGHT_MAX = 100;
const PAGE_KINDS = ["APP_PAGE", "APP_ROUTE", "PAGES"];
const PINNED = { pinned: true, ttl: Number.POSITIVE_INFINITY } as const;
/** Next.js renders a page with this `lastModified` again. Version 15 first serves it once more. */
const EXPIRED = -1;

export interface PrerenderedOptions {
  readonly prefix: string;
  readonly keepStaticPages: boolean;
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
  readonly #registered: Promise<boolean>;
  readonly #tagsWritten: Promise<void>;
  readonly replacedHere: ReplacedPages;

  constructor(cache: Promise<Cache>, build: NextBuild, options: PrerenderedOptions) {
    this.#cache = cache;
    this.#options = options;
    this.#build = build;
    this.#buildKey = `${options.prefix}build:${build.id}`;
    this.replacedHere = new ReplacedPages(build);
    // After a failure the entries are missing, which only causes renderings.
    this.#registered = this.#register().catch(() => false);
    this.#tagsWritten = this.#writeTags().catch(() => undefined);
  }

  /** Returns the page unless it is known to be outdated, and whether it may be. */
  async get(key: string, context: object): Promise<{ page: Page; isStale: boolean } | undefined> {
    const page = await this.#build.page(key, context);
    if (page === undefined || this.replacedHere.has(key)) return undefined;
    const tagKeys = explicit(tagsOf(page.value)).map((tag) => this.#tagKey(tag));
    await (tagKeys.length > 0 ? this.#tagsWritten : this.#registered);
    const names = [this.#replacedKey(key), this.#buildKey, ...tagKeys];
    const [replacedAt = 0, isComplete, ...found] = await (await this.#cache).getMany<number>(names);
    if (replacedAt > page.lastModified || found.includes(undefined)) return undefined;
    // Only the build renders the Pages Router's placeholder for `fallback: true`.
    const isPlaceholder =
      page.value?.kind === "PAGES" && "isFallback" in context && context.isFallback === true;
    const isKept = isPlaceholder || (this.#options.keepStaticPages && this.#isStatic(key, page));
    return { page, isStale: isComplete !== 1 && !isKept };
  }

  /** Returns the page if it may be served while the cache does not answer. */
  async getStatic(key: string, context: object): Promise<Page | undefined> {
    const page = await this.#build.page(key, context);
    return page !== undefined && this.#isStatic(key, page) && !this.replacedHere.has(key) ? page : undefined;
  }

  /** Returns the page as expired if Next.js would answer a miss with 404, instead of rendering it. */
  async getListed(key: string, context: object): Promise<Page | undefined> {
    const page = this.#build.isListed(key) ? await this.#build.page(key, context) : undefined;
    return page?.value?.kind === "APP_PAGE" && isLegacy(page) ? asStale(page) : undefined;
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

  /** Returns whether this is the build's first server. */
  async #register(): Promise<boolean> {
    const cache = await this.#cache;
    const since = await cache.get<number>(`${this.#options.prefix}since`);
    const isComplete = since !== undefined && since < this.#build.builtAt;
    return cache.set(this.#buildKey, Number(isComplete), { ...PINNED, ifAbsent: true });
  }

  async #writeTags(): Promise<void> {
    if (!(await this.#registered)) return;
    const cache = await this.#cache;
    const tags = explicit(await this.#build.tags());
    const write = (tag: string): Promise<boolean> =>
      cache.set(this.#tagKey(tag), 1, { tags: [tag], ttl: TAG_TTL });
    for (let from = 0; from < tags.length; from += WRITES_IN_FLIGHT_MAX)
      await Promise.all(tags.slice(from, from + WRITES_IN_FLIGHT_MAX).map(write));
  }

  #isStatic(key: string, { value }: Page): boolean {
    return explicit(tagsOf(value)).length === 0 && !this.#build.isPeriodic(key);
  }

  #tagKey(tag: string): string {
    return `${this.#buildKey}tag:${shortened(tag)}`;
  }

  #replacedKey(key: string): string {
    return `${this.#options.prefix}replaced:${shortened(key)}`;
  }
}

/** Backdates a page so that Next.js treats it as stale: it serves the page once more and refreshes it. */
export function asStale(page: Page): Page {
  // Cached `fetch` data may have any revalidation period. Use the earliest date, which is always stale.
  if (page.value?.kind === "FETCH") return { ...page, lastModified: Number.MIN_SAFE_INTEGER };
  if (isLegacy(page)) return { ...page, lastModified: EXPIRED };
  return { ...page, lastModified: nowMs() - 2000, cacheControl: { ...page.cacheControl, revalidate: 1 } };
}

/** Whether the page was read by a Next.js, such as 15, that takes no `cacheControl` from a cache handler. */
function isLegacy(page: Page): boolean {
  return !("cacheControl" in page);
}

function contentOf(value: PageValue | null): unknown {
  return [value?.html, value?.body, value?.postponed];
}

/** Returns the tags that the application chose, and may pass to `invalidateTags`. */
function explicit(tags: readonly string[]): readonly string[] {
  return tags.filter((tag) => !tag.startsWith(IMPLICIT_TAG) && isClusterTag(tag));
}
