// The calls of a list as they are sent. A `set` whose value cannot remain stored keeps only its metadata:
// a later call replaces the value, or an earlier one makes its `ifAbsent` fail. Reads in between get the
// value from `parseResults`. No call in between may use it, or end the list (`core/write/apply-list.ts`).

import { emptyAtOf } from "../../core/collections/collection-format.ts";
import type { Change, ListedCall } from "../../core/messages/values.ts";
import { instantAfter, listedBytes } from "../../core/replica/compute-write-effect.ts";
import { metadataBytesOf } from "../../core/shared/entry-metadata.ts";
import { isLive } from "../../core/store/entry.ts";

export class TrimmedList {
  readonly calls: ListedCall[] = [];
  bytes = 0;
  /** The indexes of the sets whose value the key may hold, and that no call has used. */
  #unused: number[] = [];
  /** Whether the key is sure to have a value. */
  #isPresent = false;

  add(call: ListedCall): void {
    const { change, keeping } = call;
    const index = this.calls.push(call) - 1;
    this.bytes += listedBytes(call);
    if (change === undefined || change.type === "touch") return;
    const condition = change.type === "set" && !keeping && isSureHit(change) ? change.condition : undefined;
    const replaces = change.type === "delete" || condition === "none" || condition === "present";
    if (replaces) for (const earlier of this.#unused) this.#trim(earlier);
    if (replaces || condition === undefined) this.#unused = [];
    if (condition === "absent" && this.#isPresent) this.#trim(index);
    else if (condition !== undefined) this.#unused.push(index);
    if (condition === "none" || condition === "absent") this.#isPresent = true;
    else if (condition === undefined) this.#isPresent = false;
  }

  #trim(index: number): void {
    const call = this.calls[index]!; // it has been added
    if (call.change?.type !== "set") return;
    const value = call.change.value.subarray(0, metadataBytesOf(call.change));
    this.bytes -= call.change.value.length - value.length;
    this.calls[index] = { ...call, change: { ...call.change, value } };
  }
}

/** Whether the value is live at whichever instant it is stored. A negative or a stale one is not. */
function isSureHit(set: Extract<Change, { type: "set" }>): boolean {
  const { format, value, ttlMs } = set;
  return !Number.isFinite(emptyAtOf(set)) && isLive({ format, value, expiresAt: instantAfter(ttlMs, 1) }, 1);
}
