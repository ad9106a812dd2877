// The public API of a sorted set: members that are ordered by their scores, under one key.

import { TRACED_COLLECTION_CALLS } from "../../../base/traced-calls.ts";
import { scorePayload } from "../../../core/collections/collection-format.ts";
import {
  boundOf,
  byRankOf,
  byRanks,
  type Selection,
  selectionOf,
} from "../../../core/collections/selection.ts";
import {
  checkOptions,
  invalidArgument,
  OPTION_NAMES,
  type ReadOptions,
  type WriteOptions,
} from "../../calls/arguments.ts";
import { traceCalls } from "../../calls/diagnostics.ts";
import { checkScore, decodeMember, encodeMember, type Member } from "../../values/collection-value.ts";
import type { CollectionKey } from "./collection-key.ts";

export interface ScoredMember<M extends Member = string> {
  readonly member: M;
  readonly score: number;
}

export interface RankOptions extends ReadOptions {
  /** Counts from the highest score instead of the lowest. @default false */
  readonly reverse?: boolean | undefined;
}

export interface ScoreRangeOptions extends RankOptions {
  /** The most members to return. @default all */
  readonly limit?: number | undefined;
}

export interface AddScoreOptions extends WriteOptions {
  /** Changes an existing member's score only if the new one is higher. @default false */
  readonly ifHigher?: boolean | undefined;
  /** Changes an existing member's score only if the new one is lower. @default false */
  readonly ifLower?: boolean | undefined;
}

export interface TrimOptions extends WriteOptions {
  /** Which scores stay. @default "highest" */
  readonly keep?: "highest" | "lowest" | undefined;
}

const ADD_NAMES = [...OPTION_NAMES.write, "ifHigher", "ifLower"];
const TRIM_NAMES = [...OPTION_NAMES.write, "keep"];
const RANK_NAMES = [...OPTION_NAMES.read, "reverse"];

/**
 * A sorted set, from {@link Cache.sortedSet}. Members with equal scores are ordered by their bytes. Every
 * change is atomic and is applied once. Calls reject with ERR_WRONG_TYPE if the key holds something else.
 */
export class SortedSet<M extends Member = string> {
  static {
    const calls = { methods: TRACED_COLLECTION_CALLS.sortedSet, prefix: "sortedSet." };
    traceCalls(SortedSet.prototype, calls, (set) => set.#key.ports.key);
  }

  readonly #key: CollectionKey;

  /** @internal */
  constructor(key: CollectionKey) {
    this.#key = key;
  }

  /** Adds members or changes their scores. Returns how many of them are new. */
  add(member: M, score: number, options?: AddScoreOptions): Promise<number>;
  add(members: readonly ScoredMember<M>[], options?: AddScoreOptions): Promise<number>;
  async add(first: unknown, second?: unknown, third?: unknown): Promise<number> {
    const isMany = Array.isArray(first);
    const members: readonly (Record<string, unknown> | undefined)[] = isMany
      ? first
      : [{ member: first, score: second }];
    const records = this.#key.encodeAll(members, (one) => [
      encodeMember(one?.member),
      scorePayload(checkScore(one?.score)),
    ]);
    const given = checkOptions<AddScoreOptions>(isMany ? second : third, ADD_NAMES);
    const { ifHigher, ifLower, timeout, signal, write } = given;
    if (ifHigher && ifLower) throw invalidArgument("ifLower", "false if ifHigher is set", ifLower);
    return this.#key.edit(ifHigher ? "putHigher" : ifLower ? "putLower" : "put", records, {
      timeout,
      signal,
      write,
    });
  }

  /** Removes all but the `count` members with the highest scores, and returns how many it has removed. */
  async trim(count: number, options?: TrimOptions): Promise<number> {
    const given = checkOptions<TrimOptions>(options, TRIM_NAMES);
    const { keep = "highest" } = given;
    if (!Number.isSafeInteger(count) || count < 0)
      throw invalidArgument("count", "an integer of at least 0", count);
    if (keep !== "highest" && keep !== "lowest") throw invalidArgument("keep", '"highest" or "lowest"', keep);
    return this.#key.removeRange(byRanks(count, -1, keep === "highest"), given);
  }

  /** Removes members, and returns how many existed. Removing the last member deletes the key. */
  delete(members: M | readonly M[] | ReadonlySet<M>, options?: WriteOptions): Promise<number> {
    return this.#key.remove(members, options);
  }

  /** Returns a member's score; `undefined` if the member is absent. */
  async score(member: M, options?: ReadOptions): Promise<number | undefined> {
    const { found } = await this.#key.find(member, options);
    return found.size === 0 ? undefined : found.score(0);
  }

  /** Adds to a member's score, which starts at 0, and returns the new score. */
  increment(member: M, by = 1, options?: WriteOptions): Promise<number> {
    return this.#key.increment(member, by, options);
  }

  /** Returns a member's position, from 0 for the lowest score; `undefined` if the member is absent. */
  async rank(member: M, options?: RankOptions): Promise<number | undefined> {
    const { reverse, ...read } = checkOptions<RankOptions>(options, RANK_NAMES);
    const { size, position: rank } = await this.#key.read(byRankOf(encodeMember(member)), read);
    if (rank < 0) return undefined;
    return reverse ? size - 1 - rank : rank;
  }

  /** Returns the members from rank `start` to rank `stop`, inclusive. Negative ranks count from the end. */
  async range(start = 0, stop = -1, options?: RankOptions): Promise<ScoredMember<M>[]> {
    const { reverse, ...read } = checkOptions<RankOptions>(options, RANK_NAMES);
    if (!Number.isInteger(start)) throw invalidArgument("start", "an integer", start);
    if (!Number.isInteger(stop)) throw invalidArgument("stop", "an integer", stop);
    return this.#range(byRanks(start, stop, Boolean(reverse)), read);
  }

  /** Returns the members with a score from `min` to `max`, inclusive. */
  async rangeByScore(min: number, max: number, options?: ScoreRangeOptions): Promise<ScoredMember<M>[]> {
    const { reverse, limit, ...read } = checkOptions<ScoreRangeOptions>(options, [...RANK_NAMES, "limit"]);
    if (limit !== undefined && !(Number.isInteger(limit) && limit >= 0))
      throw invalidArgument("limit", "an integer of at least 0", limit);
    const operands = [boundOf(checkScore(min), "before"), boundOf(checkScore(max), "after")];
    return this.#range(
      selectionOf("score", { operands, count: limit ?? -1, isReverse: Boolean(reverse) }),
      read,
    );
  }

  /** Returns the number of members. */
  async size(options?: ReadOptions): Promise<number> {
    return this.#key.size(options);
  }

  async #range(selection: Selection, options: ReadOptions): Promise<ScoredMember<M>[]> {
    const { found } = await this.#key.read(selection, options);
    const members = Array.from({ length: found.size }, (_, rank) => ({
      member: decodeMember(found.member(rank)) as M,
      score: found.score(rank),
    }));
    return selection.isReverse ? members.reverse() : members;
  }
}
