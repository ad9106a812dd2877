// The public API of a hash: fields with values under one key.

import { isRecord } from "../../../base/is-record.ts";
import { TRACED_COLLECTION_CALLS } from "../../../base/traced-calls.ts";
import { fieldOf } from "../../../core/collections/collection-format.ts";
import { byRanks } from "../../../core/collections/selection.ts";
import { invalidArgument, type ReadOptions, type WriteOptions } from "../../calls/arguments.ts";
import { traceCalls } from "../../calls/diagnostics.ts";
import { decodeMember, encodeMember } from "../../values/collection-value.ts";
import type { CollectionKey } from "./collection-key.ts";

/**
 * A hash, from {@link Cache.hash}. A field can hold any value that the cache can store. Every change is
 * atomic and is applied once. Calls reject with ERR_WRONG_TYPE if the key holds something else.
 */
export class Hash<T extends object = Record<string, unknown>> {
  static {
    const calls = { methods: TRACED_COLLECTION_CALLS.hash, prefix: "hash." };
    traceCalls(Hash.prototype, calls, (hash) => hash.#key.ports.key);
  }

  readonly #key: CollectionKey;

  /** @internal */
  constructor(key: CollectionKey) {
    this.#key = key;
  }

  /** Returns a field's value; `undefined` if the field is absent. */
  async get<F extends keyof T & string>(field: F, options?: ReadOptions): Promise<T[F] | undefined> {
    const { found } = await this.#key.find(field, options);
    return found.size === 0 ? undefined : (this.#decode(found.payload(0)) as T[F]);
  }

  /** Returns all fields as an object, which is empty if the key is absent. */
  async getAll(options?: ReadOptions): Promise<Partial<T>> {
    const { found } = await this.#key.read(byRanks(0, -1), options);
    const fieldAt = (_: unknown, rank: number) => [
      decodeMember(found.member(rank)),
      this.#decode(found.payload(rank)),
    ];
    return Object.fromEntries(Array.from({ length: found.size }, fieldAt));
  }

  /** Stores one field, or all fields of an object. Returns how many of them are new. */
  set<F extends keyof T & string>(field: F, value: T[F], options?: WriteOptions): Promise<number>;
  set(fields: Partial<T>, options?: WriteOptions): Promise<number>;
  async set(first: unknown, second?: unknown, third?: unknown): Promise<number> {
    const isOne = typeof first === "string";
    if (!isOne && !isRecord(first))
      throw invalidArgument("fields", "a field's name, or an object of fields", first);
    const fields = isOne ? [[first, second]] : Object.entries(first);
    const { encode } = this.#key.ports;
    const records = this.#key.encodeAll(fields, ([field, value]) => [encodeMember(field), encode(value)]);
    return this.#key.edit("put", records, isOne ? third : second);
  }

  /** Removes fields, and returns how many existed. Removing the last field deletes the key. */
  delete(
    fields: (keyof T & string) | readonly (keyof T & string)[],
    options?: WriteOptions,
  ): Promise<number> {
    return this.#key.remove(fields, options);
  }

  /**
   * Adds to a field's number, which starts at 0, and returns the sum.
   * @throws {CacheError} ERR_NOT_A_NUMBER if the field holds something else
   */
  increment(field: keyof T & string, by = 1, options?: WriteOptions): Promise<number> {
    return this.#key.increment(field, by, options);
  }

  /** Returns the number of fields. */
  async size(options?: ReadOptions): Promise<number> {
    return this.#key.size(options);
  }

  #decode(payload: Uint8Array): unknown {
    const { format, value } = fieldOf(payload);
    return this.#key.ports.decode(format, value);
  }
}
