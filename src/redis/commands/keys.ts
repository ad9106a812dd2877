// Generic key commands, for any type of value: DEL, EXISTS, the EXPIRE and TTL families, TYPE, OBJECT, COPY,
// MOVE and RENAME.

import { DATABASE_COUNT, databaseOf } from "../../base/keys/redis-key-encoding.ts";
import { collectionKindOf } from "../../core/collections/collection-format.ts";
import { OUTLINE } from "../../core/collections/selection.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import { METADATA_BYTES_MIN } from "../../core/shared/entry-metadata.ts";
import { HEAD } from "../../core/store/value-head.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";
import { readSnapshot } from "../atomic/snapshot-read.ts";
import { type Call, callAll } from "../calls/command-call.ts";
import type { KeyHandler } from "../calls/command-context.ts";
import { evictedLast } from "../keyspace/evicted-last.ts";
import { asMaybeApplied } from "../keyspace/fan-out.ts";
import type { Answer, Got, Waiter } from "../keyspace/keyspace.ts";
import { CommandError, errorOf, NO_SUCH_DATABASE, SYNTAX_ERROR } from "../protocol/errors.ts";
import { type ExpiryUnit, instantOf } from "../protocol/expiry.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { ErrorReply, OK, type Reply, Simple } from "../protocol/reply.ts";
import { keyOfClient, typeName } from "../protocol/values.ts";
import { editAnyType, type StoredEntry } from "./read-modify-write.ts";

/** DEL. A key that is repeated in the request is deleted and counted once. */
const del: KeyHandler = (call) => {
  const keys = [...new Set(call.keys(1))];
  const start = (key: string, waiter: Waiter) => call.keyspace.write(key, { type: "delete" }, waiter);
  const isDeleted = (answer: Answer) => answer.kind === "written" && answer.outcome === true;
  return callAll(call, keys, start, (answers) => answers.filter(isDeleted).length);
};

/** EXISTS. A key that is repeated in the request is counted each time. */
const exists: KeyHandler = (call, context) =>
  readSnapshot(call, context, {
    keys: call.keys(1),
    reader: (keyspace) => (key, waiter) => keyspace.get(key, "exists", waiter),
    reply: (answers) => answers.filter((answer) => answer.kind === "got" && answer.found).length,
  });

type ExpireFlags = Readonly<Record<"nx" | "xx" | "gt" | "lt", boolean>>;

function expireFlags(call: Call): ExpireFlags {
  const flags = { nx: false, xx: false, gt: false, lt: false };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    if (!Object.hasOwn(flags, word)) throw new CommandError(`ERR Unsupported option ${call.word(index)}`);
    flags[word as keyof typeof flags] = true;
  }
  if (flags.nx && (flags.xx || flags.gt || flags.lt))
    throw new CommandError("ERR NX and XX, GT or LT options at the same time are not compatible");
  if (flags.gt && flags.lt)
    throw new CommandError("ERR GT and LT options at the same time are not compatible");
  return flags;
}

/** For GT and LT, a key without expiry is treated as expiring infinitely late. */
function allowsExpiry({ nx, xx, gt, lt }: ExpireFlags, stored: StoredEntry, expiresAt: number): boolean {
  const current = stored.expiresAt === 0 ? Number.POSITIVE_INFINITY : stored.expiresAt;
  if (nx) return stored.expiresAt === 0;
  if (xx && stored.expiresAt === 0) return false;
  return !(gt && expiresAt <= current) && !(lt && expiresAt >= current);
}

/**
 * Longest TTL that EXPIRE sends as a `touch` write. A longer TTL could overflow, so EXPIRE then rewrites the
 * entry with an absolute expiry time.
 */
const TOUCH_MS_MAX = 2 ** 48;

function expire(unit: ExpiryUnit, name: string): KeyHandler {
  return (call, context) => {
    const key = call.key(1);
    const nowMs = context.services.wallMs();
    const expiresAt = instantOf(call.word(2), unit, nowMs, name);
    const flags = expireFlags(call);
    const isPast = expiresAt <= nowMs;
    const yes = (outcome: boolean | number): Reply => (outcome === false ? 0 : 1);
    const isPlain = call.count === 3;
    if (isPlain && isPast) return call.write(key, { type: "delete" }, yes);
    const ttlMs = expiresAt - Math.floor(nowMs);
    if (isPlain && (unit === "ex" || unit === "px") && ttlMs <= TOUCH_MS_MAX)
      return call.write(key, { type: "touch", ttlMs }, yes);
    return editAnyType(call, context, key, (stored) => {
      if (stored === undefined || !allowsExpiry(flags, stored, expiresAt)) return { reply: 0 };
      return {
        reply: 1,
        write: { value: isPast ? undefined : stored.value, format: stored.format, expiresAt },
      };
    });
  };
}

const persist: KeyHandler = (call, context) =>
  editAnyType(call, context, call.key(1), (stored) =>
    stored === undefined || stored.expiresAt === 0
      ? { reply: 0 }
      : { reply: 1, write: { ...stored, expiresAt: 0 } },
  );

/** Builds the TTL and EXPIRETIME handlers. They reply -1 for a key without expiry, -2 for a missing key. */
function ttl(unitMs: 1 | 1000, isRelative: boolean): KeyHandler {
  return (call, { services }) =>
    call.get(call.key(1), OUTLINE, (reply) => {
      if (!reply.found) return -2;
      if (reply.expiresAt === 0) return -1;
      const ms = isRelative ? Math.max(0, reply.expiresAt - services.wallMs()) : reply.expiresAt;
      return unitMs === 1 ? Math.round(ms) : Math.floor((ms + 500) / 1000);
    });
}

const type: KeyHandler = (call) => call.get(call.key(1), HEAD, (reply) => new Simple(typeName(reply)));

/** An OBJECT subcommand. `describe` computes the reply for an existing key. */
function object(describe: (reply: GetReply) => Reply): KeyHandler {
  return (call) => call.get(call.key(2), "value", (reply) => (reply.found ? describe(reply) : null));
}

function encodingOf(reply: GetReply): string {
  if (reply.format === VALUE_FORMAT.msgpack)
    return collectionKindOf(reply) === undefined ? "raw" : "listpack";
  const isShort = reply.value.length <= 20;
  if (isShort && parseInt64(String.fromCharCode(...reply.value)) !== undefined) return "int";
  return reply.value.length <= 44 ? "embstr" : "raw";
}

/** Memory overhead of an entry in addition to its key and value, as the store estimates it. */
const ENTRY_BYTES = 96;

const memoryUsage: KeyHandler = (call) => {
  if (call.count > 3) {
    const isSamples = call.count === 5 && call.option(3) === "samples";
    if (!isSamples) throw new CommandError(SYNTAX_ERROR);
    if (call.integer(4) < 0n) throw new CommandError(SYNTAX_ERROR);
  }
  const keyLength = call.args[2]!.length;
  return call.get(call.key(2), "value", (reply) =>
    reply.found ? ENTRY_BYTES + keyLength + reply.value.length : null,
  );
};

type CopyKind = "copy" | "move" | "rename" | "renamenx";

/** Builds COPY, MOVE or RENAME from separate reads and writes. They always run in a transaction. */
function copyTo(kind: CopyKind): KeyHandler {
  return (call, { services }) => {
    const source = call.key(1);
    const { target, isReplacing } = copyTarget(kind, call, services);
    const isRename = kind === "rename" || kind === "renamenx";
    if (source === target && !isRename) return SAME_KEY;
    const { keyspace } = call;
    const settle = (found: Answer): void => {
      if (found.kind === "failed") call.done(errorOf(found, true));
      else if (found.kind !== "got" || !found.found) call.done(isRename ? NO_SUCH_KEY : 0);
      else if (source === target) call.done(kind === "rename" ? OK : 0);
      else {
        const { format, expiresAt } = found;
        const value = Uint8Array.prototype.slice.call(found.value);
        const condition = isReplacing ? "none" : "absent";
        // The other attributes are the SDK's, and only for entries that it can see.
        const own = found.attributes?.isEvictedLast ? evictedLast(target) : undefined;
        const attributes = databaseOf(target) === 0 && !isLongKey(target) ? found.attributes : own;
        const put = { type: "put", value, format, expiresAt, attributes, condition, ifVersion: 0 } as const;
        keyspace.write(target, { ...put, source: sourceOf(source, found, services) }, { settle: written });
      }
    };
    const written = (answer: Answer): void => {
      if (answer.kind === "failed") call.done(errorOf(answer, true));
      else if (answer.kind === "written" && answer.outcome === false) call.done(0);
      else if (kind === "copy") call.done(1);
      else keyspace.write(source, { type: "delete" }, { settle: deleted });
    };
    const deleted = (answer: Answer): void => {
      if (answer.kind === "failed") call.done(errorOf(asMaybeApplied(answer), true));
      else call.done(kind === "rename" ? OK : 1);
    };
    keyspace.get(source, "entry", { settle });
    return undefined;
  };
}

/** `undefined` for a value that the same transaction has created, or that has no room for a header. */
function sourceOf(
  key: string,
  found: Got,
  { valueBytesMax }: { readonly valueBytesMax: number },
): Got["source"] {
  if (found.value.length + METADATA_BYTES_MIN > valueBytesMax) return undefined;
  const version = found.dataVersion ?? found.version;
  return found.source ?? (version > 0 ? { key, version } : undefined);
}

const NO_SUCH_KEY = new ErrorReply("ERR no such key");
const SAME_KEY = new ErrorReply("ERR source and destination objects are the same");

function copyTarget(
  kind: CopyKind,
  call: Call,
  { isCluster }: { readonly isCluster: boolean },
): { readonly target: string; readonly isReplacing: boolean } {
  if (kind === "move") {
    if (isCluster) throw new CommandError("ERR MOVE is not allowed in cluster mode");
    return { target: keyOfClient(call.request.at(1), databaseArgument(call, 2)), isReplacing: false };
  }
  let isReplacing = kind === "rename";
  let { database } = call.request;
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    if (word === "replace") isReplacing = true;
    else if (word === "db" && index + 1 < call.count) database = databaseArgument(call, ++index);
    else throw new CommandError(SYNTAX_ERROR);
  }
  if (isCluster && database !== 0)
    throw new CommandError("ERR Copying to another database is not allowed in cluster mode");
  return { target: keyOfClient(call.request.at(2), database), isReplacing };
}

function databaseArgument(call: Call, index: number): number {
  const database = call.integer(index);
  if (database < 0n || database >= DATABASE_COUNT) throw new CommandError(NO_SUCH_DATABASE);
  return Number(database);
}

export const KEY_COMMANDS: Readonly<Record<string, KeyHandler>> = {
  ...{ del, unlink: del, exists, touch: exists, persist, type },
  expire: expire("ex", "expire"),
  pexpire: expire("px", "pexpire"),
  expireat: expire("exat", "expireat"),
  pexpireat: expire("pxat", "pexpireat"),
  ttl: ttl(1000, true),
  pttl: ttl(1, true),
  expiretime: ttl(1000, false),
  pexpiretime: ttl(1, false),
  copy: copyTo("copy"),
  move: copyTo("move"),
  rename: copyTo("rename"),
  renamenx: copyTo("renamenx"),
  "object|encoding": object(encodingOf),
  "object|freq": object(
    () => new ErrorReply("ERR An LFU maxmemory policy is not selected, access frequency not tracked."),
  ),
  "object|idletime": object(() => new ErrorReply("ERR Ringhold evicts by S3-FIFO, idle time not tracked.")),
  "object|refcount": object(() => 1),
  "memory|usage": memoryUsage,
};
