// Read-your-writes for `readFrom: "nearest"`: remembers which keys this client has written recently.
//
// A write is acknowledged before it has reached every replica, so the nearest replica may lack it. So the
// client reads a key from the key's first replica while writing that key, and for one second afterwards.
// After that second, the other replicas either have the write or know that they are behind.
//
// Keys are tracked by hash in a fixed-size table. A collision only makes a read skip the nearest replica.

import { slotOfKey } from "../../../base/hashing/hash.ts";
import { NumberMap } from "../../../base/structures/number-map.ts";
import { REQUEST_KINDS } from "../../../core/requests/request-kinds.ts";
import type { CallRequest } from "../contract/state-machine-types.ts";

export const RECENT_WRITE_MS = 1_000;

const GROUPS = 8_192;
/** The last index in `Table`, after the slot groups. Tracks calls that can change any key, like `clear`. */
const ALL_KEYS = GROUPS;

/** For each group of hash slots: the number of writes in flight, and until when a write counts as recent. */
interface Table {
  readonly writesInFlight: Uint32Array;
  readonly recentUntilMs: Float64Array;
}

/** Tracks which keys this client wrote recently. The first write allocates the table. */
export class RecentWrites {
  /** For each write in flight, by call ID: the groups of hash slots that its keys belong to. */
  readonly #inFlight = new NumberMap<readonly number[]>();
  #table: Table | undefined;

  get hasWritesInFlight(): boolean {
    return this.#inFlight.size > 0;
  }

  /** Whether this client may be writing the key, or may have written it within the last second. */
  includes(key: string, nowMs: number): boolean {
    if (this.#table === undefined) return false;
    const { writesInFlight, recentUntilMs } = this.#table;
    const group = groupOf(key);
    if (writesInFlight[group]! + writesInFlight[ALL_KEYS]! > 0) return true;
    return nowMs < Math.max(recentUntilMs[group]!, recentUntilMs[ALL_KEYS]!);
  }

  /** Records the start of a call. Ignores calls that change no key. */
  started(callId: number, request: CallRequest): void {
    if (request.kind !== "write" && !changesAnyKey(request)) return;
    this.#table ??= {
      writesInFlight: new Uint32Array(GROUPS + 1),
      recentUntilMs: new Float64Array(GROUPS + 1).fill(Number.NEGATIVE_INFINITY),
    };
    const groups = request.kind === "write" ? groupsOf(request) : [ALL_KEYS];
    for (const group of groups) this.#table.writesInFlight[group]!++;
    this.#inFlight.set(callId, groups);
  }

  /** Records that a call ended or was cancelled. The keys that it wrote count as recent for one second. */
  ended(callId: number, nowMs: number): void {
    const groups = this.#inFlight.take(callId);
    if (groups === undefined || this.#table === undefined) return;
    for (const group of groups) {
      this.#table.writesInFlight[group]!--;
      this.#table.recentUntilMs[group] = nowMs + RECENT_WRITE_MS;
    }
  }
}

function groupOf(key: string): number {
  return slotOfKey(key) % GROUPS;
}

function groupsOf({ key, change }: Extract<CallRequest, { kind: "write" }>): readonly number[] {
  return change.type === "commit" ? change.items.map((item) => groupOf(item.key)) : [groupOf(key)];
}

function changesAnyKey({ kind }: CallRequest): boolean {
  return REQUEST_KINDS[kind].changesAnyKey === true;
}
