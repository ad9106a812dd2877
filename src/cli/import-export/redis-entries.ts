// Reads and writes the entries that only Redis clients see: those of databases 1 to 15, and those with long
// keys (`base/database-keys.ts`). `Cache` refuses their keys, so exports and imports use the client's driver.

import { mayUseAllKeys } from "../../base/acl-grants.ts";
import {
  clientKeyOf,
  DATABASE_COUNT,
  databaseOf,
  databasePrefix,
  headOfKey,
  isShortenedKey,
} from "../../base/database-keys.ts";
import { listablePrefixes } from "../../client/api/acl-checks.ts";
import { scanKeys } from "../../client/bulk/scatter-gather.ts";
import type { CallLimits, ClientDriver } from "../../client/driver.ts";
import { decodeValue, encodeValue } from "../../client/values/value-codec.ts";
import { bareValue } from "../../core/entry-metadata.ts";
import { IN_USE_VERSION } from "../../core/store/invalidation-rules.ts";
import { LONG_KEY_BYTES_MAX, longKeyIn, storedChangeOf, storedKeyOf } from "../../io/long-keys.ts";
import type { LineEntry } from "./jsonl-format.ts";

/** Timeout for each entry. It is long because a call may queue behind those of large values. */
const CALL_MS_MAX = 30_000;

/** Lists the stored keys of all databases, and reads and writes the entries under reserved keys. */
export class RedisEntries {
  readonly #driver: ClientDriver;
  readonly #prepared = new Map<number, Promise<unknown>>();

  constructor(driver: ClientDriver) {
    this.#driver = driver;
  }

  /** Whether the user may read databases 1 to 15, whose stored keys are under no ordinary prefix. */
  get mayListDatabases(): boolean {
    return mayUseAllKeys(this.#driver.grants, "read");
  }

  /** Yields the stored keys, reserved or not, whose client keys may begin with `prefix`. */
  async *storedKeys(prefix: string): AsyncGenerator<string> {
    const { grants, options } = this.#driver;
    const caller = { user: options.user, grants };
    for (let database = 0; database < (this.mayListDatabases ? DATABASE_COUNT : 1); database++) {
      for (const part of listablePrefixes(caller, headOfKey(databasePrefix(database) + prefix))) {
        const scan = { prefix: part, timeoutMs: options.timeoutMs, signal: undefined };
        // A node of an earlier release lists the keys of all databases.
        for await (const page of scanKeys(this.#driver, scan))
          yield* page.filter((key) => databaseOf(key) === database);
      }
    }
  }

  /** Reads the entry under a reserved key; `undefined` if there is none. */
  async read(stored: string): Promise<LineEntry | undefined> {
    const reply = await this.#driver.call({ kind: "get", key: stored, want: "entry" }, this.#limits());
    if (reply.kind !== "got" || !reply.found) return undefined;
    const qualified = isShortenedKey(stored) ? longKeyIn(stored, reply) : stored;
    if (qualified === undefined) return undefined;
    const { format, value } = bareValue(reply);
    return {
      key: clientKeyOf(qualified),
      database: databaseOf(stored),
      value: decodeValue(format, value),
      expiresAt: reply.expiresAt === 0 ? undefined : reply.expiresAt,
    };
  }

  /**
   * Stores an entry as a Redis client would. @param ttlMs 0 for no expiry
   * @throws {CacheError} ERR_UNSUPPORTED while a member is too old for databases
   * @throws {Error} for a key that the Redis server would refuse
   */
  async write({ key, database = 0, value }: LineEntry, ttlMs: number): Promise<void> {
    const qualified = databasePrefix(database) + key;
    if (databaseOf(qualified) !== database) throw new Error('"redisKey" is reserved for another database');
    if (Buffer.byteLength(key) > LONG_KEY_BYTES_MAX)
      throw new Error(`"redisKey" must have at most ${LONG_KEY_BYTES_MAX} bytes`);
    const { format, bytes } = encodeValue(value, Number.POSITIVE_INFINITY);
    const set = { type: "set", value: bytes, format, ttlMs, condition: "none", ifVersion: 0 } as const;
    const change = storedChangeOf(qualified, set)!; // every `set` has a stored form
    await this.#prepare(database);
    await this.#driver.call({ kind: "write", key: storedKeyOf(qualified), change }, this.#limits());
  }

  /** Marks the database as in use, once. For database 0, only checks that all members know long keys. */
  #prepare(database: number): Promise<unknown> {
    const rule =
      database === 0
        ? { prefixes: [databasePrefix(1)], version: 0 }
        : { prefixes: [databasePrefix(database)], version: IN_USE_VERSION };
    const prepared =
      this.#prepared.get(database) ??
      this.#driver.call({ kind: "invalidateUpTo", tags: [], ...rule }, this.#limits());
    this.#prepared.set(database, prepared);
    return prepared;
  }

  #limits(): CallLimits {
    return { deadlineMs: this.#driver.nowMs() + CALL_MS_MAX, signal: undefined };
  }
}
