// Executes the `redis.call` commands of one Lua script run, with the same handlers as clients' commands. The
// handlers work on cache entries that the main thread fetched before the run.

import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { Call } from "../calls/command-call.ts";
import { type KeyHandler, newCounters } from "../calls/command-context.ts";
import { COLLECTION_COMMANDS } from "../collections/collection-command-registry.ts";
import { keyHandlerOf } from "../collections/collection-command-runner.ts";
import { BIT_COMMANDS } from "../commands/bit-commands.ts";
import { KEY_COMMANDS } from "../commands/keys.ts";
import { STRING_COMMANDS } from "../commands/strings.ts";
import { EditQueue } from "../keyspace/edit-queue.ts";
import type { Answer } from "../keyspace/keyspace.ts";
import { KeyView } from "../keyspace/transaction-view.ts";
import {
  COMMANDS,
  type CommandSpec,
  fitsArity,
  isWrite,
  keyIndexes,
  specOf,
} from "../protocol/command-table.ts";
import { limitReply, NOT_AN_INTEGER, replyToError, selectError } from "../protocol/errors.ts";
import { PATTERN_BYTES_MAX } from "../protocol/glob.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { ErrorReply, OK, PONG, partsOf, type Reply, type ReplyWriter, timeReply } from "../protocol/reply.ts";
import { Request } from "../protocol/request.ts";
import { keyOfClient, NOT_FOUND } from "../protocol/values.ts";
import { SCRIPT_KEYS_MAX } from "../scripts/limits.ts";
import type { LuaValue } from "../scripts/lua/lua.ts";
import { formatNumber } from "../scripts/lua/number-format.ts";
import {
  type Listing,
  listingKey,
  type Missing,
  PROGRESS,
  type Published,
  receiversKey,
  type ScriptRun,
} from "../scripts/worker-messages.ts";
import { checkAccess } from "../session/authorization.ts";
import { errorTable, replyOf, utf8Bytes, valueOfReply } from "./conversions.ts";

const HANDLERS: Readonly<Record<string, KeyHandler>> = {
  ...STRING_COMMANDS,
  ...BIT_COMMANDS,
  ...KEY_COMMANDS,
  ...Object.fromEntries(
    Object.entries(COLLECTION_COMMANDS).map(([name, each]) => [name, keyHandlerOf(each)]),
  ),
};
/** Commands that neither return nor copy any part of a value. */
const METADATA_COMMANDS: ReadonlySet<string> = new Set([
  ...["exists", "touch", "type", "ttl", "pttl", "expiretime", "pexpiretime"],
  ...["expire", "pexpire", "expireat", "pexpireat"],
]);
const WRONG_ARGUMENT = "ERR Lua redis lib command arguments must be strings or integers";
/** The error for a command that scripts may not call. */
const NOT_ALLOWED = "ERR This Redis command is not allowed from script";
const TOO_MANY_KEYS = limitReply(`ERR a script may use at most ${SCRIPT_KEYS_MAX} keys`);
/** Maximum length of a command name quoted in an error message. */
const QUOTED_BYTES_MAX = 128;

/** Executes the Redis commands of one script run, and collects their writes and published messages. */
export class RedisCallExecutor {
  /** The protocol that determines how replies convert to Lua values: see `redis.setresp`. */
  protocol: 2 | 3 = 2;
  /** The first error that fails the script even if it is caught (`ErrorFacts.aborts`). */
  abortedBy: string | undefined;
  readonly #run: ScriptRun;
  readonly #view: KeyView;
  readonly #missingKeys = new Set<string>();
  readonly #missingListings = new Map<string, Listing>();
  /** The deleted keys whose entries were not fetched. */
  readonly #dropped = new Set<string>();
  /** The keys of all commands that can see a value. Only a script with many entries records them. */
  readonly #valuesRead: Set<string> | undefined;
  readonly #progress: Int32Array;
  readonly #missingChannels = new Set<string>();
  readonly #published: Published[] = [];
  /** The selected database. As in Redis, a script's SELECT does not affect its connection. */
  #database: number;

  /** @param progress Receives the number of keys or members that the script handles. */
  constructor(run: ScriptRun, progress: Int32Array) {
    this.#progress = progress;
    this.#run = run;
    this.#database = run.database;
    const { nowMs, valueBytesMax, entries, seed } = run;
    this.#valuesRead = entries.size > TRANSACTION_KEYS_MAX ? new Set() : undefined;
    this.#view = new KeyView({
      ...{ nowMs, valueBytesMax, seed, isSynchronous: true },
      fetch: (key, waiter) => {
        const entry = entries.get(key);
        if (entry === undefined) this.#missingKeys.add(key);
        waiter.settle(entry ?? NOT_FOUND);
      },
    });
  }

  /** What the script used that was not prefetched. If there is any, the script must rerun. */
  get missing(): Missing | undefined {
    const missing = {
      keys: [...this.#missingKeys],
      parts: [...this.#view.drafts.partial]
        .filter(([, { collection }]) => collection.stored.misses > 0)
        .map(([key, { collection }]) => [key, collection.stored.takeLacking()] as const),
      deletes: [...this.#dropped].filter((key) => !this.#run.existing.has(key)),
      listings: [...this.#missingListings.values()],
      channels: [...this.#missingChannels],
    };
    return Object.values(missing).some(({ length }) => length > 0) ? missing : undefined;
  }

  result(value: LuaValue, writer: ReplyWriter) {
    const client = this.#run.protocol;
    writer.write(replyOf(value, { client, script: this.protocol }), client);
    const writes = [...this.#view.writeSet].map(
      ([key, one]) => [key, { ...one, value: one.value && copyBytes(one.value) }] as const,
    );
    return {
      reply: copyBytes(writer.take()),
      writeSet: new Map(writes),
      dropped: [...this.#dropped],
      blindDeletes: writes
        .filter(([key, { value }]) => value === undefined && this.#valuesRead?.has(key) === false)
        .map(([key]) => key),
      absentDeletes: [...this.#view.absentDeletes],
      published: this.#published,
    };
  }

  /** Executes a command for `redis.call` or `redis.pcall`. An error is returned as an `{err}` table. */
  command(args: readonly LuaValue[]): LuaValue {
    if (args.length === 0)
      return errorTable("ERR Please specify at least one argument for this redis lib call");
    const words = args.map((arg) => (typeof arg === "number" ? formatNumber(arg, 17) : arg));
    if (!words.every((word) => typeof word === "string")) return errorTable(WRONG_ARGUMENT);
    const request = Request.of(words.map((word) => Buffer.from(word as string, "latin1")));
    const spec = specOf(request);
    const problem = this.#validate(spec, request);
    if (problem !== undefined) return errorTable(problem);
    request.database = this.#database;
    const answer = this.#reply(spec!, request);
    const keys = this.#run.entries.size + Math.max(this.#missingKeys.size, this.#dropped.size);
    const reply = keys > SCRIPT_KEYS_MAX ? TOO_MANY_KEYS : answer;
    if (reply instanceof ErrorReply && reply.facts.aborts) this.abortedBy ??= reply.text;
    const size = Math.max(Atomics.load(this.#progress, PROGRESS.size), keys, partsOf(reply).length);
    Atomics.store(this.#progress, PROGRESS.size, size);
    return valueOfReply(reply, this.protocol);
  }

  #validate(spec: CommandSpec | undefined, request: Request): string | undefined {
    const { access, isReadOnly } = this.#run;
    if (spec === undefined) return `ERR Unknown Redis command called from script: '${nameOf(request)}'`;
    if (!fitsArity(spec, request.length)) return "ERR Wrong number of args calling Redis command from script";
    if (HANDLERS[spec.name] === undefined && !KEYLESS_COMMANDS.has(spec.name))
      return spec.flags.includes("noscript") ? NOT_ALLOWED : `${NOT_ALLOWED}: '${nameOf(request)}'`;
    if (isReadOnly && (isWrite(spec) || spec.group === "pubsub"))
      return "ERR Write commands are not allowed from read-only scripts.";
    const refusal = access === undefined ? undefined : checkAccess(spec, request, access);
    return refusal === undefined ? undefined : utf8Bytes(refusal.text);
  }

  #reply(spec: CommandSpec, request: Request): Reply {
    switch (spec.name) {
      case "echo":
        return request.at(1);
      case "ping":
        return request.length === 1 ? PONG : request.at(1);
      case "time":
        return timeReply(this.#run.timeUs);
      case "select":
        return this.#select(request.text(1));
      case "keys":
      case "scan":
        return this.#list(spec, request);
      case "publish":
      case "spublish":
        return this.#publish(request.at(1), request.at(2), spec.name === "spublish");
      default:
        return this.#onKeys(spec, request);
    }
  }

  /** KEYS or SCAN, without the keys that the script has deleted. */
  #list({ name }: CommandSpec, { all, database }: Request): Reply {
    const listing = { database, words: [name, ...all.slice(1).map((arg) => arg.toString("latin1"))] };
    const page = this.#run.pages.get(listingKey(listing));
    if (page === undefined) this.#missingListings.set(listingKey(listing), listing);
    if (page?.error !== undefined) return new ErrorReply(page.error.text, page.error.facts);
    const keys = (page?.keys ?? [])
      .map((key) => Buffer.from(key, "latin1"))
      .filter((key) => !this.#isDeleted(keyOfClient(key, database)));
    return name === "keys" ? keys : [page?.cursor ?? "0", keys];
  }

  #isDeleted(key: string): boolean {
    let isDeleted = this.#dropped.has(key);
    const settle = (answer: Answer): void => {
      isDeleted = answer.kind === "got" && !answer.found;
    };
    if (this.#run.entries.has(key)) this.#view.get(key, "exists", { settle });
    return isDeleted;
  }

  /** Deletes a key without needing its value. Returns whether it existed. */
  #delete(key: string): boolean {
    const wasDeleted = this.#isDeleted(key);
    const isFetched = this.#run.entries.has(key);
    if (isFetched) this.#view.write(key, { type: "delete" }, { settle: () => {} });
    else this.#dropped.add(key);
    return !wasDeleted && (isFetched || this.#run.existing.get(key) === true);
  }

  #select(text: string): Reply {
    const index = parseInt64(text);
    const error = index === undefined ? NOT_AN_INTEGER : selectError(Number(index), this.#run.isCluster);
    if (error !== undefined) return new ErrorReply(error);
    this.#database = Number(index);
    return OK;
  }

  #publish(channel: Uint8Array, payload: Uint8Array, isSharded: boolean): Reply {
    const { valueBytesMax } = this.#run;
    if (channel.length > PATTERN_BYTES_MAX || payload.length > valueBytesMax)
      return limitReply(
        `ERR a message may have ${valueBytesMax} bytes, and its channel ${PATTERN_BYTES_MAX}`,
      );
    const name = receiversKey(Buffer.from(channel).toString("latin1"), isSharded);
    const receivers = this.#run.receivers.get(name);
    if (receivers === undefined) this.#missingChannels.add(name);
    this.#published.push({ channel: copyBytes(channel), payload: copyBytes(payload), isSharded });
    return receivers ?? 0;
  }

  #onKeys(spec: CommandSpec, request: Request): Reply {
    const call = new Call(spec, request, this.#view, { callDone: () => {} });
    const { nowMs, valueBytesMax, isCluster } = this.#run;
    const services = {
      wallMs: () => nowMs,
      valueBytesMax,
      isCluster,
      counters: newCounters(),
      edits: new EditQueue(),
    };
    try {
      if (spec.name === "del" || spec.name === "unlink")
        return call.keys(1).filter((key) => this.#delete(key)).length;
      if (this.#valuesRead !== undefined && !METADATA_COMMANDS.has(spec.name))
        for (const index of keyIndexes(spec, request)) this.#valuesRead.add(request.key(index));
      const result = HANDLERS[spec.name]!(call, { services });
      if (result !== undefined) call.done(result);
    } catch (error) {
      call.done(replyToError(error));
    }
    // A script's keys are already in memory, so the command has completed synchronously and has its reply.
    return call.reply!;
  }
}

const KEYLESS_COMMANDS: ReadonlySet<string> = new Set([
  "echo",
  "keys",
  "scan",
  "ping",
  "time",
  "select",
  "publish",
  "spublish",
]);

/** Returns the command name, and any subcommand name, as the script spelled them. */
function nameOf(request: Request): string {
  const name = request.text(0);
  const hasSubcommand = request.length > 1 && (COMMANDS.get(name.toLowerCase())?.subcommands.size ?? 0) > 0;
  return (hasSubcommand ? `${name} ${request.text(1)}` : name).slice(0, QUOTED_BYTES_MAX);
}

/** Copies bytes into a buffer of their own. `postMessage` would otherwise clone the whole backing buffer. */
function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}
