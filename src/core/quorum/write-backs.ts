// The write-backs of one Paxos proposer. A write-back gives an entry a new version and changes nothing else.
// The operation ID cannot show that: one attempt of a write may be computed twice, from different values.

import { type EntryVersion, isSameVersion } from "../store/entry.ts";

/** Lives as long as its proposer, and grows by at most one item per prepare phase. */
export class WriteBacks {
  readonly #items: Record<"copy" | "original", EntryVersion>[] = [];

  add({ source, copy }: Record<"source" | "copy", EntryVersion>): void {
    this.#items.push({ copy, original: this.#originalOf(source) });
  }

  /** Whether the versions are equal, or differ only by these write-backs. */
  isSameEntry(a: EntryVersion, b: EntryVersion): boolean {
    return isSameVersion(this.#originalOf(a), this.#originalOf(b));
  }

  #originalOf(version: EntryVersion): EntryVersion {
    return this.#items.find(({ copy }) => isSameVersion(copy, version))?.original ?? version;
  }
}
