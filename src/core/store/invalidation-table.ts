// Lazy invalidation by tag or key prefix. A rule invalidates every matching entry up to a version.
//
// A rule is one version number, so invalidating a million entries costs the same as invalidating one. The
// store checks the rules on every lookup, and deletes an invalidated entry then or in a background scan.
//
// The oldest rules are *retired* (dropped) once a scan has applied them to the whole store. Their tombstones
// are newer than the values (`invalidatedEntryOf`), so repair carries them, like any delete, to a replica or
// snapshot that missed the rule. Of retired rules only the highest version is kept. It never removes a stored
// entry, and decides only about data that no scan has seen:
// 1. A value whose load began earlier is not stored (`replica/outdated-load.ts`).
// 2. A peer that may have missed the rules runs anti-entropy, and so does a replica that receives an older
//    value late (`invalidation/invalidation-sync.ts`).
// 3. Late snapshots and the winner of a cluster merge lose entries (`core/recovery`).
// 4. A snapshot up to 0.4.0 gives a tombstone its value's version and origin. So once rules are retired,
//    slots are compared by digests that tell the two apart, and such a tombstone replaces its value.
//
// A numbered database (`base/keys/redis-key-encoding.ts`) has one rule, that of its prefix, which is never
// retired. All other rules apply only to database 0, so the prefix "" flushes that database.

import { DIGEST_PATH, NAMESPACE_MARK, namesOf } from "../../base/keys/nested-names.ts";
import { databaseOf, databasePrefix, isDatabasePrefix } from "../../base/keys/redis-key-encoding.ts";
import { readUtf8 } from "../../base/text/utf8.ts";
import type { ValueFormat } from "../messages/values.ts";
import { hasMetadata, tagChecksumOf, tagHashesOf, tagsOf } from "../shared/entry-metadata.ts";
import { isRecordKey } from "./entry.ts";

/** Beyond this many rules, about 8 MB, the next scan retires the oldest. */
export const RULES_MAX = 32_768;
/** The newest rules that stay when others are retired. The manual's limit is this one. */
export const RULES_KEPT = (3 / 4) * RULES_MAX;

/**
 * A numbered database is marked as in use by an invalidation rule with this version. The rule invalidates
 * nothing, because every entry is newer. A rule is used because rules reach every node and snapshot.
 */
export const IN_USE_VERSION = 1;

/** Invalidation rules as nodes exchange them. Each covers a tag or a key prefix, up to a version. */
export interface InvalidationRules {
  readonly tags: readonly (readonly [hash: number, version: number])[];
  readonly prefixes: readonly (readonly [prefix: string, version: number])[];
  /** All tagged entries up to this version are invalidated. Only snapshots up to 0.4.0 have this rule. */
  readonly taggedVersion: number;
  /** For each of `tags`, its {@link tagChecksumOf}. 0 covers every tag with the hash. @default all 0 */
  readonly checksums?: readonly number[];
  /** The highest version of the retired rules, if the receiver may lack one of them. @default 0 */
  readonly retiredVersion?: number;
}

interface Stamp {
  readonly version: number;
  /** The value of {@link InvalidationTable.seq} when this node learned of the version. */
  readonly seq: number;
}

interface Rule<Name = number | string> extends Stamp {
  /** A tag's hash, or a prefix. */
  readonly name: Name;
  readonly checksum: number;
  /** The number of the first scan that is certain to see all entries that the rule covers. */
  scan: number;
}

/** A node's table of invalidation rules. */
export class InvalidationTable {
  /** Tags that share a hash have a rule each. */
  readonly #tags = new Map<number, readonly Rule<number>[]>();
  readonly #prefixes = new Map<string, Rule<string>>();
  /** For each prefix length, how many prefix rules have that length. Covers only database 0. */
  readonly #lengths = new Map<number, number>();
  #tagged: Stamp = { version: 0, seq: 0 };
  #retired: Stamp = { version: 0, seq: 0 };
  #retiredTotal = 0;
  #newestVersion = 0;
  #size = 0;
  #seq = 0;
  #scansBegun = 0;
  #hasDatabases = false;

  /** A sequence number that increases whenever a rule is added or raised. */
  get seq(): number {
    return this.#seq;
  }

  get size(): number {
    return this.#size;
  }

  /** The highest version of a rule that this node or a peer has retired; 0 for none. */
  get retiredVersion(): number {
    return this.#retired.version;
  }

  /**
   * The highest version of any rule. It lies in the future if the cluster holds an entry of a wrong clock.
   */
  get newestVersion(): number {
    return this.#newestVersion;
  }

  get retiredTotal(): number {
    return this.#retiredTotal;
  }

  /** Whether a database other than 0 has ever been used in this cluster. */
  get hasDatabases(): boolean {
    return this.#hasDatabases;
  }

  /** Whether any rule could apply to the key. Much cheaper than {@link InvalidationTable.versionFor}. */
  mayCover(key: string): boolean {
    if (this.#seq === 0) return false;
    return this.#lengths.size + this.#tags.size + this.#tagged.version > 0 || databaseOf(key) !== 0;
  }

  /** The version up to which the entry is invalidated; 0 for none. `value` needs only its metadata header. */
  versionFor(key: string, format: ValueFormat, value: Uint8Array | undefined): number {
    return this.#newestFor(key, format, value)?.version ?? 0;
  }

  /** The {@link seq} at which this node learned of the rule that {@link versionFor} reports; 0 for none. */
  seqFor(key: string, format: ValueFormat, value: Uint8Array | undefined): number {
    return this.#newestFor(key, format, value)?.seq ?? 0;
  }

  #newestFor(key: string, format: ValueFormat, value: Uint8Array | undefined): Rule | Stamp | undefined {
    const database = databaseOf(key);
    if (database !== 0) return this.#prefixes.get(databasePrefix(database));
    // Never invalidate a transaction's commit record: the transaction may have keys in other databases.
    if (isRecordKey(key)) return undefined;
    let newest = this.#newestPrefixOf(key);
    if (this.#lengths.size > 0 && key.includes(NAMESPACE_MARK))
      for (const name of outerNamesOf(key, format, value))
        newest = newerOf(newest, this.#newestPrefixOf(name));
    if (this.#tags.size + this.#tagged.version === 0 || !hasMetadata(format, value)) return newest;
    const hashes = tagHashesOf(value);
    if (hashes.length > 0) newest = newerOf(newest, this.#tagged);
    let texts: readonly Uint8Array[] | undefined;
    for (let index = 0; index < hashes.length; index++) {
      const rules = this.#tags.get(hashes[index]!);
      if (rules === undefined) continue;
      texts ??= tagsOf(value);
      const checksum = tagChecksumOf(texts[index]!);
      for (const rule of rules)
        if (rule.checksum === 0 || rule.checksum === checksum) newest = newerOf(newest, rule);
    }
    return newest;
  }

  #newestPrefixOf(name: string): Stamp | undefined {
    let newest: Stamp | undefined;
    for (const length of this.#lengths.keys())
      if (length <= name.length) newest = newerOf(newest, this.#prefixes.get(name.slice(0, length)));
    return newest;
  }

  /** Merges rules, keeping the higher version per tag or prefix. Returns whether a rule changed. */
  add({ tags, prefixes, taggedVersion, checksums, retiredVersion = 0 }: InvalidationRules): boolean {
    if (retiredVersion > this.#retired.version) this.#retired = { version: retiredVersion, seq: ++this.#seq };
    const before = this.#seq;
    for (const [index, tag] of tags.entries()) this.#addTag(tag, checksums?.[index] ?? 0);
    for (const [prefix, version] of prefixes) this.#addPrefix(prefix, version);
    for (const [, version] of [...tags, ...prefixes])
      this.#newestVersion = Math.max(this.#newestVersion, version);
    if (taggedVersion > this.#tagged.version) this.#tagged = { version: taggedVersion, seq: ++this.#seq };
    return this.#seq > before;
  }

  /** The rules added after sequence number `seq`, in batches of at most `countMax` tags and prefixes. */
  since(seq: number, countMax: number): Required<InvalidationRules>[] {
    if (seq >= this.#seq) return [];
    const { tags, prefixes } = this.#rulesSince(seq);
    const versionOf = (stamp: Stamp): number => (stamp.seq > seq ? stamp.version : 0);
    const batches: Required<InvalidationRules>[] = [];
    for (let at = 0; at === 0 || at < Math.max(tags.length, prefixes.length); at += countMax) {
      const some = tags.slice(at, at + countMax);
      batches.push({
        tags: some.map(pairOf),
        prefixes: prefixes.slice(at, at + countMax).map(pairOf),
        taggedVersion: versionOf(this.#tagged),
        checksums: some.map(({ checksum }) => checksum),
        retiredVersion: at === 0 ? versionOf(this.#retired) : 0,
      });
    }
    return batches;
  }

  /** Notes that the store begins to apply the rules to all its entries. */
  scanBegan(): void {
    this.#scansBegun++;
  }

  /** Keeps the entry's rule beyond the current scan, which may not apply it. False if there is no rule. */
  maybeHold(key: string, format: ValueFormat, value: Uint8Array | undefined): boolean {
    const rule = this.#newestFor(key, format, value);
    if (rule !== undefined && "scan" in rule) rule.scan = this.#scansBegun + 1;
    return rule !== undefined;
  }

  /**
   * Retires the oldest rules that the scan has applied, if there are too many.
   *
   * @param versionMax The limit for {@link retiredVersion}, because a rule may come from a wrong clock.
   */
  scanEnded(versionMax: number): void {
    if (this.#size <= RULES_MAX) return;
    const { tags, prefixes } = this.#rulesSince(0);
    const rules: Rule[] = [...tags, ...prefixes.filter(({ name }) => name !== "" && !isDatabasePrefix(name))];
    rules.sort((a, b) => a.version - b.version);
    let { version, seq } = this.#retired;
    for (const rule of rules.slice(0, -RULES_KEPT)) {
      if (rule.scan > this.#scansBegun) continue;
      this.#remove(rule);
      this.#retiredTotal++;
      version = Math.max(version, Math.min(rule.version, versionMax));
      seq = Math.max(seq, rule.seq);
    }
    this.#retired = { version, seq };
  }

  #rulesSince(seq: number): { readonly tags: Rule<number>[]; readonly prefixes: Rule<string>[] } {
    const [tags, prefixes]: [Rule<number>[], Rule<string>[]] = [[], []];
    for (const rules of this.#tags.values()) for (const rule of rules) if (rule.seq > seq) tags.push(rule);
    for (const rule of this.#prefixes.values()) if (rule.seq > seq) prefixes.push(rule);
    return { tags, prefixes };
  }

  #addTag([hash, version]: readonly [number, number], checksum: number): void {
    const rules = this.#tags.get(hash) ?? [];
    const before = rules.find((rule) => rule.checksum === checksum);
    if (version <= Math.max(before?.version ?? 0, this.#tagged.version)) return;
    const rule = { name: hash, checksum, version, seq: ++this.#seq, scan: this.#scansBegun + 1 };
    this.#tags.set(hash, rules.filter((each) => each !== before).concat(rule));
    if (before === undefined) this.#size++;
  }

  #addPrefix(prefix: string, version: number): void {
    const before = this.#prefixes.get(prefix);
    if (before !== undefined && version <= before.version) return;
    const rule = { name: prefix, checksum: 0, version, seq: ++this.#seq, scan: this.#scansBegun + 1 };
    this.#prefixes.set(prefix, rule);
    if (before !== undefined) return;
    this.#size++;
    if (isDatabasePrefix(prefix)) this.#hasDatabases = true;
    else this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
  }

  #remove(rule: Rule): void {
    const { name } = rule;
    this.#size--;
    if (typeof name === "number") {
      const others = this.#tags.get(name)!.filter((each) => each !== rule);
      if (others.length === 0) this.#tags.delete(name);
      else this.#tags.set(name, others);
      return;
    }
    this.#prefixes.delete(name);
    const count = this.#lengths.get(name.length)! - 1;
    if (count === 0) this.#lengths.delete(name.length);
    else this.#lengths.set(name.length, count);
  }
}

/** The names of an entry in the namespaces around its own. Where the key has a digest, tags give them. */
function outerNamesOf(key: string, format: ValueFormat, value: Uint8Array | undefined): readonly string[] {
  const names = namesOf(key).slice(1);
  if (!key.includes(DIGEST_PATH) || !hasMetadata(format, value)) return names;
  const parents = tagsOf(value)
    .map((tag) => readUtf8(tag, 0, tag.length) ?? "")
    .filter((tag) => tag.endsWith(DIGEST_PATH));
  return [...names, ...parents.flatMap(namesOf)];
}

function newerOf(one: Stamp | undefined, other: Stamp | undefined): Stamp | undefined {
  return (other?.version ?? 0) > (one?.version ?? 0) ? other : one;
}

function pairOf<Name>({ name, version }: Rule<Name>): readonly [Name, number] {
  return [name, version];
}
