// Key scans over whole hash slots, which one replica answers from its own copy. A scan covers only one of the
// Redis numbered databases. The scan's key prefix determines which (`base/keys/redis-key-encoding.ts`).
//
// The request's cursor selects the order within a slot (`hash-cursor.ts`). Key order, which divides
// the keys of one hash, has to list and sort the whole slot for each reply.

import type { Slot } from "../../base/ids.ts";
import { isWithin, storedStartOf } from "../../base/keys/nested-names.ts";
import { databaseOf } from "../../base/keys/redis-key-encoding.ts";
import type { ScanReply } from "../messages/replies.ts";
import type { ScanRequest } from "../messages/requests.ts";
import { isExpired, isRecordKey } from "../store/entry.ts";
import type { EntryHead, Store } from "../store/store.ts";
import { hashCursor, hashOfCursor, isHashCursor } from "./hash-cursor.ts";

/** Maximum bytes of keys in one scan reply. */
const SCAN_BYTES_MAX = 256 * 1024;
/** The most entries that one scan reply examines (about 5 ms of work). The client continues from there. */
export const SCAN_HEADS_MAX = 20_000;

type ScanRange = Pick<ScanRequest, "slots" | "after" | "prefix" | "limit">;

/**
 * Lists the keys of the requested hash slots, in slot order, up to the request's limit. `mayAnswer` says
 * whether this node's copy of a slot is up to date. Returns `undefined` if the first slot's copy is not.
 */
export function scanSlots(
  request: ScanRange,
  { store, wallMs }: { readonly store: Store; readonly wallMs: number },
  mayAnswer: (slot: Slot) => boolean,
): Omit<ScanReply, "kind" | "id"> | undefined {
  const page = new KeyPage(request, store, wallMs);
  const isByHash = isHashCursor(request.after);
  const database = databaseOf(request.prefix);
  let slotsDone = 0;
  for (; slotsDone < request.slots.length; slotsDone++) {
    const slot = request.slots[slotsDone]!;
    if (!mayAnswer(slot) || page.visited >= SCAN_HEADS_MAX) break;
    if (store.countIn(database, slot) === 0) continue;
    const cursor = slotsDone === 0 ? request.after : "";
    if (!(isByHash ? page.addByHash(slot, hashOfCursor(cursor)) : page.addByKey(slot, cursor))) break;
  }
  const { keys, after } = page;
  if (slotsDone === 0 && after === "" && request.slots.length > 0) return undefined;
  return { keys, slotsDone, after };
}

/** Collects the keys of one reply. Its methods return whether the rest of the slot had room. */
class KeyPage {
  readonly keys: string[] = [];
  /** The cursor, if the page ends within a slot. */
  after = "";
  visited = 0;
  #bytes = 0;
  readonly #range: ScanRange;
  readonly #store: Store;
  readonly #wallMs: number;

  constructor(range: ScanRange, store: Store, wallMs: number) {
    this.#range = range;
    this.#store = store;
    this.#wallMs = wallMs;
  }

  addByHash(slot: Slot, from: number): boolean {
    const [store, keys, before] = [this.#store, this.keys, this.keys.length];
    // A slot that the page can examine whole is counted at once, so that the store can skip other keys.
    const { count } = store.digest(slot);
    const isCounted = this.visited + count <= SCAN_HEADS_MAX;
    if (isCounted) this.visited += count;
    const start = isCounted ? storedStartOf(this.#range.prefix) : "";
    for (const head of store.heads(slot, { hash: from, key: "" }, start)) {
      const mayExamine = isCounted || ++this.visited <= SCAN_HEADS_MAX;
      if (mayExamine && (!this.#isWanted(head) || this.#maybeAdd(head.key))) continue;
      // A cursor cannot point between keys of one hash, so they all go to the next page.
      const hash = store.hashOf(head.key) >>> 0;
      while (keys.length > before && store.hashOf(keys.at(-1)!) >>> 0 === hash) keys.pop();
      if (hash > from) this.after = hashCursor(hash);
      if (hash > from || slot !== this.#range.slots[0]) return false;
      // They are too many for one page, and only key order can divide them.
      this.#bytes = 0;
      return this.addByKey(slot, "");
    }
    return true;
  }

  addByKey(slot: Slot, cursor: string): boolean {
    const found: string[] = [];
    for (const head of this.#store.heads(slot)) {
      this.visited++;
      if (head.key > cursor && this.#isWanted(head)) found.push(head.key);
    }
    const taken = found.sort().findIndex((key) => !this.#maybeAdd(key));
    if (taken !== -1) this.after = found[taken - 1] ?? cursor;
    return taken === -1;
  }

  #isWanted(head: EntryHead): boolean {
    const { prefix } = this.#range;
    if (head.size === undefined || isExpired(head, this.#wallMs) || isRecordKey(head.key)) return false;
    return isWithin(head.key, prefix) && databaseOf(head.key) === databaseOf(prefix);
  }

  #maybeAdd(key: string): boolean {
    if (this.keys.length >= this.#range.limit || this.#bytes >= SCAN_BYTES_MAX) return false;
    this.#bytes += key.length;
    this.keys.push(key);
    return true;
  }
}
