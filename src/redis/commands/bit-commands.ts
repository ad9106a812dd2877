// SETBIT, GETBIT, BITCOUNT and BITPOS, which treat a string as a bit array with the most significant bit
// first, and LCS (longest common subsequence).

import type { GetReply } from "../../core/messages/replies.ts";
import { type Call, callAll } from "../calls/command-call.ts";
import type { KeyHandler } from "../calls/command-context.ts";
import type { Waiter } from "../keyspace/keyspace.ts";
import { CommandError, limitError, SYNTAX_ERROR, tooLong } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { MapReply, type Reply } from "../protocol/reply.ts";
import { NO_BYTES, stringOf } from "../protocol/values.ts";
import { edit, keepingTtl } from "./read-modify-write.ts";

/** Parses the bit offset argument, which must lie within a value of the maximum size. */
function bitOffset(call: Call, bytesMax: number): number {
  const offset = parseInt64(call.word(2));
  const text = "ERR bit offset is not an integer or out of range";
  if (offset === undefined || offset < 0n) throw new CommandError(text);
  if (offset >= 8n * BigInt(bytesMax)) throw tooLong(Number(offset / 8n) + 1, text);
  return Number(offset);
}

function bitAt(value: Uint8Array, offset: number): number {
  return ((value[offset >> 3] ?? 0) >> (7 - (offset & 7))) & 1;
}

const getbit: KeyHandler = (call, { services }) => {
  const key = call.key(1);
  const offset = bitOffset(call, services.valueBytesMax);
  return call.get(key, "value", (reply) => bitAt(stringOf(reply) ?? NO_BYTES, offset));
};

const setbit: KeyHandler = (call, context) => {
  const key = call.key(1);
  const offset = bitOffset(call, context.services.valueBytesMax);
  const bit = call.word(3);
  if (bit !== "0" && bit !== "1") throw new CommandError("ERR bit is not an integer or out of range");
  return edit(call, context, key, (stored) => {
    const old = stored?.value ?? NO_BYTES;
    const value = Buffer.alloc(Math.max(old.length, (offset >> 3) + 1));
    value.set(old);
    const mask = 1 << (7 - (offset & 7));
    value[offset >> 3] = bit === "1" ? value[offset >> 3]! | mask : value[offset >> 3]! & ~mask;
    return { reply: bitAt(old, offset), write: keepingTtl(stored, value) };
  });
};

/** A range of BITCOUNT or BITPOS. Both ends are included, and negative ones count from the end. */
interface BitRange {
  readonly start: number;
  readonly end: number;
  readonly unitBits: 1 | 8;
}

/** Parses `[start [end [BYTE | BIT]]]` from argument `at` on. */
function bitRange(call: Call, at: number): BitRange {
  if (call.count > at + 3) throw new CommandError(SYNTAX_ERROR);
  const start = call.count > at ? Number(call.integer(at)) : 0;
  const end = call.count > at + 1 ? Number(call.integer(at + 1)) : -1;
  const unit = call.count > at + 2 ? call.option(at + 2) : "byte";
  if (unit !== "byte" && unit !== "bit") throw new CommandError(SYNTAX_ERROR);
  return { start, end, unitBits: unit === "bit" ? 1 : 8 };
}

/** The offset of the range's first bit in the value, and the offset after its last. */
function bitBounds({ start, end, unitBits }: BitRange, value: Uint8Array): readonly [number, number] {
  const units = (8 * value.length) / unitBits;
  const indexOf = (position: number): number => (position < 0 ? Math.max(0, units + position) : position);
  return [unitBits * indexOf(start), unitBits * Math.min(units, indexOf(end) + 1)];
}

const ONES_IN_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => byte.toString(2).replaceAll("0", "").length,
);

const bitcount: KeyHandler = (call) => {
  if (call.count === 3) throw new CommandError(SYNTAX_ERROR);
  const range = bitRange(call, 2);
  return call.get(call.key(1), "value", (reply) => {
    const value = stringOf(reply) ?? NO_BYTES;
    if (range.start < 0 && range.start > range.end) return 0;
    const [from, to] = bitBounds(range, value);
    let count = 0;
    for (let at = from; at < to; ) {
      const isWholeByte = at % 8 === 0 && at + 8 <= to;
      count += isWholeByte ? ONES_IN_BYTE[value[at / 8]!]! : bitAt(value, at);
      at += isWholeByte ? 8 : 1;
    }
    return count;
  });
};

const bitpos: KeyHandler = (call) => {
  const bit = Number(call.integer(2));
  if (bit !== 0 && bit !== 1) throw new CommandError("ERR The bit argument must be 1 or 0.");
  const range = bitRange(call, 3);
  return call.get(call.key(1), "value", (reply) => {
    const value = stringOf(reply);
    if (value === undefined) return bit === 1 ? -1 : 0;
    const [from, to] = bitBounds(range, value);
    const byteWithout = bit === 1 ? 0 : 0xff;
    for (let at = from; at < to; at += at % 8 === 0 && value[at / 8] === byteWithout ? 8 : 1)
      if (bitAt(value, at) === bit) return at;
    // A range without an end continues with zeros after the value.
    return bit === 0 && call.count <= 4 && from < to ? to : -1;
  });
};

/** Size limit of the LCS (longest common subsequence) table. Filling it blocks the node for about 20 ms. */
const CELLS_MAX = 4_000_000;

interface LcsOptions {
  wantsLength: boolean;
  wantsIndexes: boolean;
  wantsLengths: boolean;
  lengthMin: number;
}

/** A substring that both strings share, as its first and last index in each string. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

function lcsOptions(call: Call): LcsOptions {
  const options: LcsOptions = { wantsLength: false, wantsIndexes: false, wantsLengths: false, lengthMin: 0 };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    if (word === "len") options.wantsLength = true;
    else if (word === "idx") options.wantsIndexes = true;
    else if (word === "withmatchlen") options.wantsLengths = true;
    else if (word === "minmatchlen" && index + 1 < call.count)
      options.lengthMin = Math.max(0, Number(call.integer(++index)));
    else throw new CommandError(SYNTAX_ERROR);
  }
  if (options.wantsLength && options.wantsIndexes)
    throw new CommandError("ERR If you want both the length and indexes, please just use IDX.");
  return options;
}

const lcs: KeyHandler = (call) => {
  const options = lcsOptions(call);
  const start = (key: string, waiter: Waiter) => call.keyspace.get(key, "value", waiter);
  return callAll(call, [call.key(1), call.key(2)], start, (answers) => {
    const [a = NO_BYTES, b = NO_BYTES] = answers.map((answer) => lcsOperand(answer as GetReply));
    if ((a.length + 1) * (b.length + 1) > CELLS_MAX)
      throw limitError(`ERR the strings are too long for LCS: their lengths' product is over ${CELLS_MAX}`);
    return lcsReply(a, b, options);
  });
};

function lcsOperand(answer: GetReply): Uint8Array {
  try {
    return stringOf(answer) ?? NO_BYTES;
  } catch {
    throw new CommandError("ERR The specified keys must contain string values");
  }
}

function lcsReply(a: Uint8Array, b: Uint8Array, options: LcsOptions): Reply {
  const table = lcsTable(a, b);
  const length = table.at(-1) ?? 0;
  if (options.wantsLength) return length;
  const { text, matches } = traceBack(a, b, table);
  if (!options.wantsIndexes) return text;
  const shown = matches.filter(({ a: [first, last] }) => last - first + 1 >= options.lengthMin);
  const replies = shown.map((match): Reply => {
    const matchLength = match.a[1] - match.a[0] + 1;
    return options.wantsLengths ? [match.a, match.b, matchLength] : [match.a, match.b];
  });
  return new MapReply(["matches", replies, "len", length]);
}

/** Builds the dynamic programming table, row-major: cell (i, j) is the LCS length of a[0, i) and b[0, j). */
function lcsTable(a: Uint8Array, b: Uint8Array): Uint32Array {
  const width = b.length + 1;
  const table = new Uint32Array((a.length + 1) * width);
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      const at = i * width + j;
      table[at] =
        a[i - 1] === b[j - 1] ? table[at - width - 1]! + 1 : Math.max(table[at - width]!, table[at - 1]!);
    }
  }
  return table;
}

/** Recovers the longest common subsequence from the table. Matches are listed last first, as in Redis. */
function traceBack(
  a: Uint8Array,
  b: Uint8Array,
  table: Uint32Array,
): { readonly text: Uint8Array; readonly matches: readonly Match[] } {
  const width = b.length + 1;
  const text = Buffer.alloc(table.at(-1) ?? 0);
  const matches: Match[] = [];
  let open: { a: [number, number]; b: [number, number] } | undefined;
  let [i, j, left] = [a.length, b.length, text.length];
  while (i > 0 && j > 0) {
    if (a[i - 1] === b[j - 1]) {
      text[--left] = a[i - 1]!;
      if (open !== undefined && open.a[0] === i && open.b[0] === j) {
        open.a[0]--;
        open.b[0]--;
      } else {
        open = { a: [i - 1, i - 1], b: [j - 1, j - 1] };
        matches.push(open);
      }
      i--;
      j--;
    } else if (table[(i - 1) * width + j]! > table[i * width + j - 1]!) i--;
    else j--;
  }
  return { text, matches };
}

export const BIT_COMMANDS: Readonly<Record<string, KeyHandler>> = { getbit, setbit, bitcount, bitpos, lcs };
