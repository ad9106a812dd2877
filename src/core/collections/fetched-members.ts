// What a transaction has fetched of one version of a large collection, and what it still lacks.
// `partial-collection.ts` adds the transaction's changes.

import { VALUE_FORMAT } from "../messages/values.ts";
import { Collection, textOf } from "./collection.ts";
import { type Header, LAYOUTS } from "./collection-format.ts";
import {
  byMembers,
  byRanks,
  packSelection,
  parseSelected,
  type Selected,
  type Selection,
} from "./selection.ts";

/** A fetch costs about as much as decoding this many members. */
const FETCH_MEMBERS = 64;
/** So many bytes cost as much to copy as one member does to decode. */
const MEMBER_BYTES = 128;
/** The whole collection is fetched once its parts have cost this many times as much as that would. */
const EFFORT_FACTOR = 4;
/**
 * It is also fetched after this many round trips, and one more for each `TRIP_MEMBERS`. On a busy key, a
 * transaction with more of them would outlast its reservation in every attempt.
 */
const TRIPS_MIN = 16;
const TRIP_MEMBERS = 2_048;

/** Plain data, so that it can be sent to the thread of scripts. It only grows. */
export interface Fetched {
  readonly header: Header;
  /** The time of the transaction. Hash fields that have expired by then are absent. */
  readonly wallMs: number;
  /** The payloads of the members that were looked up, by {@link textOf}; `undefined` for absent ones. */
  readonly payloads: Map<string, Uint8Array | undefined>;
  /** The encoded results of the other selections. */
  readonly results: Map<string, Uint8Array>;
}

/** The selections to fetch, or that the whole collection is needed. */
export type Lacking = readonly Selection[] | "whole";

export class FetchedMembers {
  readonly data: Fetched;
  /** How often a question had no answer. Such a question gets the answer of an empty collection. */
  misses = 0;
  readonly #decoded = new Map<string, Selected>();
  readonly #lackingMembers = new Map<string, Uint8Array>();
  readonly #lackingResults = new Map<string, Selection>();
  /** The work so far, as a number of members. */
  #effort = 0;
  #trips = 0;

  constructor(data: Fetched) {
    this.data = data;
  }

  /** The number of stored members. The header also counts expired fields. */
  get size(): number {
    const { layout, count } = this.data.header;
    return layout === LAYOUTS.plain ? count : this.select(byRanks(1, 0)).size;
  }

  /** The member's stored payload; `undefined` if it is absent. */
  payloadOf(member: Uint8Array): Uint8Array | undefined {
    const name = textOf(member);
    if (this.data.payloads.has(name)) return this.data.payloads.get(name);
    for (const other of this.data.results.keys()) {
      const { found } = this.#resultOf(other);
      const rank = found.rankOf(member);
      if (rank >= 0) return found.payload(rank);
    }
    this.misses++;
    this.#lackingMembers.set(name, member);
    return undefined;
  }

  /** The result of a selection on the stored collection. The caller must not change it. */
  select(selection: Selection): Selected {
    const name = this.#nameOf(selection);
    if (this.data.results.has(name)) return this.#resultOf(name);
    this.misses++;
    this.#lackingResults.set(name, selection);
    return { found: Collection.empty(this.data.header.kind), size: 0, position: 0 };
  }

  /** Counts work on this many members. */
  spend(members: number): void {
    this.#effort += members;
    if (this.#needsWhole()) this.misses++;
  }

  /** Counts a round trip that fetches for only one command. */
  countTrip(): void {
    this.#trips++;
  }

  /** Returns what the questions since the last call have lacked. All members are in one selection. */
  takeLacking(): Lacking {
    const members = [...this.#lackingMembers.values()];
    const selections = [...this.#lackingResults.values()];
    this.#lackingMembers.clear();
    this.#lackingResults.clear();
    this.#effort += FETCH_MEMBERS * (selections.length + Math.min(1, members.length));
    if (this.#needsWhole()) return "whole";
    return members.length === 0 ? selections : [byMembers(members), ...selections];
  }

  /** Keeps `result`, the encoded answer to one of the selections that {@link takeLacking} has returned. */
  add(selection: Selection, result: Uint8Array): void {
    if (selection.type !== "members") {
      this.data.results.set(this.#nameOf(selection), result);
      return;
    }
    const { found } = decode(result);
    for (const [member] of selection.operands) {
      const rank = found.rankOf(member);
      this.data.payloads.set(textOf(member), rank < 0 ? undefined : found.payload(rank));
    }
  }

  #needsWhole(): boolean {
    const { count, byteLength } = this.data.header;
    const members = count + byteLength / MEMBER_BYTES;
    return this.#effort > EFFORT_FACTOR * members || this.#trips > TRIPS_MIN + members / TRIP_MEMBERS;
  }

  #nameOf(selection: Selection): string {
    return textOf(packSelection(this.data.header.kind, selection, 0));
  }

  #resultOf(name: string): Selected {
    const selected = this.#decoded.get(name) ?? decode(this.data.results.get(name)!); // callers check
    this.#decoded.set(name, selected);
    return selected;
  }
}

/** Rounds a number of members up, so that a loop over them takes few fetches. */
export function readAhead(count: number): number {
  return 2 ** Math.max(4, Math.ceil(Math.log2(count)));
}

function decode(value: Uint8Array): Selected {
  return parseSelected({ format: VALUE_FORMAT.msgpack, value })!; // `add` is given only valid results
}
