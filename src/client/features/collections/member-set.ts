// The public API of a set: distinct members under one key.

import { TRACED_COLLECTION_CALLS } from "../../../base/traced-calls.ts";
import { byRanks } from "../../../core/collections/selection.ts";
import type { ReadOptions, WriteOptions } from "../../calls/arguments.ts";
import { traceCalls } from "../../calls/diagnostics.ts";
import { decodeMember, type Member } from "../../values/collection-value.ts";
import type { CollectionKey } from "./collection-key.ts";

/**
 * A set, from {@link Cache.setOf}. Every change is atomic and is applied once. Calls reject with
 * ERR_WRONG_TYPE if the key holds something else.
 */
export class MemberSet<M extends Member = string> {
  static {
    const calls = { methods: TRACED_COLLECTION_CALLS.setOf, prefix: "setOf." };
    traceCalls(MemberSet.prototype, calls, (set) => set.#key.ports.key);
  }

  readonly #key: CollectionKey;

  /** @internal */
  constructor(key: CollectionKey) {
    this.#key = key;
  }

  /** Adds members, and returns how many of them are new. */
  async add(members: M | readonly M[] | ReadonlySet<M>, options?: WriteOptions): Promise<number> {
    return this.#key.edit("put", this.#key.bareRecords(members), options);
  }

  /** Removes members, and returns how many existed. Removing the last member deletes the key. */
  delete(members: M | readonly M[] | ReadonlySet<M>, options?: WriteOptions): Promise<number> {
    return this.#key.remove(members, options);
  }

  /** Returns whether the set contains the member. */
  async has(member: M, options?: ReadOptions): Promise<boolean> {
    return (await this.#key.find(member, options)).found.size > 0;
  }

  /** Returns all members, in the order in which they were added. */
  async members(options?: ReadOptions): Promise<M[]> {
    const { found } = await this.#key.read(byRanks(0, -1), options);
    return Array.from({ length: found.size }, (_, rank) => decodeMember(found.member(rank)) as M);
  }

  /** Returns the number of members. */
  async size(options?: ReadOptions): Promise<number> {
    return this.#key.size(options);
  }
}
