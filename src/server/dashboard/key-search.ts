// The dashboard's search for keys by prefix. Keys are not indexed, so it scans each slot on one replica,
// until it has enough keys or its time is up. The result says if some slots could not be listed.

import { batchesOf } from "../../base/batch-by-destination.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { isReservedKey } from "../../base/redis-key-encoding.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { SearchReport } from "../../dashboard/node-and-cluster-reports.ts";
import { sleep } from "../../io/real-timers.ts";
import { SLOTS_MAX } from "../../wire/limits.ts";
import type { KeyLookup } from "./key-lookup.ts";

/** A search stops when it has found more keys than this. */
const FOUND_KEYS_MAX = 100;
/** A search starts no further scan after this long. */
const SEARCH_MS_MAX = 3_000;
/** Maximum concurrent searches; further ones fail at once. */
const SEARCHES_MAX = 2;
/** A local scan is synchronous. The pause between two scans lets the node serve its clients. */
const PAUSE_MS = 1;

export interface KeySearchPorts {
  readonly view: Pick<ClusterView, "ring" | "isUsable" | "mayBeInSync">;
  readonly scan: KeyLookup["scan"];
  monoMs(): number;
}

/** Hash slots whose keys to list on one node. In the first slot, the listing starts after key `after`. */
interface Batch {
  readonly member: MemberId;
  readonly slots: readonly Slot[];
  readonly after: string;
}

/** Runs bounded searches across the cluster. */
export class KeySearch {
  readonly #ports: KeySearchPorts;
  #running = 0;

  constructor(ports: KeySearchPorts) {
    this.#ports = ports;
  }

  /** Lists the cache keys that begin with `prefix`. The caller must check the user's permissions. */
  async find(prefix: string): Promise<SearchReport> {
    if (this.#running >= SEARCHES_MAX)
      return { keys: [], hasMore: false, problem: "Too many searches are running: try again in a moment" };
    this.#running++;
    try {
      return await this.#search(prefix);
    } finally {
      this.#running--;
    }
  }

  async #search(prefix: string): Promise<SearchReport> {
    const { scan, monoMs } = this.#ports;
    const untilMs = monoMs() + SEARCH_MS_MAX;
    const failed = new Set<MemberId>();
    const found = new Set<string>();
    const everySlot = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
    const batches = this.#plan(everySlot, failed);
    let slotsDone = 0;
    while (batches.length > 0 && found.size <= FOUND_KEYS_MAX && monoMs() < untilMs) {
      const { member, slots, after } = batches.pop()!;
      const limit = FOUND_KEYS_MAX + 1;
      const answer = failed.has(member) ? undefined : await scan(member, { slots, after, prefix, limit });
      if (answer?.kind === "scanned") {
        for (const key of answer.keys) if (!isReservedKey(key)) found.add(key);
        slotsDone += answer.slotsDone;
        const left = slots.slice(answer.slotsDone);
        if (left.length > 0) batches.push({ member, slots: left, after: answer.after });
      } else {
        failed.add(member);
        batches.push(...this.#plan(slots, failed));
      }
      await sleep(PAUSE_MS);
    }
    const keys = [...found].sort().slice(0, FOUND_KEYS_MAX);
    const hasMore = found.size > FOUND_KEYS_MAX;
    if (hasMore || slotsDone === SLOT_COUNT) return { keys, hasMore };
    const reason = batches.length > 0 ? "the time limit was reached" : "no node could list the rest";
    const percent = Math.floor((100 * slotsDone) / SLOT_COUNT);
    return { keys, hasMore, problem: `Only ${percent} % of the slots were searched: ${reason}` };
  }

  /** Groups the hash slots by the first healthy replica that can list them. Omits slots that have none. */
  #plan(slots: readonly Slot[], failed: ReadonlySet<MemberId>): Batch[] {
    const { view } = this.#ports;
    const { ring } = view;
    if (ring === undefined) return [];
    const isFit = (id: MemberId) => !failed.has(id) && view.isUsable(id) && view.mayBeInSync(id);
    const fit = new Set(ring.members.map(({ id }) => id).filter(isFit));
    const replicaOf = (slot: Slot) => ring.preferenceList(slot).find((id) => fit.has(id));
    return batchesOf(slots, replicaOf, SLOTS_MAX).flatMap(({ to, items }) =>
      to === undefined ? [] : [{ member: to, slots: items, after: "" }],
    );
  }
}
