// Lazy invalidation of a near cache by tag or key prefix, with the nodes' own rule table. An entry is checked
// on its first hit after a new rule, so the cost of an invalidation does not depend on the cache's size.

import type { InvalidatedNames } from "../../../core/messages/replies.ts";
import type { ValueFormat } from "../../../core/messages/values.ts";
import { InvalidationTable } from "../../../core/store/invalidation-table.ts";

/** Rules in each of two tables, about 250 KB. An entry that is not read while both fill up is dropped. */
const RECENT_RULES_MAX = 1_024;

/** Numbers the invalidations that a client has made or heard of, and keeps the latest. */
export class RecentInvalidations {
  /** The number of the latest invalidation. Only {@link add} changes it. */
  count = 0;
  #newer = new InvalidationTable();
  #older = new InvalidationTable();
  #olderUpTo = 0;
  #forgottenUpTo = 0;

  add({ tags, prefixes }: InvalidatedNames): void {
    if (this.#newer.size >= RECENT_RULES_MAX) {
      [this.#forgottenUpTo, this.#olderUpTo] = [this.#olderUpTo, this.count];
      [this.#older, this.#newer] = [this.#newer, new InvalidationTable()];
    }
    const number = ++this.count;
    this.#newer.add({
      tags: tags.map((hash) => [hash, number]),
      prefixes: prefixes.map((prefix) => [prefix, number]),
      taggedVersion: 0,
    });
  }

  /** Returns the number of the latest invalidation that may cover the entry; 0 for none. */
  latestFor(key: string, format: ValueFormat, value: Uint8Array): number {
    return (
      this.#newer.versionFor(key, format, value) ||
      this.#older.versionFor(key, format, value) ||
      this.#forgottenUpTo
    );
  }
}
