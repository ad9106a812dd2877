// Generic key commands, for any type of value: DEL, EXISTS, the EXPIRE and TTL families, TYPE, OBJECT, COPY
// and RENAME.

import type { GetReply } from "../../../core/messages/replies.ts";
import { VALUE_FORMAT } from "../../../core/messages/values.ts";
import { asMaybeApplied, type Call, callAll } from "../call.ts";
import type { KeyHandler } from "../context.ts";
import type { Answer } from "../keyspace.ts";
import { CommandError, errorOf, NOT_AN_INTEGER, SYNTAX_ERROR } from "../protocol/errors.ts";
import { type ExpiryUnit, instantOf } from "../protocol/expiry.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { ErrorReply, OK, type Reply, Simple } from "../protocol/reply.ts";
import { keyOf, typeName } from "../protocol/values.ts";
import type { Held } from "./edit.ts";
import { editUnread } from "./strings.ts";

/** Counts the request's keys that exist (`found`) or were deleted (`written`). */
function countKeys(isCounted: "found" | "written"): KeyHandler {
  return (call) => {
    const keys = call.args.slice(1).map(keyOf);
    // A repeated key counts once for DEL, and each time for EXISTS.
    const items = isCounted === "written" ? [...new Set(keys)] : keys;
    const start = (key: string, waiter: Parameters<typeof call.keyspace.write>[2]) =>
      isCounted === "written"
        ? call.keyspace.write(key, { type: "delete" }, waiter)
        : call.keyspace.get(key, "exists", waiter);
    return callAll(call, items, start, (answers) => {
      const isYes = (answer: (typeof answers)[number]) =>
        (answer.kind === "got" && answer.found) || (answer.kind === "written" && answer.outcome === true);
      return answers.filter(isYes).length;
    });
  };
}

// ---- expiry

/** Conditions of EXPIRE. */
interface ExpireFlags {
  readonly nx: boolean;
  readonly xx: boolean;
  readonly gt: boolean;
  readonly lt: boolean;
}

function expireFlags(call: Call): ExpireFlags {
  const flags = { nx: false, xx: false, gt: false, lt: false };
  for (let index = 3; index < call.count; index++) {
    const word = call.word(index).toLowerCase();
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
function allowsExpiry({ nx, xx, gt, lt }: ExpireFlags, held: Held, expiresAt: number): boolean {
  const current = held.expiresAt === 0 ? Number.POSITIVE_INFINITY : held.expiresAt;
  if (nx) return held.expiresAt === 0;
  if (xx && held.expiresAt === 0) return false;
  return !(gt && expiresAt <= current) && !(lt && expiresAt >= current);
}

/**
 * A longer TTL is written as an absolute instant. Added to a second node's clock, it might no longer be a
 * safe integer.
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
    return editUnread(call, context, key, (held) => {
      if (held === undefined || !allowsExpiry(flags, held, expiresAt)) return { reply: 0 };
      return { reply: 1, leave: { value: isPast ? undefined : held.value, format: held.format, expiresAt } };
    });
  };
}

const persist: KeyHandler = (call, context) =>
  editUnread(call, context, call.key(1), (held) =>
    held === undefined || held.expiresAt === 0
      ? { reply: 0 }
      : { reply: 1, leave: { ...held, expiresAt: 0 } },
  );

/** Replies with the remaining time if `isRelative`, else the instant; -1 without expiry, -2 without key. */
function ttl(unitMs: 1 | 1000, isRelative: boolean): KeyHandler {
  return (call, { services }) =>
    call.get(call.key(1), "entry", (reply) => {
      if (!reply.found) return -2;
      if (reply.expiresAt === 0) return -1;
      const ms = isRelative ? Math.max(0, reply.expiresAt - services.wallMs()) : reply.expiresAt;
      return unitMs === 1 ? Math.round(ms) : Math.floor((ms + 500) / 1000);
    });
}

// ---- what a key holds

const type: KeyHandler = (call) =>
  call.get(call.key(1), "exists", (reply) => new Simple(reply.found ? typeName(reply.format) : "none"));

/** An OBJECT subcommand. `describe` computes the reply for an existing key. */
function object(describe: (reply: GetReply) => Reply): KeyHandler {
  return (call) => call.get(call.key(2), "value", (reply) => (reply.found ? describe(reply) : null));
}

function encodingOf(reply: GetReply): string {
  if (reply.format === VALUE_FORMAT.msgpack) return "raw";
  const isShort = reply.value.length <= 20;
  if (isShort && parseInt64(String.fromCharCode(...reply.value)) !== undefined) return "int";
  return reply.value.length <= 44 ? "embstr" : "raw";
}

/** Bytes that an entry takes beside its key and value; the store's own estimate. */
const ENTRY_BYTES = 96;

const memoryUsage: KeyHandler = (call) => {
  if (call.count > 3) {
    const isSamples = call.count === 5 && call.word(3).toLowerCase() === "samples";
    if (!isSamples) throw new CommandError(SYNTAX_ERROR);
    const samples = parseInt64(call.word(4));
    if (samples === undefined) throw new CommandError(NOT_AN_INTEGER);
    if (samples < 0n) throw new CommandError(SYNTAX_ERROR);
  }
  const keyLength = call.args[2]!.length;
  return call.get(call.key(2), "value", (reply) =>
    reply.found ? ENTRY_BYTES + keyLength + reply.value.length : null,
  );
};

// ---- moving

/** Reads, writes and, for a rename, deletes. Atomic only when it runs in a transaction. */
function copyTo(kind: "copy" | "rename" | "renamenx"): KeyHandler {
  return (call) => {
    const source = call.key(1);
    const target = call.key(2);
    const isReplacing = kind === "rename" || copyReplaces(call);
    const { keyspace } = call;
    const settle = (found: Answer): void => {
      if (found.kind === "failed") call.done(errorOf(found, true));
      else if (found.kind !== "got" || !found.found) call.done(kind === "copy" ? 0 : NO_SUCH_KEY);
      else if (source === target) call.done(kind === "copy" ? SAME_KEY : kind === "rename" ? OK : 0);
      else {
        const { format, expiresAt } = found;
        const value = Uint8Array.prototype.slice.call(found.value);
        const condition = isReplacing ? "none" : "absent";
        const put = { type: "put", value, format, expiresAt, condition, ifVersion: 0 } as const;
        keyspace.write(target, put, { settle: written });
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

const NO_SUCH_KEY = new ErrorReply("ERR no such key");
const SAME_KEY = new ErrorReply("ERR source and destination objects are the same");

function copyReplaces(call: Call): boolean {
  let isReplacing = false;
  for (let index = 3; index < call.count; index++) {
    const word = call.word(index).toLowerCase();
    if (word === "replace") isReplacing = true;
    else if (word === "db" && call.args[index + 1] !== undefined) {
      if (call.word(++index) !== "0") throw new CommandError("ERR DB index is out of range");
    } else throw new CommandError(SYNTAX_ERROR);
  }
  return isReplacing;
}

/** Handlers by command name. */
export const KEY_COMMANDS: Readonly<Record<string, KeyHandler>> = {
  del: countKeys("written"),
  unlink: countKeys("written"),
  exists: countKeys("found"),
  touch: countKeys("found"),
  expire: expire("ex", "expire"),
  pexpire: expire("px", "pexpire"),
  expireat: expire("exat", "expireat"),
  pexpireat: expire("pxat", "pexpireat"),
  ttl: ttl(1000, true),
  pttl: ttl(1, true),
  expiretime: ttl(1000, false),
  pexpiretime: ttl(1, false),
  copy: copyTo("copy"),
  rename: copyTo("rename"),
  renamenx: copyTo("renamenx"),
  ...{ persist, type },
  "object|encoding": object(encodingOf),
  // Accesses are counted only as far as eviction needs, and the counts are not exposed.
  "object|freq": object(() => 0),
  "object|idletime": object(() => 0),
  "object|refcount": object(() => 1),
  "memory|usage": memoryUsage,
};
