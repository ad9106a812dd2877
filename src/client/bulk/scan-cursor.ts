// The cursor of a key scan over all hash slots: it decides which node to ask next, and for which slots. It
// does no I/O: the caller sends the requests and handles timeouts.
//
// A replica may briefly lack an acknowledged write, so the choice of replica matters. A hash slot is scanned
// on its first replica, which answers only if it is up to date and in contact with all other replicas. If
// that replica refuses, the slot is scanned on enough in-sync replicas to overlap every write quorum, and
// duplicate keys are dropped. A scan may miss writes made during a network partition that the first replica
// has not yet noticed.

import { batchesOf } from "../../base/batch-by-destination.ts";
import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { sourcesNeeded } from "../../core/cluster/cluster-view.ts";
import { SLOTS_MAX } from "../../wire/limits.ts";
import type { ClientCore } from "../client-core.ts";

/** The most keys remembered to drop duplicates between replicas. Beyond it, a scan may repeat a key. */
const SEEN_MAX = 1_000_000;

/** Slots to request from one node. */
export interface SlotBatch {
  readonly address: string;
  /** In ascending order; at most 1,024 slots. */
  readonly slots: readonly Slot[];
}

/** A request of a key scan. In the first slot, it lists only the keys that sort after `after`. */
export interface ScanRequest extends SlotBatch {
  readonly after: string;
  /** Whether this node is the only one asked about these slots. */
  readonly isAlone: boolean;
}

export type SlotRouting = Pick<ClientCore, "view" | "isConnected" | "connected">;

export function allSlots(): Slot[] {
  return Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
}

/** The state of one key scan: the requests still to send, and the keys already returned. */
export class ScanCursor {
  readonly #routing: SlotRouting;
  readonly #avoided = new Set<string>();
  #batches: (SlotBatch & { readonly isAlone: boolean })[];
  /** For each slot that must be scanned on several replicas, the replicas picked so far. */
  readonly #chosen = new Map<Slot, Set<string>>();
  /** Keys already returned. If a slot is rescanned on another replica, these keys are not returned again. */
  readonly #seen = new Set<string>();
  #after = "";

  constructor(routing: SlotRouting) {
    this.#routing = routing;
    const batches = planSlots(routing, allSlots(), this.#avoided);
    this.#batches = batches.map((batch) => ({ ...batch, isAlone: true }));
  }

  /** The next scan request; `undefined` when the scan is complete. */
  get question(): ScanRequest | undefined {
    const batch = this.#batches[0];
    return batch === undefined ? undefined : { ...batch, after: this.#after };
  }

  /**
   * Returns the keys of a reply that were not returned before. Call it before {@link ScanCursor.answered}.
   */
  unseen({ keys, slotsDone }: { readonly keys: readonly string[]; readonly slotsDone: number }): string[] {
    const unseen = keys.filter((key) => !this.#seen.has(key));
    // Forget the keys of finished slots. No other replica scans those slots, so the keys cannot repeat.
    if (this.#batches[0]?.isAlone === true && slotsDone > 0) this.#seen.clear();
    for (const key of unseen) if (this.#seen.size < SEEN_MAX) this.#seen.add(key);
    return unseen;
  }

  /** Advances the cursor past `slotsDone` slots, and to the key `after` within the next slot. */
  answered({ slotsDone, after }: { readonly slotsDone: number; readonly after: string }): void {
    const batch = this.#batches.shift();
    if (batch === undefined) return;
    this.#after = after;
    if (slotsDone < batch.slots.length)
      this.#batches.unshift({ ...batch, slots: batch.slots.slice(slotsDone) });
  }

  /** After a failed request, assigns its slots to other replicas. A partly scanned slot starts again. */
  failed(): void {
    const batch = this.#batches.shift();
    if (batch === undefined) return;
    this.#after = "";
    this.#avoided.add(batch.address);
    for (const slot of batch.slots) this.#chosen.get(slot)?.delete(batch.address);
    const rounds = Math.max(1, ...batch.slots.map((slot) => this.#needed(slot)));
    for (let round = 0; round < rounds; round++) {
      const open = batch.slots.filter((slot) => (this.#chosen.get(slot)?.size ?? 0) < this.#needed(slot));
      const batches = slotBatches(open, (slot) => this.#choose(slot));
      this.#batches.unshift(...batches.map((each) => ({ ...each, isAlone: false })));
    }
  }

  /** How many replicas of the slot must be scanned. At least 1, so that no slot is silently skipped. */
  #needed(slot: Slot): number {
    return Math.max(1, sourcesNeeded(this.#routing.view.preferenceList(slot).length));
  }

  /** Picks another replica to scan the slot on. If none is usable, picks an address whose request fails. */
  #choose(slot: Slot): string {
    const chosen = this.#chosen.get(slot) ?? new Set();
    this.#chosen.set(slot, chosen);
    const replicas = this.#routing.view.preferenceList(slot);
    const address = chooseAddress(this.#routing, replicas, this.#avoided, chosen);
    chosen.add(address);
    return address;
  }
}

/**
 * Assigns each slot to its first replica that is connected, not in `avoided` and not warming (still copying
 * its data), if there is one. The batches are ordered by their first slots.
 */
export function planSlots(
  routing: SlotRouting,
  slots: readonly Slot[],
  avoided: ReadonlySet<string>,
): readonly SlotBatch[] {
  // Cache the chosen node per list of replicas. Hash slots with the same replicas share one array object.
  const chosen = new Map<readonly string[], string>();
  return slotBatches(slots, (slot) => {
    const list = routing.view.preferenceList(slot);
    const address = chosen.get(list) ?? chooseAddress(routing, list, avoided, NO_ADDRESSES);
    chosen.set(list, address);
    return address;
  });
}

const NO_ADDRESSES: ReadonlySet<string> = new Set();

function slotBatches(slots: readonly Slot[], addressOf: (slot: Slot) => string): readonly SlotBatch[] {
  return batchesOf(slots, addressOf, SLOTS_MAX).map(({ to, items }) => ({ address: to, slots: items }));
}

function chooseAddress(
  routing: SlotRouting,
  list: ReturnType<SlotRouting["view"]["preferenceList"]>,
  avoided: ReadonlySet<string>,
  except: ReadonlySet<string>,
): string {
  const members = list
    .flatMap((id) => routing.view.member(id) ?? [])
    .filter(({ address }) => !except.has(address));
  const connected = members.filter(({ address }) => routing.isConnected(address));
  const fresh = connected.filter(({ address }) => !avoided.has(address));
  // Without a connection, another node passes the request on.
  const healthy = members.filter(({ id }) => routing.view.isHealthy(id));
  return (
    fresh.find(({ ringState }) => ringState !== "warming")?.address ??
    fresh[0]?.address ??
    connected[0]?.address ??
    healthy.find(({ address }) => !avoided.has(address))?.address ??
    healthy[0]?.address ??
    members[0]?.address ??
    routing.connected[0] ??
    ""
  );
}
