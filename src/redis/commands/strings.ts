// The string commands: GET, SET and their family. A simple command maps to one cache operation. A command
// that computes on the current value, such as APPEND, is a read-modify-write (read-modify-write.ts).

import { type Change, VALUE_FORMAT } from "../../core/messages/values.ts";
import { isLongKey } from "../../io/long-redis-keys.ts";
import { readSnapshot } from "../atomic/snapshot-read.ts";
import { type Call, callAll, forAll } from "../calls/command-call.ts";
import type { KeyHandler } from "../calls/command-context.ts";
import { counterAttributes, lockAttributes } from "../keyspace/evicted-last.ts";
import { failureOf } from "../keyspace/fan-out.ts";
import type { Answer, Keyspace, Waiter } from "../keyspace/keyspace.ts";
import type { Attributed } from "../keyspace/stored-content.ts";
import {
  CommandError,
  errorOf,
  localFailure,
  NOT_A_FLOAT,
  NOT_AN_INTEGER,
  SYNTAX_ERROR,
  tooLong,
} from "../protocol/errors.ts";
import { deadlineOf, type ExpiryUnit, expiryUnit } from "../protocol/expiry.ts";
import { addDecimals, formatDecimal, isInt64, parseDecimal, parseInt64 } from "../protocol/numbers.ts";
import { bytesOf, OK, REPLY_BYTES_MAX, type Reply } from "../protocol/reply.ts";
import { formatOf, NO_BYTES, stringOf } from "../protocol/values.ts";
import { type Edit, edit, editAnyType, keepingTtl, type StoredEntry } from "./read-modify-write.ts";

function setOf(value: Uint8Array, condition: "none" | "present" = "none"): Change {
  return { type: "set", value, format: formatOf(value), ttlMs: 0, condition, ifVersion: 0 };
}

/** Makes the write conditional on the key's absence, as when a lock is taken. */
function ifAbsent(key: string, write: Extract<Change, { type: "put" }>): Change & Attributed {
  return { ...write, condition: "absent", attributes: lockAttributes(key, write.value) };
}

const ok = (): Reply => OK;

const get: KeyHandler = (call, { services }) =>
  call.get(call.key(1), "value", (reply) => {
    if (reply.found) services.counters.hitsTotal++;
    else services.counters.missesTotal++;
    return stringOf(reply) ?? null;
  });

interface SetOptions {
  condition: "none" | "absent" | "present";
  wantsOld: boolean;
  keepsTtl: boolean;
  expiry: { readonly unit: ExpiryUnit; readonly text: string } | undefined;
}

function setOptions(call: Call): SetOptions {
  const options: SetOptions = { condition: "none", wantsOld: false, keepsTtl: false, expiry: undefined };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    const unit = expiryUnit(word);
    const mayExpire = options.expiry === undefined && !options.keepsTtl;
    if (word === "nx" && options.condition !== "present") options.condition = "absent";
    else if (word === "xx" && options.condition !== "absent") options.condition = "present";
    else if (word === "get") options.wantsOld = true;
    else if (word === "keepttl" && options.expiry === undefined) options.keepsTtl = true;
    else if (unit !== undefined && mayExpire && index + 1 < call.count)
      options.expiry = { unit, text: call.word(++index) };
    else throw new CommandError(SYNTAX_ERROR);
  }
  return options;
}

const set: KeyHandler = (call, context) => {
  const key = call.key(1);
  const value = call.request.at(2);
  if (call.count === 3) return call.write(key, setOf(value), ok);
  const options = setOptions(call);
  const nowMs = context.services.wallMs();
  const expiresAt =
    options.expiry === undefined ? 0 : deadlineOf(options.expiry.text, options.expiry.unit, nowMs, "set");
  const reply = (outcome: boolean | number): Reply => (outcome === false ? null : OK);
  if (options.wantsOld || options.keepsTtl) {
    const editSet = options.wantsOld ? edit : editAnyType;
    return editSet(call, context, key, (stored) =>
      decideSet(stored, { key, value, expiresAt, nowMs, ...options }),
    );
  }
  const { condition } = options;
  if (condition === "absent") return call.write(key, ifAbsent(key, put(value, expiresAt, nowMs)), reply);
  if (expiresAt === 0) return call.write(key, setOf(value, condition), reply);
  return call.write(key, { ...put(value, expiresAt, nowMs), condition }, reply);
};

function decideSet(
  stored: StoredEntry | undefined,
  plan: SetOptions & {
    readonly key: string;
    readonly value: Uint8Array;
    readonly expiresAt: number;
    readonly nowMs: number;
  },
) {
  const old = plan.wantsOld ? (stored?.value ?? null) : undefined;
  const isRefused =
    (plan.condition === "absent" && stored !== undefined) ||
    (plan.condition === "present" && stored === undefined);
  if (isRefused) return { reply: old === undefined ? null : old };
  const expiresAt = plan.keepsTtl ? (stored?.expiresAt ?? 0) : plan.expiresAt;
  const write = put(plan.value, expiresAt, plan.nowMs);
  const lock = { attributes: lockAttributes(plan.key, plan.value) };
  return {
    reply: old === undefined ? OK : old,
    write: plan.condition === "absent" ? { ...write, ...lock } : write,
  };
}

/** Builds the write that stores a value until `expiresAt`, or a delete if that time has already passed. */
function put(value: Uint8Array, expiresAt: number, nowMs: number): Extract<Change, { type: "put" }> {
  const isPast = expiresAt !== 0 && expiresAt <= nowMs;
  return {
    type: "put",
    value: isPast ? undefined : value,
    format: isPast ? 0 : formatOf(value),
    expiresAt: isPast ? 0 : expiresAt,
    condition: "none",
    ifVersion: 0,
  };
}

const setnx: KeyHandler = (call) =>
  call.write(call.key(1), ifAbsent(call.key(1), put(call.args[2]!, 0, 0)), (outcome) =>
    outcome === false ? 0 : 1,
  );

function setWithTtl(unit: ExpiryUnit, name: string): KeyHandler {
  return (call, { services }) => {
    const key = call.key(1);
    const nowMs = services.wallMs();
    const expiresAt = deadlineOf(call.word(2), unit, nowMs, name);
    return call.write(key, put(call.args[3]!, expiresAt, nowMs), ok);
  };
}

const getset: KeyHandler = (call, context) => {
  const value = call.args[2]!;
  return edit(call, context, call.key(1), (stored) => ({
    reply: stored?.value ?? null,
    write: { value, format: formatOf(value), expiresAt: 0 },
  }));
};

/** GETDEL. Deletes even an absent key, so that an SDK client that is loading it cannot store an old value. */
const getdel: KeyHandler = (call, context) =>
  edit(call, context, call.key(1), (stored) => ({
    reply: stored?.value ?? null,
    write: { value: undefined, format: 0, expiresAt: 0 },
  }));

const getex: KeyHandler = (call, context) => {
  const key = call.key(1);
  const nowMs = context.services.wallMs();
  const expiresAt = getexDeadline(call, nowMs);
  if (expiresAt === undefined) return get(call, context) as undefined;
  return edit(call, context, key, (stored) => {
    if (stored === undefined) return { reply: null };
    if (expiresAt === stored.expiresAt) return { reply: stored.value };
    const isPast = expiresAt !== 0 && expiresAt <= nowMs;
    const { value, format } = stored;
    return { reply: value, write: { value: isPast ? undefined : value, format, expiresAt } };
  });
};

/** Parses the options of GETEX into an expiry time: 0 for PERSIST, `undefined` if there are no options. */
function getexDeadline(call: Call, nowMs: number): number | undefined {
  if (call.count === 2) return undefined;
  const word = call.option(2);
  const unit = expiryUnit(word);
  if (word === "persist" && call.count === 3) return 0;
  if (unit !== undefined && call.count === 4) return deadlineOf(call.word(3), unit, nowMs, "getex");
  throw new CommandError(SYNTAX_ERROR);
}

const mget: KeyHandler = (call, context) =>
  readSnapshot(call, context, { keys: call.keys(1), reader: valueReader, reply: stringsOf });

function valueReader(keyspace: Keyspace): (key: string, waiter: Waiter) => void {
  let bytes = 0;
  return (key, waiter) =>
    keyspace.get(key, "value", {
      settle(answer) {
        if (answer.kind === "got") bytes += bytesOf(answer.value);
        waiter.settle(bytes > REPLY_BYTES_MAX ? REPLY_TOO_LARGE : answer);
      },
    });
}

function stringsOf(answers: readonly Answer[]): Reply {
  return answers.map((answer) =>
    answer.kind === "got" && answer.found && answer.format !== VALUE_FORMAT.msgpack ? answer.value : null,
  );
}

/** The failure that MGET reports when its reply exceeds the size limit. It stops further reads. */
const REPLY_TOO_LARGE = localFailure("ERR_INVALID_ARGUMENT", `the reply is over ${REPLY_BYTES_MAX} bytes`);

/** Parses the key-value pairs of MSET and MSETNX. If a key is repeated, its last value wins. */
function pairs(call: Call): [string, Buffer][] {
  if (call.count % 2 === 0)
    throw new CommandError(`ERR wrong number of arguments for '${call.spec.name}' command`);
  const found = new Map<string, Buffer>();
  for (let index = 1; index < call.count; index += 2) found.set(call.key(index), call.args[index + 1]!);
  return [...found];
}

const mset: KeyHandler = (call) =>
  callAll(call, pairs(call), ([key, value], waiter) => call.keyspace.write(key, setOf(value), waiter), ok);

/** MSETNX: sets the keys if none of them exists. It always runs in a transaction. */
const msetnx: KeyHandler = (call) => {
  const entries = pairs(call);
  const setAbsent = ([key, value]: [string, Buffer], waiter: Waiter): void =>
    call.keyspace.write(key, ifAbsent(key, put(value, 0, 0)), waiter);
  const setIfAllAbsent = (answers: readonly Answer[]): void => {
    const problem = failureOf(answers);
    if (problem !== undefined) call.done(errorOf(problem, true));
    else if (answers.some((answer) => answer.kind === "got" && answer.found)) call.done(0);
    else callAll(call, entries, setAbsent, () => 1);
  };
  forAll(call, entries, ([key], waiter) => call.keyspace.get(key, "exists", waiter), setIfAllAbsent);
  return undefined;
};

/** Builds the INCR and DECR handlers. Numbers beyond 2^53 fall back to a slower read-modify-write. */
function add(by: (call: Call) => bigint): KeyHandler {
  return (call, context) => {
    const key = call.key(1);
    const increment = by(call);
    const asEdit = () =>
      edit(call, context, key, (stored) => asCounter(key, stored, decideAdd(stored, increment)));
    if (!Number.isSafeInteger(Number(increment)) || isLongKey(key)) return asEdit();
    const change = { type: "increment", by: Number(increment), ttlMs: 0, integersOnly: true } as const;
    call.keyspace.write(key, change, {
      settle: (answer) => {
        if (answer.kind === "failed" && answer.code === "ERR_NOT_A_NUMBER") asEdit();
        else if (answer.kind === "written") call.done(Number(answer.outcome));
        else call.settle(answer);
      },
    });
    return undefined;
  };
}

function decideAdd(stored: StoredEntry | undefined, by: bigint) {
  const text = stored === undefined ? "0" : textOf(stored.value, 32);
  const current = text === undefined ? undefined : parseInt64(text);
  if (current === undefined) throw new CommandError(NOT_AN_INTEGER);
  const sum = current + by;
  if (!isInt64(sum)) throw new CommandError("ERR increment or decrement would overflow");
  const isSafe = Number.isSafeInteger(Number(sum));
  const format = isSafe ? VALUE_FORMAT.number : VALUE_FORMAT.text;
  return { reply: sum, write: keepingTtl(stored, Buffer.from(String(sum)), format) };
}

/** Has a new counter sheltered from eviction. */
function asCounter(key: string, stored: StoredEntry | undefined, { reply, write }: Required<Edit>): Edit {
  return { reply, write: stored === undefined ? { ...write, attributes: counterAttributes(key) } : write };
}

function negatedArgument(call: Call): bigint {
  const value = call.integer(2);
  if (!isInt64(-value)) throw new CommandError("ERR decrement would overflow");
  return -value;
}

const incrbyfloat: KeyHandler = (call, context) => {
  const key = call.key(1);
  const by = parseDecimal(call.word(2));
  if (by === undefined) throw new CommandError(NOT_A_FLOAT);
  return edit(call, context, key, (stored) => {
    const text = stored === undefined ? "0" : textOf(stored.value, 256);
    const current = text === undefined ? undefined : parseDecimal(text);
    if (current === undefined) throw new CommandError(NOT_A_FLOAT);
    if (by === "infinite" || current === "infinite")
      throw new CommandError("ERR increment would produce NaN or Infinity");
    const sum = formatDecimal(addDecimals(current, by));
    const write = keepingTtl(stored, Buffer.from(sum), VALUE_FORMAT.text);
    return asCounter(key, stored, { reply: sum, write });
  });
};

function textOf(bytes: Uint8Array, lengthMax: number): string | undefined {
  if (bytes.length > lengthMax) return undefined;
  return String.fromCharCode(...bytes);
}

const strlen: KeyHandler = (call) => call.get(call.key(1), "value", (reply) => stringOf(reply)?.length ?? 0);

const getrange: KeyHandler = (call) => {
  // `Number` rounds offsets above 2^53, which is harmless because no string is that long.
  const start = Number(call.integer(2));
  const end = Number(call.integer(3));
  return call.get(call.key(1), "value", (reply) => {
    const value = stringOf(reply) ?? NO_BYTES;
    const from = Math.max(0, start < 0 ? value.length + start : start);
    // As in Redis, a negative `end` that points before the first byte is treated as 0.
    const to = Math.min(value.length - 1, Math.max(0, end < 0 ? value.length + end : end));
    const isBackwards = start < 0 && end < 0 && start > end;
    return isBackwards || from > to ? NO_BYTES : value.subarray(from, to + 1);
  });
};

const append: KeyHandler = (call, context) => {
  const more = call.args[2]!;
  return edit(call, context, call.key(1), (stored) => {
    const value = stored === undefined ? more : Buffer.concat([stored.value, more]);
    if (value.length > context.services.valueBytesMax) throw tooLong(value.length);
    return { reply: value.length, write: keepingTtl(stored, value) };
  });
};

const setrange: KeyHandler = (call, context) => {
  const key = call.key(1);
  const offset = Number(call.integer(2));
  const part = call.args[3]!;
  if (offset < 0) throw new CommandError("ERR offset is out of range");
  return edit(call, context, key, (stored) => {
    const old = stored?.value ?? NO_BYTES;
    if (part.length === 0) return { reply: old.length };
    const length = Math.max(old.length, offset + part.length);
    if (length > context.services.valueBytesMax) throw tooLong(length);
    const value = Buffer.alloc(length);
    value.set(old);
    value.set(part, offset);
    return { reply: length, write: keepingTtl(stored, value) };
  });
};

export const STRING_COMMANDS: Readonly<Record<string, KeyHandler>> = {
  ...{ get, set, setnx, getset, getdel, getex, mget, mset, msetnx },
  ...{ incrbyfloat, strlen, getrange, append, setrange },
  substr: getrange,
  setex: setWithTtl("ex", "setex"),
  psetex: setWithTtl("px", "psetex"),
  incr: add(() => 1n),
  decr: add(() => -1n),
  incrby: add((call) => call.integer(2)),
  decrby: add(negatedArgument),
};
