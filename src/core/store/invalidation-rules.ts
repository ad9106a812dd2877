// Lazy invalidation by tag or key prefix. A rule invalidates every matching entry up to a version, and the
// store treats such an entry as expired.
//
// A rule is one version number, so invalidating a million entries costs the same as invalidating one. The
// store checks the rules on every lookup, and expires an invalidated entry then or in a background sweep.
//
// A rule cannot be dropped, because a matching entry may still exist somewhere. When the table is full, rules
// are widened instead: the oldest tag rules become "every tagged entry up to this version", and the oldest
// prefixes become a shorter one. That invalidates too much, but never too little.
//
// A numbered database (`base/redis-key-encoding.ts`) has one rule, that of its prefix, which is never
// widened. All other rules apply only to database 0, so the prefix "" flushes that database.

import {
  DATABASE_COUNT,
  databaseOf,
  databasePrefix,
  isDatabasePrefix,
} from "../../base/redis-key-encoding.ts";
import type { ValueFormat } from "../messages/values.ts";
import { hasMetadata, tagHashesOf } from "../shared/entry-metadata.ts";
import { isRecordKey } from "./entry.ts";

/** The limit on rules of each kind (tag, prefix), about 3 MB. At the limit, the oldest rules are merged. */
const RULES_MAX = 32_768;
/** When the table is full, this share of the tag rules (the oldest) becomes one rule for all tags. */
const WIDENED_SHARE = 1 / 4;

/**
 * A numbered database is marked as in use by an invalidation rule with this version. The rule invalidates
 * nothing, because every entry is newer. A rule is used because rules reach every node and snapshot.
 */
export const IN_USE_VERSION = 1;

/** Invalidation rules as nodes exchange them. Each covers a tag or a key prefix, up to a version. */
export interface InvalidationRules {
  readonly tags: readonly (readonly [hash: number, version: number])[];
  readonly prefixes: readonly (readonly [prefix: string, version: number])[];
  /** All tagged entries up to this version are invalidated, whichever tags they have. */
  readonly taggedVersion: number;
}

interface Rule {
  readonly version: number;
  /** The rule's sequence number on this node. Rules are sent to peers in this order. */
  readonly seq: number;
}

/** A node's bounded table of invalidation rules. */
export class Invalidations {
  readonly #tags = new Map<number, Rule>();
  readonly #prefixes = new Map<string, Rule>();
  /** For each prefix length, how many prefix rules have that length. Covers only database 0. */
  readonly #lengths = new Map<number, number>();
  #tagged: Rule = { version: 0, seq: 0 };
  #seq = 0;
  #hasDatabases = false;
  readonly #rulesMax: number;

  constructor(rulesMax = RULES_MAX) {
    this.#rulesMax = rulesMax;
  }

  /** A sequence number that increases whenever a rule is added or merged. */
  get seq(): number {
    return this.#seq;
  }

  /** Whether a database other than 0 has ever been used in this cluster. */
  get hasDatabases(): boolean {
    return this.#hasDatabases;
  }

  /** Whether any rule could apply to the key. Much cheaper than {@link Invalidations.versionFor}. */
  mayCover(key: string): boolean {
    if (this.#seq === 0) return false;
    return this.#lengths.size + this.#tags.size + this.#tagged.version > 0 || databaseOf(key) !== 0;
  }

  /** The version up to which the entry is invalidated; 0 for none. `value` needs only its metadata header. */
  versionFor(key: string, format: ValueFormat, value: Uint8Array | undefined): number {
    const database = databaseOf(key);
    if (database !== 0) return this.#prefixes.get(databasePrefix(database))?.version ?? 0;
    // Never invalidate a transaction's commit record: the transaction may have keys in other databases.
    if (isRecordKey(key)) return 0;
    let version = 0;
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      const rule = this.#prefixes.get(key.slice(0, length));
      if (rule !== undefined && rule.version > version) version = rule.version;
    }
    if ((this.#tags.size > 0 || this.#tagged.version > 0) && hasMetadata(format, value)) {
      const hashes = tagHashesOf(value);
      if (hashes.length > 0 && this.#tagged.version > version) version = this.#tagged.version;
      for (const hash of hashes) {
        const rule = this.#tags.get(hash);
        if (rule !== undefined && rule.version > version) version = rule.version;
      }
    }
    return version;
  }

  /** Merges rules, keeping the higher version per tag or prefix. Returns whether anything changed. */
  add({ tags, prefixes, taggedVersion }: InvalidationRules): boolean {
    const before = this.#seq;
    for (const [hash, version] of tags) this.#addTag(hash, version);
    for (const [prefix, version] of prefixes) this.#addPrefix(prefix, version);
    if (taggedVersion > this.#tagged.version) this.#tagged = { version: taggedVersion, seq: ++this.#seq };
    if (this.#tags.size > this.#rulesMax) this.#widenTags();
    const prefixesMax = this.#rulesMax + (this.#hasDatabases ? DATABASE_COUNT : 0);
    while (this.#prefixes.size > prefixesMax) this.#widenPrefix();
    return this.#seq > before;
  }

  /** The rules added after sequence number `seq`, oldest first, in batches of at most `countMax`. */
  since(seq: number, countMax: number): InvalidationRules[] {
    if (seq >= this.#seq) return [];
    const added = <Key>(rules: ReadonlyMap<Key, Rule>) =>
      [...rules].filter(([, rule]) => rule.seq > seq).map(([key, { version }]) => [key, version] as const);
    const [tags, prefixes] = [added(this.#tags), added(this.#prefixes)];
    const taggedVersion = this.#tagged.seq > seq ? this.#tagged.version : 0;
    const batches: InvalidationRules[] = [];
    for (let at = 0; at === 0 || at < Math.max(tags.length, prefixes.length); at += countMax) {
      const [some, others] = [tags.slice(at, at + countMax), prefixes.slice(at, at + countMax)];
      batches.push({ tags: some, prefixes: others, taggedVersion });
    }
    return batches;
  }

  #addTag(hash: number, version: number): void {
    if (version <= Math.max(this.#tags.get(hash)?.version ?? 0, this.#tagged.version)) return;
    // Reinsert at the end, so that the map stays ordered by `seq`.
    this.#tags.delete(hash);
    this.#tags.set(hash, { version, seq: ++this.#seq });
  }

  #addPrefix(prefix: string, version: number): void {
    const before = this.#prefixes.get(prefix);
    if (before !== undefined && version <= before.version) return;
    this.#prefixes.delete(prefix);
    this.#prefixes.set(prefix, { version, seq: ++this.#seq });
    if (isDatabasePrefix(prefix)) this.#hasDatabases = true;
    else if (before === undefined)
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
  }

  #widenTags(): void {
    let { version } = this.#tagged;
    const widened = Math.max(1, Math.floor(this.#rulesMax * WIDENED_SHARE));
    for (const [hash, rule] of [...this.#tags].slice(0, this.#tags.size - this.#rulesMax + widened)) {
      this.#tags.delete(hash);
      if (rule.version > version) version = rule.version;
    }
    this.#tagged = { version, seq: ++this.#seq };
  }

  /** Merges the two oldest prefix invalidation rules into one rule for their common prefix. */
  #widenPrefix(): void {
    const [oldest, secondOldest] = this.#widenable();
    const [[one, rule], [other, otherRule]] = [oldest!, secondOldest!]; // the table is over its limit
    let length = 0;
    while (length < one.length && one[length] === other[length]) length++;
    for (const prefix of [one, other]) this.#removePrefix(prefix);
    this.#addPrefix(one.slice(0, length), Math.max(rule.version, otherRule.version));
  }

  *#widenable(): Generator<readonly [string, Rule]> {
    for (const pair of this.#prefixes) if (!isDatabasePrefix(pair[0])) yield pair;
  }

  #removePrefix(prefix: string): void {
    this.#prefixes.delete(prefix);
    const count = this.#lengths.get(prefix.length)! - 1;
    if (count === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, count);
  }
}
