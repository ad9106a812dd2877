// Decides whether a page that `next build` prerendered may be served when the cache has none. The miss may
// also mean that a newer page was evicted or invalidated, so three kinds of small entries keep track:
//
//   build:ID          pinned; the build's first server has written its tag entries
//   build:ID:tag:TAG  has the tag, so that `cache.invalidateTags` removes it
//   replaced:PAGE     pinned; when a prerendered page was last replaced by a new rendering
//
// Without the first, as in an outage, only pages with neither tags nor a `revalidate` period are served. The
// others can be rendered, whereas such a page may need files that only the build had.

import type { Cache } from "../../index.ts";
import { type BuiltPage, type NextBuild, tagsOf } from "./next-build.ts";
import { isClusterTag, nowMs, shortened } from "./next-tags.ts";

/** Next.js derives tags with this prefix from each page's path. */
const IMPLICIT_TAG = "_N_T_";
/** Bounds the entries of earlier builds. Afterwards, a prerendered page with tags is rendered once. */
const TAG_TTL = "7d";
const WRITES_IN_FLIGHT_MAX = 100;
const PAGE_KINDS = ["APP_PAGE", "APP_ROUTE", "PAGES"];
const PINNED = { pinned: true, ttl: Number.POSITIVE_INFINITY } as const;

export class PrerenderedPages {
  readonly #cache: Promise<Cache>;
  readonly #prefix: string;
  readonly #build: NextBuild;
  readonly #buildKey: string;
  readonly #registered: Promise<void>;

  constructor(cache: Promise<Cache>, prefix: string, build: NextBuild) {
    this.#cache = cache;
    this.#prefix = prefix;
    this.#build = build;
    this.#buildKey = `${prefix}build:${build.id}`;
    // After a failure the entries are missing, which only causes renderings.
    this.#registered = this.#register().catch(() => undefined);
  }

  /** Returns the page unless it has been replaced, or one of its tags has been invalidated. */
  async get(key: string, context: object): Promise<BuiltPage | undefined> {
    const page = await this.#build.page(key, context);
    if (page === undefined) return undefined;
    const isStatic = this.#isStatic(key, page);
    if (!isStatic) await this.#registered;
    const required = isStatic
      ? []
      : [this.#buildKey, ...explicit(tagsOf(page.value)).map((tag) => this.#tagKey(tag))];
    const [replacedAt = 0, ...found] = await (await this.#cache).getMany<number>([
      this.#replacedKey(key),
      ...required,
    ]);
    return replacedAt > page.lastModified || found.includes(undefined) ? undefined : page;
  }

  /** Returns the page if it may be served while the cache does not answer. */
  async getStatic(key: string, context: object): Promise<BuiltPage | undefined> {
    const page = await this.#build.page(key, context);
    return page !== undefined && this.#isStatic(key, page) ? page : undefined;
  }

  /** Records that the page has been rendered again. Does nothing if the build has no such page. */
  async maybeReplace(key: string, context: object): Promise<void> {
    // Next.js does not name the kind of a page that has become "not found".
    const pages = await Promise.all(PAGE_KINDS.map((kind) => this.#build.page(key, { ...context, kind })));
    if (pages.some((page) => page !== undefined))
      await (await this.#cache).set(this.#replacedKey(key), nowMs(), PINNED);
  }

  async #register(): Promise<void> {
    const cache = await this.#cache;
    if (!(await cache.set(this.#buildKey, 1, { ...PINNED, ifAbsent: true }))) return;
    const tags = explicit(await this.#build.tags());
    const write = (tag: string): Promise<boolean> =>
      cache.set(this.#tagKey(tag), 1, { tags: [tag], ttl: TAG_TTL });
    for (let from = 0; from < tags.length; from += WRITES_IN_FLIGHT_MAX)
      await Promise.all(tags.slice(from, from + WRITES_IN_FLIGHT_MAX).map(write));
  }

  #isStatic(key: string, { value }: BuiltPage): boolean {
    return explicit(tagsOf(value)).length === 0 && !this.#build.isPeriodic(key);
  }

  #tagKey(tag: string): string {
    return `${this.#buildKey}tag:${shortened(tag)}`;
  }

  #replacedKey(key: string): string {
    return `${this.#prefix}replaced:${shortened(key)}`;
  }
}

/** Returns the tags that the application chose, and may pass to `invalidateTags`. */
function explicit(tags: readonly string[]): readonly string[] {
  return tags.filter((tag) => !tag.startsWith(IMPLICIT_TAG) && isClusterTag(tag));
}
