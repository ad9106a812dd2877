// The hash commands. Each field's value is stored with its format, such as text or number. Text that a Redis
// client wrote is a string to an SDK client, and a number that an SDK client wrote is digits to a Redis
// client.

import { utf8Bytes } from "../../base/text/utf8.ts";
import { type Collection, textOf } from "../../core/collections/collection.ts";
import {
  fieldOf,
  fieldPayload,
  type MemberRecord,
  NO_PAYLOAD,
} from "../../core/collections/collection-format.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, NOT_A_FLOAT, wrongArity } from "../protocol/errors.ts";
import { addDecimals, formatDecimal, isInt64, parseDecimal, parseInt64 } from "../protocol/numbers.ts";
import { MapReply, OK } from "../protocol/reply.ts";
import { formatOf } from "../protocol/values.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  editing,
  type NativeEdit,
  nativeEdit,
} from "./collection-command-runner.ts";
import {
  allRanks,
  listOf,
  lookUpAll,
  memberAt,
  memberCommand,
  namedPart,
  randomCommand,
  readingAll,
  readingMembers,
  scanCommand,
  sizeCommand,
  valueAt,
} from "./shared-collection-commands.ts";

/** A hash value with more bytes than this is rejected as not a number, without being parsed. */
const NUMBER_BYTES_MAX = 256;

function putFields(call: Call): NativeEdit {
  if (call.count % 2 === 1) throw new CommandError(wrongArity(call.spec.name).text);
  const { args } = call;
  const records: MemberRecord[] = [];
  for (let index = 2; index < args.length; index += 2)
    records.push([args[index]!, payloadOf(args[index + 1]!)]);
  return nativeEdit("hash", "put", records);
}

function payloadOf(value: Uint8Array): Uint8Array {
  return fieldPayload(formatOf(value), value);
}

const hsetnx = editing("hash", ({ args }) => nativeEdit("hash", "add", [[args[2]!, payloadOf(args[3]!)]]));

const hincrby: CollectionCommand = {
  part: ({ args }) => namedPart("hash", [args[2]!]),
  native(call) {
    const by = Number(call.integer(3));
    if (!Number.isSafeInteger(by)) return undefined;
    return nativeEdit("hash", "incrementInteger", [[call.args[2]!, NO_PAYLOAD]], by);
  },
  run(call, keys) {
    const by = call.integer(3);
    const hash = keys.open(1, "hash");
    const current = parseInt64(numberText(hash, call.args[2]!));
    if (current === undefined) throw new CommandError("ERR hash value is not an integer");
    const sum = current + by;
    if (!isInt64(sum)) throw new CommandError("ERR increment or decrement would overflow");
    const format = Number.isSafeInteger(Number(sum)) ? VALUE_FORMAT.number : VALUE_FORMAT.text;
    putNumber(hash, call.args[2]!, format, String(sum));
    keys.save(1, hash);
    return sum;
  },
};

const hincrbyfloat: CollectionCommand = {
  part: ({ args }) => namedPart("hash", [args[2]!]),
  run(call, keys) {
    const by = parseDecimal(call.word(3));
    if (by === undefined) throw new CommandError(NOT_A_FLOAT);
    if (by === "infinite") throw new CommandError("ERR value is NaN or Infinity");
    const hash = keys.open(1, "hash");
    const current = parseDecimal(numberText(hash, call.args[2]!));
    if (current === undefined) throw new CommandError("ERR hash value is not a float");
    if (current === "infinite") throw new CommandError("ERR increment would produce NaN or Infinity");
    const sum = formatDecimal(addDecimals(current, by));
    putNumber(hash, call.args[2]!, VALUE_FORMAT.text, sum);
    keys.save(1, hash);
    return sum;
  },
};

/** Returns a hash field's value for number parsing: "0" if it is absent, "" if it cannot be a number. */
function numberText(hash: Collection, field: Uint8Array): string {
  const rank = hash.rankOf(field);
  if (rank < 0) return "0";
  const { format, value } = fieldOf(hash.payload(rank));
  return format !== VALUE_FORMAT.msgpack && value.length < NUMBER_BYTES_MAX ? textOf(value) : "";
}

/** Stores the result of an increment, which keeps the field's expiry. */
function putNumber(hash: Collection, field: Uint8Array, format: number, text: string): void {
  hash.put(field, fieldPayload(format, utf8Bytes(text), hash.expiresAt(hash.rankOf(field))));
}

export const HASH_COMMANDS: CollectionCommands = {
  ...{ hsetnx, hincrby, hincrbyfloat },
  hset: editing("hash", putFields),
  hmset: editing("hash", (call) => ({ ...putFields(call), reply: () => OK })),
  hdel: memberCommand("hash", "remove"),
  hget: readingMembers("hash", (hash, call) => valueAt(hash, hash.rankOf(call.args[2]!))),
  hmget: readingMembers("hash", (hash, call) => lookUpAll(hash, call, (rank) => valueAt(hash, rank))),
  hexists: readingMembers("hash", (hash, call) => Number(hash.rankOf(call.args[2]!) >= 0)),
  hlen: sizeCommand("hash"),
  hstrlen: readingMembers("hash", (hash, call) => {
    const rank = hash.rankOf(call.args[2]!);
    return rank < 0 ? 0 : fieldOf(hash.payload(rank)).value.length;
  }),
  hkeys: readingAll("hash", (hash) => listOf(hash, allRanks(hash), false)),
  hvals: readingAll("hash", (hash) => allRanks(hash).map((rank) => valueAt(hash, rank))),
  hgetall: readingAll(
    "hash",
    (hash) => new MapReply(allRanks(hash).flatMap((rank) => [memberAt(hash, rank), valueAt(hash, rank)])),
  ),
  hrandfield: randomCommand("hash", "withvalues"),
  hscan: scanCommand("hash"),
};
