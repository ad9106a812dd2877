// Fetches what a script needs from the cluster: entries, pages of KEYS and SCAN, and the existence of keys
// that it only deletes. A run reports what it lacked (`scripts/worker-messages.ts`), and is then repeated.

import { WHOLE_IF_SMALL } from "../../core/collections/selection.ts";
import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import type { Context } from "../calls/command-context.ts";
import { runOne } from "../calls/run-handler.ts";
import { readEach, retryOnTimeout } from "../keyspace/fan-out.ts";
import type { Got } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { specOf } from "../protocol/command-table.ts";
import { errorOf, limitReply, localFailure } from "../protocol/errors.ts";
import { ErrorReply } from "../protocol/reply.ts";
import { Request } from "../protocol/request.ts";
import { type KeyPage, type Listing, listingKey, type Missing } from "../scripts/worker-messages.ts";
import { COUNT_MAX, LISTING_COMMANDS } from "./scan-commands.ts";

/** Limit on the total size of the values that one script reads, and likewise of the keys that it lists. */
const ENTRIES_BYTES_MAX = 32 * 1024 * 1024;
/** The memory that a listed key takes beside its bytes. */
const LISTED_KEY_BYTES = 64;
/** A script that goes on scanning gets this many times as many pages before each further run. */
const PAGES_GROWTH = 16;
/** A script that still lacks values after this many runs gets those of all its KEYS, however many. */
const LAZY_RUNS_MAX = 4;
/** A script that still lacks members of a collection after this many runs gets all of them. */
const PARTIAL_RUNS_MAX = 32;

const TOO_LARGE = localFailure(
  "ERR_INVALID_ARGUMENT",
  `the values that a script reads may total at most ${ENTRIES_BYTES_MAX} bytes`,
);

/** Never sent, because a torn transaction runs again. */
const TORN = new ErrorReply("BUSY A collection changed while the script read it");

const LISTS_KEYS = localFailure("ERR_UNSUPPORTED", "A listing would miss the earlier writes of its batch");

/** The inputs of one EVAL. Its methods return an error if a read fails or the inputs are too large. */
export class ScriptInputs {
  readonly entries = new Map<string, Got>();
  readonly existing = new Map<string, boolean>();
  readonly pages = new Map<string, KeyPage>();
  readonly #declared: readonly string[];
  readonly #context: Context;
  #valueBytes = 0;
  #listedBytes = 0;
  #pagesAhead = 1;
  #runs = 0;
  #wantsWhole = false;

  constructor(declared: readonly string[], context: Context) {
    this.#declared = declared;
    this.#context = context;
  }

  get valueBytes(): number {
    return this.#valueBytes;
  }

  /** Starts an attempt. What an earlier one knew of a large group is kept: it may have deleted the keys. */
  begin(view: KeyView): Promise<ErrorReply | undefined> {
    this.entries.clear();
    this.#valueBytes = 0;
    this.#runs = 0;
    this.#wantsWhole ||= this.existing.size > 0;
    if (this.existing.size === 0) {
      this.pages.clear();
      this.#listedBytes = 0;
      this.#pagesAhead = 1;
    }
    // A script with very many KEYS usually deletes them, and needs none of their values.
    return this.#read(view, this.#declared.length > TRANSACTION_KEYS_MAX ? [] : this.#declared);
  }

  /**
   * Returns what is missing to have all collections whole, which `atomic/index-rebase.ts` needs; `undefined`
   * if they are. Otherwise only a repeated group delete gets them whole.
   */
  missingForRebase(): Missing | undefined {
    const parts = [...this.entries].flatMap(([key, { part }]) => (part ? [[key, "whole"] as const] : []));
    this.#wantsWhole = true;
    return parts.length === 0 ? undefined : { parts, keys: [], deletes: [], listings: [], channels: [] };
  }

  async fetch(view: KeyView, { keys, parts, deletes, listings }: Missing): Promise<ErrorReply | undefined> {
    const fetchPart = ([key, lacking]: Missing["parts"][number]): Promise<unknown> => {
      this.entries.delete(key);
      return view.fetchLacking(key, this.#runs < PARTIAL_RUNS_MAX ? lacking : "whole");
    };
    await Promise.all(parts.map(fetchPart));
    if (view.failure !== undefined) return errorOf(view.failure, false);
    if (view.isTorn) return TORN;
    if (listings.length > 0 && this.#context.series !== undefined)
      return errorOf(view.fail(LISTS_KEYS), false);
    for (const listing of listings) {
      await this.#list(listing);
      if (this.#listedBytes > ENTRIES_BYTES_MAX)
        return limitReply(`ERR the keys that a script lists may total at most ${ENTRIES_BYTES_MAX} bytes`);
    }
    if (listings.length > 0) this.#pagesAhead *= PAGES_GROWTH;
    const isGroup = this.existing.size + deletes.length > TRANSACTION_KEYS_MAX;
    const isUnread = (key: string): boolean => isGroup && view.asRead(key) === undefined;
    const problem = await this.#lookUp(view, deletes.filter(isUnread));
    const others =
      ++this.#runs >= LAZY_RUNS_MAX && keys.length > 0 ? [...deletes, ...this.#declared] : deletes;
    return (
      problem ??
      this.#read(view, [
        ...keys,
        ...parts.map(([key]) => key),
        ...others.filter((key) => !this.existing.has(key)),
      ])
    );
  }

  async #read(view: KeyView, keys: readonly string[]): Promise<ErrorReply | undefined> {
    const unread = [...new Set(keys)].filter((key) => !this.entries.has(key));
    const failure = await readEach(
      unread,
      (key, waiter) => view.get(key, this.#wantsWhole ? "entry" : WHOLE_IF_SMALL, waiter),
      (reply, key) => {
        this.#valueBytes += reply.value.length;
        if (this.#valueBytes > ENTRIES_BYTES_MAX) return TOO_LARGE;
        // Copy the value: `postMessage` would clone its whole backing buffer.
        this.entries.set(key, { ...reply, value: new Uint8Array(reply.value) });
        return undefined;
      },
    );
    return failure && errorOf(failure, false);
  }

  async #lookUp(view: KeyView, keys: readonly string[]): Promise<ErrorReply | undefined> {
    const { keyspace } = this.#context.services;
    const failure = await readEach(
      keys,
      retryOnTimeout((key, waiter) => keyspace.get(key, "exists", waiter)),
      ({ found }, key) => void this.existing.set(key, found && !view.dropped.has(key)),
    );
    return failure && errorOf(failure, false);
  }

  async #list({ database, words: [name = "", first = "", ...options] }: Listing): Promise<void> {
    let argument = first;
    for (let count = 0; count < this.#pagesAhead && this.#listedBytes <= ENTRIES_BYTES_MAX; count++) {
      const listing = { database, words: [name, argument, ...options] };
      const page = await this.#page(listing);
      this.pages.set(listingKey(listing), page);
      for (const key of page.keys) this.#listedBytes += LISTED_KEY_BYTES + key.length;
      if (page.cursor === "0") return;
      argument = page.cursor;
    }
  }

  async #page({ database, words }: Listing): Promise<KeyPage> {
    const isScan = words[0] === "scan";
    // COUNT is only a hint, and every page costs round trips.
    const args = isScan && words.length % 2 === 0 ? [...words, "count", String(COUNT_MAX)] : words;
    const request = Request.of(args.map((word) => Buffer.from(word, "latin1")));
    request.database = database;
    const spec = specOf(request)!; // the script's thread has checked it
    const context = this.#context;
    const reply = await runOne(
      { spec, request },
      LISTING_COMMANDS[spec.name]!,
      context.services.keyspace,
      context,
    );
    if (reply instanceof ErrorReply) return { cursor: "0", keys: [], error: reply };
    const [cursor, keys] = (isScan ? reply : ["0", reply]) as [string, (Buffer | string)[]];
    return { cursor, keys: keys.map((key) => Buffer.from(key).toString("latin1")) };
  }
}
