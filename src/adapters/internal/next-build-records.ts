// The pinned entries that tell whether a page of `next build` is outdated. A miss cannot tell, because a
// newer page may have been evicted, invalidated or lost.
//
//   since              when the application first used this cache
//   built-tag:TAG      when this entry was written; it has the tag, so that `cache.invalidateTags` removes it
//   built:ID           the build's `Registration`, written in the background after its tags' entries
//   served-tag:ID:TAG  what a request found in `built-tag:TAG` before that, which registering may replace
//   replaced:PAGE      when a prerendered page was last replaced by a different rendering
//
// All but `since` expire, and servers renew those of their build once a day. The registration expires first,
// so a tag's entry that is missing beside it was invalidated.

import type { Cache } from "../../index.ts";
import type { ReportFailure } from "./failure-reporter.ts";
import type { NextBuild } from "./next-build.ts";
import { decodedTag, explicitTags, nowMs, ownTags, shortened } from "./next-tags.ts";

const DAY_MS = 86_400_000;
const REGISTRATION_TTL_MS = 7 * DAY_MS;
const TAG_TTL_MS = REGISTRATION_TTL_MS + DAY_MS;
/** How long a page is stored or known as replaced. The latter is renewed once its build is a week old. */
export const PAGE_TTL_MS = 30 * DAY_MS;
/** The pause between checks that the registration exists and is not due for renewal. */
const CHECK_MS = 60_000;
const TAGS_IN_FLIGHT_MAX = 50;

export interface BuildRecordsOptions {
  readonly prefix: string;
  readonly report: ReportFailure;
}

interface Registration {
  /** Whether the cache has kept records since the build, so that none is missing. */
  readonly isComplete: boolean;
  /** The latest time in the entries of the build's tags. A later one was written after an invalidation. */
  readonly taggedAt: number;
  /** The build's time at the first server. Another may have only the time at which its files were copied. */
  readonly builtAt?: number;
}

/** What the records say about one prerendered page. */
export interface PageHistory extends Omit<Registration, "taggedAt"> {
  /** Whether `cache.invalidateTags` has named one of its tags. */
  readonly isInvalidated: boolean;
  /** 0 if no other rendering has replaced it. */
  readonly replacedAt: number;
}

/** Records the application's first use of this cache, by a server or by `next build`. */
export async function noteFirstUse(cache: Promise<Cache>, prefix: string, at: number): Promise<void> {
  const options = { pinned: true, ttl: Number.POSITIVE_INFINITY, ifAbsent: true };
  await (await cache).set(`${prefix}since`, at, options);
}

export class BuildRecords {
  readonly #cache: Promise<Cache>;
  readonly #build: NextBuild;
  readonly #prefix: string;
  readonly #report: ReportFailure;
  readonly #buildKey: string;
  #maintainAt = 0;

  constructor(cache: Promise<Cache>, build: NextBuild, { prefix, report }: BuildRecordsOptions) {
    this.#cache = cache;
    this.#build = build;
    this.#prefix = prefix;
    this.#report = report;
    this.#buildKey = `${prefix}built:${build.id}`;
  }

  async historyOf(key: string, allTags: readonly string[]): Promise<PageHistory> {
    const cache = await this.#cache;
    const tags = explicitTags(allTags);
    const tagKeys = tags.flatMap((tag) => [this.#tagKey(tag), this.#servedKey(tag)]);
    const records = await cache.getMany([this.#buildKey, this.#replacedKey(key), ...tagKeys]);
    const [registration, replacedAt = 0, ...times] = records as [Registration?, ...(number | undefined)[]];
    const verdicts = tags.map(async (tag, index) => {
      const [writtenAt, servedAt] = [times[2 * index], times[2 * index + 1]];
      if (servedAt !== undefined && servedAt !== writtenAt) return false;
      if (registration !== undefined) return writtenAt !== undefined && writtenAt <= registration.taggedAt;
      // Without a verdict, as when the pinned quota is used up, the page's other records still count.
      return servedAt !== undefined || this.#serveEarly(cache, tag).catch(this.#report);
    });
    const [known, ...areValid] = await Promise.all([registration ?? this.#describeBuild(cache), ...verdicts]);
    const isComplete = known.isComplete && !areValid.includes(undefined);
    return { ...known, isComplete, replacedAt, isInvalidated: areValid.includes(false) };
  }

  async noteReplaced(key: string): Promise<void> {
    await (await this.#cache).set(this.#replacedKey(key), nowMs(), { pinned: true, ttl: PAGE_TTL_MS });
  }

  /** Registers the build or renews its records in the background, if due. Call it for each request. */
  maybeMaintain(): void {
    if (nowMs() < this.#maintainAt) return;
    this.#maintainAt = Number.POSITIVE_INFINITY;
    void this.#maintain()
      .catch(this.#report)
      .then(() => {
        this.#maintainAt = nowMs() + CHECK_MS;
      });
  }

  async #maintain(): Promise<void> {
    const cache = await this.#cache;
    const held = await cache.getEntry(this.#buildKey, { near: false });
    if ((held?.expiresAt ?? 0) > Date.now() + REGISTRATION_TTL_MS - DAY_MS) return;
    const tags = explicitTags(await this.#build.tags());
    if (held === undefined) await this.#register(cache, tags);
    else await this.#renew(cache, tags);
    if (this.#isOld()) await this.#renewReplaced(cache);
  }

  async #register(cache: Cache, tags: readonly string[]): Promise<void> {
    const known = await this.#describeBuild(cache);
    const times = await inBatches(tags, (tag) => this.#writeTag(cache, tag));
    const registration: Registration = { ...known, taggedAt: times.reduce((a, b) => Math.max(a, b), 0) };
    await cache.set(this.#buildKey, registration, { pinned: true, ttl: REGISTRATION_TTL_MS, ifAbsent: true });
  }

  async #renew(cache: Cache, tags: readonly string[]): Promise<void> {
    const keys = tags.flatMap((tag) => [this.#tagKey(tag), this.#servedKey(tag)]);
    await inBatches(keys, (key) => cache.touch(key, TAG_TTL_MS));
    await cache.touch(this.#buildKey, REGISTRATION_TTL_MS);
  }

  /** Renews the records that are newer than the build. Older ones say nothing about its pages. */
  async #renewReplaced(cache: Cache): Promise<void> {
    const builtAt = (await cache.get<Registration>(this.#buildKey))?.builtAt ?? this.#build.builtAt;
    for await (const key of cache.keys({ prefix: this.#replacedKey("") })) {
      if (((await cache.get<number>(key)) ?? 0) > builtAt) await cache.touch(key, PAGE_TTL_MS);
    }
  }

  async #describeBuild(cache: Cache): Promise<Omit<Registration, "taggedAt">> {
    const { builtAt } = this.#build;
    const since = (await cache.get<number>(`${this.#prefix}since`)) ?? Number.POSITIVE_INFINITY;
    return { builtAt, isComplete: since <= builtAt && !this.#isOld() };
  }

  /** Whether an earlier registration of this build may have expired. */
  #isOld(): boolean {
    return nowMs() - this.#build.builtAt > REGISTRATION_TTL_MS;
  }

  /** Watches a tag before its build is registered. Returns false if the tag has since been invalidated. */
  async #serveEarly(cache: Cache, tag: string): Promise<boolean> {
    const writtenAt = await this.#writeTag(cache, tag);
    const options = { pinned: true, ttl: TAG_TTL_MS, ifAbsent: true };
    if (await cache.set(this.#servedKey(tag), writtenAt, options)) return true;
    return (await cache.get(this.#servedKey(tag), { read: "quorum" })) === writtenAt;
  }

  /** Writes or renews the tag's entry, and returns the time in it. */
  async #writeTag(cache: Cache, tag: string): Promise<number> {
    const [key, now] = [this.#tagKey(tag), nowMs()];
    const options = { pinned: true, ttl: TAG_TTL_MS, tags: ownTags([tag]), ifAbsent: true };
    if (await cache.set(key, now, options)) return now;
    await cache.touch(key, TAG_TTL_MS);
    return (await cache.get<number>(key, { read: "quorum" })) ?? 0;
  }

  #tagKey(tag: string): string {
    return `${this.#prefix}built-tag:${shortened(decodedTag(tag))}`;
  }

  #servedKey(tag: string): string {
    return `${this.#prefix}served-tag:${this.#build.id}${shortened(tag)}`;
  }

  #replacedKey(key: string): string {
    return `${this.#prefix}replaced:${shortened(key)}`;
  }
}

async function inBatches<T>(names: readonly string[], call: (name: string) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  for (let from = 0; from < names.length; from += TAGS_IN_FLIGHT_MAX)
    results.push(...(await Promise.all(names.slice(from, from + TAGS_IN_FLIGHT_MAX).map(call))));
  return results;
}
