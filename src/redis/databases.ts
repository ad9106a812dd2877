// Commands on a whole numbered database: listing, counting and flushing. Commands on single keys need nothing
// from here, because `Request.key` qualifies each key with its database.

import { databaseOf, databasePrefix, headOfKey, isShortenedKey } from "../base/database-keys.ts";
import { longKeyIn } from "../io/long-keys.ts";
import { ask, askAll, failureOf } from "./command-call.ts";
import type { KeyScan, Page } from "./key-scan.ts";
import type { Answer, CoreKeyspace } from "./keyspace.ts";
import { CommandError, errorOf } from "./protocol/errors.ts";
import { REPLY_BYTES_MAX } from "./protocol/reply.ts";
import { NO_BYTES } from "./protocol/values.ts";

/** The keys that a listing asks for. */
export interface KeyRange {
  readonly database: number;
  /** The prefix of the client's keys. A page may also contain keys without it. */
  readonly prefix: string;
}

/** Lists, counts and flushes one database. Every method throws a `CommandError` if the cluster cannot. */
export class Databases {
  readonly #keyspace: CoreKeyspace;
  readonly #scan: KeyScan;

  constructor(keyspace: CoreKeyspace, scan: KeyScan) {
    this.#keyspace = keyspace;
    this.#scan = scan;
  }

  /** Throws while a member of the cluster is too old for the database. */
  check(database: number): void {
    const failure = database === 0 ? undefined : this.#keyspace.lackOfDatabases();
    if (failure !== undefined) throw new CommandError(errorOf(failure, false).text);
  }

  /** Returns the next qualified keys: about `count`. */
  async page(cursor: number, count: number, { database, prefix }: KeyRange): Promise<Page> {
    this.check(database);
    const page = await this.#scan.page(cursor, count, headOfKey(databasePrefix(database) + prefix));
    return { cursor: page.cursor, keys: await this.#qualified(database, page.keys) };
  }

  /** A random qualified key, not uniformly distributed; `undefined` if there is none. */
  async randomKey(database: number): Promise<string | undefined> {
    for (const start of [this.#scan.randomCursor(), 0]) {
      let cursor = start;
      do {
        const page = await this.page(cursor, 10, { database, prefix: "" });
        const key = page.keys[Math.floor(Math.random() * page.keys.length)];
        if (key !== undefined) return key;
        cursor = page.cursor;
      } while (cursor !== 0);
    }
    return undefined;
  }

  /** Up to `limit` keys that database 0 stores in the slot. */
  async keysInSlot(slot: number, limit: number): Promise<readonly string[]> {
    return this.#qualified(0, await this.#scan.keysInSlot(slot, limit));
  }

  count(database: number): Promise<number> {
    this.check(database);
    return this.#scan.count(database);
  }

  /** Deletes the database's keys that existed when the call began. */
  async flush(database: number): Promise<void> {
    // The core keeps the other databases out of a clear (`core/invalidation/bulk-removals.ts`).
    if (database === 0) return this.#scan.clear({ isEveryDatabase: false });
    this.check(database);
    const upTo = (version: number): Promise<Answer> =>
      ask((waiter) => this.#keyspace.invalidate(databasePrefix(database), version, waiter));
    const newest = await upTo(0);
    const answer = newest.kind === "written" ? await upTo(Number(newest.outcome)) : newest;
    if (answer.kind === "failed") throw new CommandError(errorOf(answer, true).text);
  }

  /** Converts stored keys to qualified keys. Omits a long key whose entry has been removed meanwhile. */
  async #qualified(database: number, stored: readonly string[]): Promise<readonly string[]> {
    // A node of an earlier release lists the keys of all databases.
    const keys = stored.filter((key) => databaseOf(key) === database);
    const shortened = keys.filter(isShortenedKey);
    if (shortened.length === 0) return keys;
    return [...keys.filter((key) => !isShortenedKey(key)), ...(await this.#longKeys(shortened))];
  }

  async #longKeys(shortened: readonly string[]): Promise<readonly string[]> {
    const keys: string[] = [];
    let length = 0;
    const take = (stored: string, answer: Answer): void => {
      const key = answer.kind === "got" && length <= REPLY_BYTES_MAX ? longKeyIn(stored, answer) : undefined;
      if (key === undefined) return;
      keys.push(key);
      length += key.length;
    };
    const answers = await askAll(
      shortened,
      (stored, waiter) =>
        this.#keyspace.getStored(stored, {
          settle: (answer) => {
            take(stored, answer);
            waiter.settle(answer);
          },
        }),
      (answer) => (answer.kind === "got" ? { ...answer, value: NO_BYTES } : answer),
    );
    const failure = failureOf(answers);
    if (failure !== undefined) throw new CommandError(errorOf(failure, false).text);
    if (length <= REPLY_BYTES_MAX) return keys;
    throw new CommandError(`ERR the keys are over ${REPLY_BYTES_MAX} bytes: use SCAN with a smaller COUNT`);
  }
}
