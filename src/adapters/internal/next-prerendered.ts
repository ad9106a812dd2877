// Decides whether a page that `next build` prerendered may be served when the cache has none.
//
// 1. A page is a miss if its revalidation is on record, or if it has tags and records may be missing.
// 2. A page without tags is then unverified: it is served, and rendered in the background. An error or a 404
//    of that rendering is discarded, because perhaps only the build can render it.

import { isDeepStrictEqual } from "node:util";
import type { Cache } from "../../index.ts";
import { type NextBuild, type Page, type PageValue, tagsOf } from "./next-build.ts";
import { BuildRecords, type BuildRecordsOptions } from "./next-build-records.ts";
import { ReplacedPages } from "./next-replaced-pages.ts";
import { explicitTags, nowMs } from "./next-tags.ts";

/** The pause before another rendering of an unverified page, after one has failed. */
const RETRY_MS = 60_000;
const PAGE_KINDS = ["APP_PAGE", "APP_ROUTE", "PAGES"];
/** Next.js renders a page with this `lastModified` again. Version 15 first serves it once more. */
const EXPIRED = -1;

export interface PrerenderedOptions extends BuildRecordsOptions {
  readonly keepStaticPages: boolean;
}

export interface FoundPage {
  readonly page: Page;
  readonly isUnverified?: boolean;
}

export class PrerenderedPages {
  readonly #options: PrerenderedOptions;
  readonly #build: NextBuild;
  /** When to render an unverified page again. At most one entry for each page of the build. */
  readonly #retryAt = new Map<string, number>();
  readonly records: BuildRecords;
  readonly replacedHere: ReplacedPages;

  constructor(cache: Promise<Cache>, build: NextBuild, options: PrerenderedOptions) {
    this.#options = options;
    this.#build = build;
    this.records = new BuildRecords(cache, build, options);
    this.replacedHere = new ReplacedPages(build);
  }

  /** Returns the page unless it is outdated, or has tags and may be. */
  async get(key: string, context: object): Promise<FoundPage | undefined> {
    const built = await this.#build.page(key, context);
    if (built === undefined || this.replacedHere.has(key)) return undefined;
    const history = await this.records.historyOf(key, tagsOf(built.value));
    const { builtAt = Number.POSITIVE_INFINITY } = history;
    const page = { ...built, lastModified: Math.min(built.lastModified, builtAt) };
    if (history.isInvalidated || history.replacedAt > page.lastModified) return undefined;
    const found = history.isComplete ? {} : await this.getLocally(key, context);
    return found && { ...found, page };
  }

  /** As {@link get}, with only this server's records. */
  async getLocally(key: string, context: object): Promise<FoundPage | undefined> {
    const page = await this.#build.page(key, context);
    if (page === undefined || this.replacedHere.has(key)) return undefined;
    // Only the build renders the Pages Router's placeholder for `fallback: true`.
    if (page.value?.kind === "PAGES" && "isFallback" in context && context.isFallback) return { page };
    if (explicitTags(tagsOf(page.value)).length > 0) return undefined;
    const dueAt = page.lastModified + this.#build.periodMsOf(key);
    if (dueAt === Number.POSITIVE_INFINITY && this.#options.keepStaticPages) return { page };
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
    await this.records.noteReplaced(key);
  }
}

function contentOf(value: PageValue | null): unknown {
  return [value?.html, value?.body, value?.postponed];
}
