// A key's entry while a batch of changes is applied to it. The rules for each change are in
// `replica/compute-write-effect.ts`.

import type { CollectionLimits } from "../collections/collection-limits.ts";
import type { OpenCollection } from "../collections/open-collection.ts";
import type { Change, Entry } from "../messages/values.ts";
import {
  type Current,
  currentFor,
  type Decision,
  decide,
  needsCurrent,
} from "../replica/compute-write-effect.ts";
import { FOUND_NOTHING, isKept, isLive } from "../store/entry.ts";
import { BatchEditor, type EditedValue } from "./batch-editor.ts";

/** A value written earlier in the same batch has no version yet. No `ifVersion` condition matches this. */
export const NO_VERSION = 0;

const TOMBSTONE: Decision = Object.freeze({
  type: "write",
  outcome: false,
  value: undefined,
  format: FOUND_NOTHING,
  expiresAt: 0,
});

export interface DecisionInputs {
  readonly wallMs: number;
  /** How far an edit may grow a collection. */
  limits(): CollectionLimits;
  /** The store's decoded collection, whose outline is the value of the key's current entry. */
  readonly stored?: OpenCollection | undefined;
  /**
   * Whether a delete that finds nothing still writes a tombstone, because another replica may hold the value.
   */
  readonly alwaysWritesTombstone: boolean;
  /** Whether the change stores a `getOrSet` result whose tag or prefix was invalidated during the load. */
  isInvalidated(change: Change): boolean;
}

export class WorkingEntry {
  /** The entry as the changes have left it; `undefined` until one has written. */
  written: Current | undefined;
  /** Whether an unconditional write was applied, so that the result does not build on the held entry. */
  isOverwritten = false;
  readonly #held: Current | undefined;
  readonly #inputs: DecisionInputs;
  #editor: BatchEditor | undefined;

  /** @param held The key's current entry, even if it is a tombstone or has expired. */
  constructor(held: Entry | undefined, inputs: DecisionInputs) {
    const { stored, limits } = inputs;
    this.#held = held && stored ? { ...held, value: stored.placeholder } : held;
    this.#inputs = inputs;
    this.#editor = stored && new BatchEditor(limits, stored);
  }

  /** What a read would find. Only {@link read} returns the value of a collection. */
  get live(): Current | undefined {
    const latest = this.written ?? this.#held;
    return latest !== undefined && isLive(latest, this.#inputs.wallMs) ? latest : undefined;
  }

  /** The value of a live entry, or with `select` that part of a collection. */
  read(select: Uint8Array | undefined): Uint8Array {
    this.#editor ??= new BatchEditor(this.#inputs.limits);
    return this.#editor.read(this.live!, select); // the caller has checked
  }

  apply(change: Change): Decision {
    const decision = this.#decide(change);
    if (decision.type !== "write") return decision;
    const { value, expiresAt } = decision;
    // A delete that finds nothing must not hide what the batch has changed before it.
    const isEmptyDelete = value === undefined && decision.format === FOUND_NOTHING;
    const earlier = isEmptyDelete ? this.written : undefined;
    const format = earlier === undefined ? decision.format : earlier.value ? 0 : earlier.format;
    this.written = { value, format, expiresAt, version: NO_VERSION };
    this.isOverwritten ||= !needsCurrent(change);
    return decision;
  }

  #decide(change: Change): Decision {
    const { wallMs, limits, alwaysWritesTombstone, isInvalidated } = this.#inputs;
    const latest = this.written ?? this.#held;
    const current = isInvalidated(change) ? undefined : currentFor(change, latest, wallMs);
    if (change.type === "edit") {
      this.#editor ??= new BatchEditor(limits);
      return this.#editor.decide(change, current, wallMs);
    }
    const decision = decide(change, current, wallMs);
    if (change.type !== "delete" || decision.type !== "keep") return decision;
    // A stale value or a `getOrSet` placeholder reads as a miss, but a delete must still overwrite it.
    // Otherwise a loader that is still running could store its value after the delete.
    return alwaysWritesTombstone || (latest !== undefined && isKept(latest, wallMs)) ? TOMBSTONE : decision;
  }

  /** The value to store. Call it once, before the store is used again. */
  finish(): EditedValue {
    const value = this.written?.value;
    return this.#editor?.finish(value) ?? { value };
  }
}
