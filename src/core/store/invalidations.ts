// What was invalidated: every entry with a tag, or with keys below a prefix, up to a version. Such an entry
// is as if it had expired.
//
// One number for each tag and prefix says it for any number of entries, so invalidating costs the same for
// one entry and for a million. The store looks here whenever it finds an entry; what is over goes when it is
// found, or when the store walks over it.
//
// Nothing may be forgotten that an entry somewhere still waits for. So what no longer fits is not dropped but
// widened: the oldest tags become "every tagged entry up to this version", and the oldest prefix becomes a
// shorter one. That removes more than was asked for, and never too little.

import type { ValueFormat } from "../messages/values.ts";
import { hasMetadata, tagHashesOf } from "../metadata.ts";

/** Tags, and prefixes, that are told apart: some 3 MB when all are used. */
const RULES_MAX = 32_768;
/** Tags that are widened at a time. */
const WIDENED = RULES_MAX / 4;

/**
 * Some rules, as nodes tell them to each other. A rule: up to which version a tag (by its hash) or a prefix
 * is over.
 */
export interface InvalidationRules {
  readonly tags: readonly (readonly [hash: number, version: number])[];
  readonly prefixes: readonly (readonly [prefix: string, version: number])[];
  /** Every entry with any tag is over up to this version. */
  readonly taggedVersion: number;
}

interface Rule {
  readonly version: number;
  /** The number of the change that made it: rules are told in the order in which they came. */
  readonly seq: number;
}

/** See the top of the file. */
export class Invalidations {
  readonly #tags = new Map<number, Rule>();
  readonly #prefixes = new Map<string, Rule>();
  /** Lengths of the prefixes, and how many have each. */
  readonly #lengths = new Map<number, number>();
  #tagged: Rule = { version: 0, seq: 0 };
  #seq = 0;
  readonly #rulesMax: number;

  constructor(rulesMax = RULES_MAX) {
    this.#rulesMax = rulesMax;
  }

  /** Greater after each change. */
  get seq(): number {
    return this.#seq;
  }

  /**
   * The version up to which such an entry is over; 0 for none. `value`: at least the head of what it carries.
   */
  versionFor(key: string, format: ValueFormat, value: Uint8Array | undefined): number {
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

  /** Takes rules over; of two for one thing the newer stays. Returns whether any was news. */
  add({ tags, prefixes, taggedVersion }: InvalidationRules): boolean {
    const before = this.#seq;
    for (const [hash, version] of tags) this.#addTag(hash, version);
    for (const [prefix, version] of prefixes) this.#addPrefix(prefix, version);
    if (taggedVersion > this.#tagged.version) this.#tagged = { version: taggedVersion, seq: ++this.#seq };
    if (this.#tags.size > this.#rulesMax) this.#widenTags();
    while (this.#prefixes.size > this.#rulesMax) this.#widenPrefix();
    return this.#seq > before;
  }

  /** What came after the change with that number, oldest first, in batches of at most `countMax` rules. */
  since(seq: number, countMax: number): InvalidationRules[] {
    if (seq >= this.#seq) return [];
    const news = <Key>(rules: ReadonlyMap<Key, Rule>) =>
      [...rules].filter(([, rule]) => rule.seq > seq).map(([key, { version }]) => [key, version] as const);
    const [tags, prefixes] = [news(this.#tags), news(this.#prefixes)];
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
    // Last in the map, which is thereby in the order of `seq`.
    this.#tags.delete(hash);
    this.#tags.set(hash, { version, seq: ++this.#seq });
  }

  #addPrefix(prefix: string, version: number): void {
    const before = this.#prefixes.get(prefix);
    if (before !== undefined && version <= before.version) return;
    this.#prefixes.delete(prefix);
    this.#prefixes.set(prefix, { version, seq: ++this.#seq });
    if (before === undefined) this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
  }

  #widenTags(): void {
    let { version } = this.#tagged;
    const widened = Math.max(1, Math.floor((this.#rulesMax * WIDENED) / RULES_MAX));
    for (const [hash, rule] of [...this.#tags].slice(0, this.#tags.size - this.#rulesMax + widened)) {
      this.#tags.delete(hash);
      if (rule.version > version) version = rule.version;
    }
    this.#tagged = { version, seq: ++this.#seq };
  }

  /** The two oldest become what both begin with. */
  #widenPrefix(): void {
    const [[one, rule], [other, otherRule]] = [...this.#prefixes].slice(0, 2) as [
      [string, Rule],
      [string, Rule],
    ];
    let length = 0;
    while (length < one.length && one[length] === other[length]) length++;
    for (const prefix of [one, other]) this.#removePrefix(prefix);
    this.#addPrefix(one.slice(0, length), Math.max(rule.version, otherRule.version));
  }

  #removePrefix(prefix: string): void {
    this.#prefixes.delete(prefix);
    const count = this.#lengths.get(prefix.length)! - 1;
    if (count === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, count);
  }
}
