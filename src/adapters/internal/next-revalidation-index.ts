// Tells a tag that was never revalidated from one whose record is lost (`next-tags.ts`).
//
// One sorted set lists the latest revalidation of each tag. A cache loses that set whole or not at all, and
// its bound drops the oldest members. So it has every revalidation since its lowest score.

import { createHash } from "node:crypto";
import type { Cache, SortedSet } from "../../index.ts";

/** Takes about 300 KB. Beyond it, entries that are older than all listed revalidations may expire. */
const TAGS_MAX = 10_000;
/** The member whose score is when the index began. */
const START = "start";

export class RevalidationIndex {
  readonly #cache: Promise<Cache>;
  readonly #key: string;
  #begunAt = Number.POSITIVE_INFINITY;

  constructor(cache: Promise<Cache>, prefix: string) {
    this.#cache = cache;
    this.#key = `${prefix}revalidated`;
  }

  /** Creates the index for an entry that is being made since `at`. Usually acts only the first time. */
  async begin(at: number): Promise<void> {
    if (at >= this.#begunAt) return;
    await (await this.#open()).add(START, at, { ifLower: true });
    this.#begunAt = Math.min(this.#begunAt, at);
  }

  async add(tags: readonly string[], at: number): Promise<void> {
    const index = await this.#open();
    const members = tags.map((tag) => ({ member: memberOf(tag), score: at }));
    if ((await index.add(members, { ifHigher: true })) > 0) await index.trim(TAGS_MAX);
  }

  /** Returns when the tag was last revalidated as `floor`, or else `since` when it has not been. */
  async find(tag: string, now: number): Promise<{ readonly floor: number } | { readonly since: number }> {
    const index = await this.#open();
    const floor = await index.score(memberOf(tag));
    if (floor !== undefined) return { floor };
    const [oldest] = await index.range(0, 0);
    if (oldest === undefined) await index.add(START, now, { ifLower: true });
    return { since: oldest?.score ?? now };
  }

  async #open(): Promise<SortedSet> {
    return (await this.#cache).sortedSet(this.#key, { ttl: Number.POSITIVE_INFINITY, evictLast: true });
  }
}

function memberOf(tag: string): string {
  return createHash("sha256").update(tag, "utf16le").digest("base64").slice(0, 12);
}
