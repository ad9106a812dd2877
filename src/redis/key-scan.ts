// Cluster-wide key iteration for SCAN, KEYS, RANDOMKEY, DBSIZE and FLUSHALL. The cursor is a single number
// that is valid on any node.
//
// A cursor encodes a slot and the hash of the last key returned. Slots and their keys are scanned in order,
// so everything up to that key is done. A key that exists throughout the scan is therefore returned,
// whichever node serves the next page and however membership changes. A key may be returned twice. Each node
// caches the keys of its recent cursors. On a cache miss, it searches the slot for a key with that hash.
//
// If several keys of a slot share a hash, the cursor refers to the first of them, so that no key is skipped.
// A page must not end at any of the others: the next page would restart at the first, and the scan would
// loop.

import { batchesOf } from "../base/batch-by-destination.ts";
import { type Hashes, slotOfKey } from "../base/hash.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../base/ids.ts";
import type { ScanReply } from "../core/messages/replies.ts";
import { sleep } from "../io/real-timers.ts";
import { SCAN_KEYS_MAX, SLOTS_MAX } from "../wire/limits.ts";
import { ask, failureOf } from "./command-call.ts";
import type { Answer, CoreKeyspace, Waiter } from "./keyspace.ts";
import { CommandError, errorOf } from "./protocol/errors.ts";

/** One page of a scan: its keys, and the cursor for the next page, which is 0 when the scan is complete. */
export interface Page {
  readonly keys: readonly string[];
  readonly cursor: number;
}

/** Progress of a scan: it has covered all hash slots below `slot`, and that slot's keys up to `after`. */
interface Position {
  readonly slot: number;
  readonly after: string;
}

interface ScanRange {
  readonly slots: readonly Slot[];
  /** How many of the slots to scan at once. @default 1 */
  readonly span?: number;
  readonly limit: number;
  readonly prefix: string;
}

/** A page starts with this many slots, and then takes as many as it expects to need. */
const SPAN_FIRST = 128;
const HASHES = 2 ** 32;
/** Size of the cursor cache. The oldest entries are dropped first. */
const POSITIONS_MAX = 4_096;
/** How often a failed scan request is retried on other replicas before the command fails. */
const ROUNDS_MAX = 10;
const ROUND_PAUSE_MS = 30;

/** Lists, counts and deletes keys across the cluster, slot by slot. */
export class KeyScan {
  readonly #keyspace: CoreKeyspace;
  readonly #hashes: Hashes;
  readonly #positions = new Map<number, string>();
  readonly #scope: () => readonly Slot[];

  /**
   * @param scope Returns the slots to list and count, in ascending order. In cluster mode these are only this
   * node's slots, because Redis Cluster clients query every node.
   */
  constructor(keyspace: CoreKeyspace, hashes: Hashes, scope: () => readonly Slot[] = () => EVERY_SLOT) {
    this.#keyspace = keyspace;
    this.#hashes = hashes;
    this.#scope = scope;
  }

  /**
   * Returns the next keys with this prefix: about `count`, and fewer only at the end of the scan.
   * @throws {CommandError} when no replica of some slot answers
   */
  async page(cursor: number, count: number, prefix: string): Promise<Page> {
    let position = await this.#positionOf(cursor);
    const slots = this.#scope();
    const keys: string[] = [];
    let span = SPAN_FIRST;
    // A cursor holds the hash of the page's last key. If an earlier key has the same hash, read on until the
    // cursor is unambiguous. The store's index holds only a limited number of keys per hash, so the loop
    // ends.
    while (position.slot < SLOT_COUNT && (keys.length < count || this.#isAmbiguous(position))) {
      const limit = Math.min(SCAN_KEYS_MAX, Math.max(10, count - keys.length));
      const before = keys.length;
      position = await this.#advance(position, { slots, span, limit, prefix }, keys);
      const expected = Math.ceil((span * (count - keys.length)) / Math.max(1, keys.length - before));
      span = Math.min(SLOT_COUNT, Math.max(SPAN_FIRST, keys.length === before ? 16 * span : expected));
    }
    return { keys, cursor: position.slot >= SLOT_COUNT ? 0 : this.#cursorOf(position) };
  }

  /** Counts the keys of a database, asking one replica per slot. */
  async count(database: number): Promise<number> {
    let total = 0;
    await this.#eachBatch(
      (member, slots, waiter) => this.#keyspace.count(member, { slots, database }, waiter),
      (answer) => {
        if (answer.kind === "counted") total += answer.count;
      },
      this.#scope(),
    );
    return total;
  }

  /** Deletes the keys that existed when the call began: those of database 0, or of every database. */
  async clear({ isEveryDatabase }: { readonly isEveryDatabase: boolean }): Promise<void> {
    const batches: Slot[][] = [];
    for (let first = 0; first < SLOT_COUNT; first += SLOTS_MAX)
      batches.push(EVERY_SLOT.slice(first, first + SLOTS_MAX));
    const answers = await Promise.all(
      batches.map((slots) => ask((waiter) => this.#keyspace.clear({ slots, isEveryDatabase }, waiter))),
    );
    const failure = failureOf(answers);
    if (failure !== undefined) throw new CommandError(errorOf(failure, true).text);
  }

  /** Returns a SCAN cursor that points to the start of a random hash slot. */
  randomCursor(): number {
    const slots = this.#scope();
    return this.#numberOf({ slot: slots[Math.floor(Math.random() * slots.length)] ?? 0, after: "" });
  }

  /** Up to `limit` keys of one slot. */
  async keysInSlot(slot: number, limit: number): Promise<readonly string[]> {
    const keys: string[] = [];
    let position: Position = { slot, after: "" };
    while (position.slot === slot && keys.length < limit) {
      const part = { slots: [slot as Slot], limit: Math.min(SCAN_KEYS_MAX, limit - keys.length), prefix: "" };
      position = await this.#advance(position, part, keys);
    }
    return keys.filter((key) => slotOfKey(key) === slot).slice(0, limit);
  }

  async countInSlot(slot: number): Promise<number> {
    const member = this.#replicaPicker(new Set())(slot as Slot);
    const answer = await ask((waiter) =>
      this.#keyspace.count(member, { slots: [slot as Slot], database: 0 }, waiter),
    );
    if (answer.kind === "failed") throw new CommandError(errorOf(answer, false).text);
    return answer.kind === "counted" ? answer.count : 0;
  }

  #numberOf({ slot, after }: Position): number {
    return slot * 2 * HASHES + (after === "" ? 0 : HASHES + this.#hashes.hash32(after));
  }

  /** Whether an earlier key has the same hash as this position's key, so that both get the same cursor. */
  #isAmbiguous(position: Position): boolean {
    const known = this.#positions.get(this.#numberOf(position));
    return known !== undefined && known < position.after;
  }

  #cursorOf(position: Position): number {
    const cursor = this.#numberOf(position);
    const { after } = position;
    if (after === "") return cursor;
    const known = this.#positions.get(cursor);
    // If two keys give the same cursor, remember the one that sorts first. Keys may repeat, but none is lost.
    if (known === undefined || after < known) {
      this.#positions.delete(cursor);
      this.#positions.set(cursor, after);
    }
    if (this.#positions.size > POSITIONS_MAX) this.#positions.delete(this.#positions.keys().next().value!);
    return cursor;
  }

  async #positionOf(cursor: number): Promise<Position> {
    const slot = Math.floor(cursor / (2 * HASHES));
    const rest = cursor - slot * 2 * HASHES;
    if (slot >= SLOT_COUNT || rest < HASHES) return { slot, after: "" };
    return { slot, after: this.#positions.get(cursor) ?? (await this.#findHash(slot, rest - HASHES)) };
  }

  /** Finds the slot's first key with this hash. If there is none, returns "", the start of the slot. */
  async #findHash(slot: number, hash: number): Promise<string> {
    let position: Position = { slot, after: "" };
    while (position.slot === slot) {
      const keys: string[] = [];
      const part = { slots: [slot as Slot], limit: SCAN_KEYS_MAX, prefix: "" };
      position = await this.#advance(position, part, keys);
      const found = keys.find((key) => this.#hashes.hash32(key) === hash);
      if (found !== undefined) return found;
    }
    return "";
  }

  /** Scans up to `span` slots from `position`, appends their keys, and returns the new position. */
  async #advance(
    position: Position,
    { slots, span = 1, limit, prefix }: ScanRange,
    keys: string[],
  ): Promise<Position> {
    const from = slots.findIndex((slot) => slot >= position.slot);
    if (from === -1) return { slot: SLOT_COUNT, after: "" };
    const part = slots.slice(from, from + span);
    const end = slots[from + span] ?? SLOT_COUNT;
    const pages: { slots: readonly Slot[]; reply: ScanReply }[] = [];
    await this.#eachBatch(
      (member, batch, waiter) => {
        const after = batch[0] === position.slot ? position.after : "";
        this.#keyspace.scan(member, { slots: batch, after, prefix, limit }, waiter);
      },
      (answer, batch) => {
        if (answer.kind === "scanned") pages.push({ slots: batch, reply: answer });
      },
      part,
    );
    // End the page at the first hash slot that was only partly listed. The next page continues from there.
    let next: Position = { slot: end, after: "" };
    for (const { slots: batch, reply } of pages) {
      const slot = batch[reply.slotsDone];
      if (slot !== undefined && slot < next.slot) next = { slot, after: reply.after };
    }
    const listed = pages
      .flatMap(({ reply }) => reply.keys.map((after): Position => ({ slot: slotOfKey(after), after })))
      .filter(({ slot, after }) => slot < next.slot || (slot === next.slot && after <= next.after))
      .sort((a, b) => a.slot - b.slot);
    for (const { after } of listed.slice(0, limit)) keys.push(after);
    return listed.length > limit ? listed[limit - 1]! : next;
  }

  /** Sends each batch of hash slots to one of its replicas. Retries a failed batch on other replicas. */
  async #eachBatch(
    start: (member: MemberId, slots: readonly Slot[], waiter: Waiter) => void,
    take: (answer: Answer, slots: readonly Slot[]) => void,
    slots: readonly Slot[],
  ): Promise<void> {
    const avoided = new Set<MemberId>();
    let left = slots;
    for (let round = 0; left.length > 0; round++) {
      const failed: Slot[] = [];
      let problem: Answer | undefined;
      const batches = batchesOf(left, this.#replicaPicker(avoided), SLOTS_MAX);
      await Promise.all(
        batches.map(async ({ to: member, items: batch }) => {
          const answer = await ask((waiter) => start(member, batch, waiter));
          if (answer.kind !== "failed") {
            take(answer, batch);
            return;
          }
          problem = answer;
          avoided.add(member);
          failed.push(...batch);
        }),
      );
      if (problem?.kind === "failed" && round >= ROUNDS_MAX)
        throw new CommandError(errorOf(problem, false).text);
      left = failed.sort((a, b) => a - b);
      if (left.length > 0) await sleep(ROUND_PAUSE_MS);
    }
  }

  /**
   * Returns a function that picks a slot's first usable replica: a later one may still lack an acknowledged
   * write. Replicas in `avoided` are the last resort.
   */
  #replicaPicker(avoided: Set<MemberId>): (slot: Slot) => MemberId {
    const { view } = this.#keyspace;
    const { ring } = view;
    const ids = (ring?.members ?? []).map(({ id }) => id);
    const usable = new Set(ids.filter((id) => view.isUsable(id) && view.mayBeInSync(id)));
    return (slot) => {
      const list = ring?.preferenceList(slot) ?? [];
      for (const member of list) if (usable.has(member) && !avoided.has(member)) return member;
      for (const member of list) avoided.delete(member);
      return list.find((member) => usable.has(member)) ?? view.self;
    };
  }
}

/** Not frozen, because slicing a frozen array is slow. */
const EVERY_SLOT: readonly Slot[] = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
