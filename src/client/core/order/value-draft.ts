// Applies the waiting calls of one key to a copy of its value, by the rules that a node would use. One write
// then stands for all of them: they take effect together, at the instant of that write.

import type { GetReply } from "../../../core/messages/replies.ts";
import { type Change, DELETE_IF_ABSENT } from "../../../core/messages/values.ts";
import { type Current, decide } from "../../../core/replica/compute-write-effect.ts";
import { freshUntil, hasMetadata } from "../../../core/shared/entry-metadata.ts";
import type { CallReply } from "../contract/state-machine-types.ts";
import { type Step, tagsIn } from "./step.ts";

/** A key's entry as the calls applied so far have left it. */
export interface Draft {
  /** The hashes of the entry's tags. */
  readonly tags: readonly number[];
  /** Returns the call's reply; `undefined`, with no change, if only a node can answer the call. */
  apply(step: Step): CallReply | undefined;
  /** The write that stands for the calls; `undefined` if they need none. */
  change(): Change | undefined;
}

export const DELETE: Change = Object.freeze({ type: "delete" });

export const MISS: GetReply = Object.freeze({
  kind: "got",
  id: 0,
  found: false,
  format: 0,
  value: new Uint8Array(0),
  version: 0,
  expiresAt: 0,
});

export class ValueDraft implements Draft {
  readonly #base: GetReply | undefined;
  readonly #wallMs: number;
  #current: Current | undefined;
  #isChanged = false;

  /**
   * @param base The entry as it was read, on which the write depends; `undefined` if the first call
   * overwrites it.
   */
  constructor(base: GetReply | undefined, wallMs: number) {
    this.#base = base;
    this.#wallMs = Math.floor(wallMs);
    this.#current = base?.found === true ? base : undefined;
  }

  get tags(): readonly number[] {
    return this.#current === undefined ? [] : tagsIn(this.#current);
  }

  apply(step: Step): CallReply | undefined {
    if (step.kind === "write") return this.#write(step.change);
    if (step.kind === "get") return this.#read();
    if (step.kind !== "take") return undefined;
    const taken = this.#read();
    this.#write(DELETE);
    return taken;
  }

  #read(): GetReply {
    if (this.#current === undefined) return MISS;
    const { format, value, version, expiresAt } = this.#current;
    return { kind: "got", id: 0, found: true, format, value: value!, version, expiresAt }; // it is live
  }

  #write(change: Change): CallReply | undefined {
    if (change.type === "edit") return undefined;
    const decision = decide(change, this.#current, this.#wallMs);
    if (decision.type === "refuse") return undefined;
    const { outcome } = decision;
    if (decision.type === "keep") {
      // A delete also discards what reads as a miss: a stale value, or the placeholder of a load.
      this.#isChanged ||= change.type === "delete";
      return { kind: "written", id: 0, outcome };
    }
    const { format, value, expiresAt } = decision;
    const base = this.#base;
    // A compare-and-set keeps the entry's metadata, unless the new value has its own.
    const dropsMetadata =
      base !== undefined && hasMetadata(base.format, base.value) && !hasMetadata(format, value);
    if (dropsMetadata && value !== undefined) return undefined;
    // The value has no version yet, and no `ifVersion` matches 0.
    this.#current = value === undefined ? undefined : { format, value, expiresAt, version: 0 };
    this.#isChanged = true;
    return { kind: "written", id: 0, outcome, expiresAt: freshUntil(decision) };
  }

  change(): Change | undefined {
    if (!this.#isChanged) return undefined;
    const base = this.#base;
    const { format = 0, value, expiresAt = 0 } = this.#current ?? {};
    if (base === undefined) {
      const ttlMs = expiresAt === 0 ? 0 : expiresAt - this.#wallMs;
      return value === undefined
        ? DELETE
        : { type: "set", value, format, ttlMs, condition: "none", ifVersion: 0 };
    }
    if (base.found)
      return { type: "put", value, format, expiresAt, condition: "version", ifVersion: base.version };
    return { ...DELETE_IF_ABSENT, value, format, expiresAt };
  }
}
