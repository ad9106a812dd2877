// The deletes, invalidations and clears that failed because the cluster did not answer. An application has
// changed its database by then, so the entries that they were to remove are outdated. The client does not
// return such an entry, and repeats the removal until it succeeds.
//
// A repeat removes only what was stored up to the failed call's cutoff, so it is harmless however late it is.

import { isWithin } from "../../../base/keys/nested-names.ts";
import type { Step } from "./step.ts";

/** The most removals that wait to be repeated. A further one is not repeated, and its error says so. */
export const FAILED_REMOVALS_MAX = 100_000;
/** Prefixes have a lower limit, because each read is compared with all of them. */
const FAILED_PREFIXES_MAX = 1_000;

export interface FailedRemoval {
  readonly by: "key" | "tag" | "prefix";
  readonly name: string;
  /** Entries that were stored up to this monotonic time are outdated. */
  readonly cutoffMs: number;
}

const NO_CUTOFF = Number.NEGATIVE_INFINITY;

export class FailedRemovals {
  /** All of them, in the order in which they are repeated. */
  readonly #all = new Set<FailedRemoval>();
  readonly #byName: Readonly<Record<FailedRemoval["by"], Map<string, FailedRemoval>>> = {
    key: new Map(),
    tag: new Map(),
    prefix: new Map(),
  };

  get size(): number {
    return this.#all.size;
  }

  /** Records the removals of a failed call. Returns false if the limit left one of them out. */
  add(step: Step, cutoffMs: number): boolean {
    let isComplete = true;
    for (const [by, name] of removalsOf(step)) {
      const names = this.#byName[by];
      const known = names.get(name);
      const isFull =
        this.size >= FAILED_REMOVALS_MAX || (by === "prefix" && names.size >= FAILED_PREFIXES_MAX);
      if (known === undefined && isFull) {
        isComplete = false;
        continue;
      }
      if (known !== undefined) this.#all.delete(known);
      const removal = { by, name, cutoffMs: Math.max(cutoffMs, known?.cutoffMs ?? NO_CUTOFF) };
      names.set(name, removal);
      this.#all.add(removal);
    }
    return isComplete;
  }

  /** Forgets a removal, unless a later failure has replaced it. */
  done(removal: FailedRemoval): void {
    if (this.#all.delete(removal)) this.#byName[removal.by].delete(removal.name);
  }

  /** Returns the next removals to repeat, and moves them to the end, so that each gets its turn. */
  take(count: number): readonly FailedRemoval[] {
    const taken: FailedRemoval[] = [];
    for (const removal of this.#all) if (taken.push(removal) === count) break;
    for (const removal of taken) this.#all.delete(removal);
    for (const removal of taken) this.#all.add(removal);
    return taken;
  }

  /** Whether one of them concerns the key, or does for some tags. */
  mayConcern(key: string): boolean {
    return this.size > 0 && (this.#byName.tag.size > 0 || this.cutoffMsOf(key, []) > NO_CUTOFF);
  }

  /** The latest cutoff for an entry with this key and these tags; `-Infinity` if there is none. */
  cutoffMsOf(key: string, tags: readonly string[] | "lock"): number {
    const names = this.#byName;
    let latestMs = names.key.get(key)?.cutoffMs ?? NO_CUTOFF;
    // Invalidations and clears spare locks.
    if (tags === "lock") return latestMs;
    for (const tag of tags) latestMs = Math.max(latestMs, names.tag.get(tag)?.cutoffMs ?? NO_CUTOFF);
    for (const { name, cutoffMs } of names.prefix.values())
      if (isWithin(key, name)) latestMs = Math.max(latestMs, cutoffMs);
    return latestMs;
  }
}

export function isRemoval(step: Step): boolean {
  return step.kind === "write"
    ? step.change.type === "delete"
    : step.kind === "clear" || step.kind === "invalidate";
}

function removalsOf(step: Step): readonly (readonly [FailedRemoval["by"], name: string])[] {
  if (step.kind === "write" && step.change.type === "delete") return [["key", step.key]];
  if (step.kind === "clear") return [["prefix", step.prefix]];
  return step.kind === "invalidate" ? step.tags.map((tag) => ["tag", tag]) : [];
}
