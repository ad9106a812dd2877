// Decides whether an invalidation rule, or the clear of its slot, covers an entry or a stored record.

import type { Content, Entry } from "../messages/values.ts";
import { isClearedBy } from "../shared/cleared-entries.ts";
import { dataVersionOf, isLock } from "../shared/entry-metadata.ts";
import { isPrepared } from "./entry.ts";
import { InvalidationTable } from "./invalidation-table.ts";
import type { RecordTable } from "./record-table.ts";
import { readPrepared } from "./write-intents.ts";

export class RecordCutoffs {
  readonly rules = new InvalidationTable();
  readonly #table: RecordTable;

  constructor(table: RecordTable) {
    this.#table = table;
  }

  /** See `Store.cutoffOf`. */
  cutoffOf(entry: Content & Pick<Entry, "key" | "version">, cleared: number): number {
    const { key, version, format, value } = entry;
    if (value === undefined || (cleared === 0 && !this.rules.mayCover(key))) return 0;
    if (isLock(entry)) return isClearedBy(entry, cleared) ? cleared : 0;
    const cutoff = Math.max(cleared, this.rules.versionFor(key, format, value));
    if (cutoff >= dataVersionOf(entry)) return cutoff;
    if (!isPrepared(entry)) return 0;
    const intent = readPrepared(value);
    const cutoffs = [intent.before, intent.after]
      .filter((content) => content.value !== undefined)
      .map((content) => this.cutoffOf({ ...content, key, version, expiresAt: 0 }, cleared));
    return cutoffs.includes(0) ? 0 : Math.max(0, ...cutoffs);
  }

  /** Whether a rule, or a clear up to the version `cleared`, covers the record. */
  covers(ref: number, key: string, cleared = 0): boolean {
    const table = this.#table;
    if ((cleared === 0 && !this.rules.mayCover(key)) || table.isTombstone(ref)) return false;
    const expiresAt = table.dueOf(ref);
    const { format, value } = isPrepared({ expiresAt }) ? table.intentOf(ref, key) : table.valuePrefixOf(ref);
    const { version } = table.versionOf(ref);
    return this.cutoffOf({ key, version, format, value, expiresAt }, cleared) > 0;
  }

  /**
   * Keeps the rules of a record that the running scan leaves in place, and returns whether another scan is
   * needed. A write intent hides the tags of its two values, so their rules must outlast its transaction.
   */
  maybeHoldRules(ref: number, key: string): boolean {
    const table = this.#table;
    const hold = ({ format, value }: Pick<Entry, "format" | "value">): boolean =>
      this.rules.maybeHold(key, format, value);
    if (this.covers(ref, key)) return hold(table.valuePrefixOf(ref));
    if (!isPrepared({ expiresAt: table.dueOf(ref) })) return false;
    const intent = readPrepared(table.intentOf(ref, key).value);
    return [intent.before, intent.after].map(hold).includes(true);
  }
}
