// Decides whether a page that `next build` prerendered may be served when the cache has none.
//
// A page is a miss if its revalidation is on record, or if records may be missing. Next.js cannot fall back
// to the build's copy when a rendering fails, so `keepStaticPages` exempts static pages.

import { isDeepStrictEqual } from "node:util";
import type { Cache } from "../../index.ts";
import { type NextBuild, type Page, type PageValue, tagsOf } from "./next-build.ts";
import { BuildRecords, type BuildRecordsOptions } from "./next-build-records.ts";
import { ReplacedPages } from "./next-replaced-pages.ts";
import { explicitTags } from "./next-tags.ts";

const PAGE_KINDS = ["APP_PAGE", "APP_ROUTE", "PAGES"];
/** Next.js renders a page with this `lastModified` again. Version 15 first serves it once more. */
const EXPIRED = -1;

export interface PrerenderedOptions extends BuildRecordsOptions {
  readonly keepStaticPages: boolean;
}

export class PrerenderedPages {
  readonly #options: PrerenderedOptions;
  readonly #build: NextBuild;
  readonly records: BuildRecords;
  readonly replacedHere: ReplacedPages;

  constructor(cache: Promise<Cache>, build: NextBuild, options: PrerenderedOptions) {
    this.#options = options;
    this.#build = build;
    this.records = new BuildRecords(cache, build, options);
    this.replacedHere = new ReplacedPages(build);
  }

  /** Returns the page unless it may be outdated. */
  async get(key: string, context: object): Promise<Page | undefined> {
    const built = await this.#build.page(key, context);
    if (built === undefined || this.replacedHere.has(key)) return undefined;
    const history = await this.records.historyOf(key, tagsOf(built.value));
    const { builtAt = Number.POSITIVE_INFINITY } = history;
    const page = { ...built, lastModified: Math.min(built.lastModified, builtAt) };
    if (history.isInvalidated || history.replacedAt > page.lastModified) return undefined;
    return history.isComplete || (await this.getKept(key, context)) ? page : undefined;
  }

  /** Returns the page if it may be served without the cache's records. */
  async getKept(key: string, context: object): Promise<Page | undefined> {
    const page = await this.#build.page(key, context);
    if (page === undefined || this.replacedHere.has(key)) return undefined;
    // Only the build renders the Pages Router's placeholder for `fallback: true`.
    if (page.value?.kind === "PAGES" && "isFallback" in context && context.isFallback) return page;
    const isStatic = !this.#build.hasPeriod(key) && explicitTags(tagsOf(page.value)).length === 0;
    return isStatic && this.#options.keepStaticPages ? page : undefined;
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
