// The Lua `struct` library for Redis scripts: packs and unpacks binary records by a format string.

import { ByteWriter } from "./byte-writer.ts";
import { toInt64, toUint64 } from "./c-integers.ts";
import type { LuaStack, Native } from "./lua-stack.ts";
import { type Field, fieldsOf, paddingBefore } from "./struct-format.ts";

const TOO_SHORT = "data string too short";

export const STRUCT: Readonly<Record<string, Native>> = { pack, unpack, size };

/** `struct.pack(format, ...)`: returns the values packed into a binary string. */
function pack(stack: LuaStack): number {
  const output = new ByteWriter();
  const format = stack.checkText(1);
  // Push a nil after the arguments, so that the error for a missing argument says "nil", as in Redis.
  stack.lua.lua_pushnil(stack.state);
  let index = 2;
  for (const field of fieldsOf(stack, format)) {
    output.integer(0n, paddingBefore(field, output.length));
    output.isLittleEndian = field.isLittleEndian;
    if (field.kind === "padding") output.byte(0);
    else if (field.kind === "float") output.float(stack.checkNumber(index++), field.size);
    else if (isInteger(field)) output.integer(toUint64(stack.checkNumber(index++)), field.size);
    else {
      const bytes = stack.checkText(index++);
      // This error names the argument after the short string. That is deliberate: Redis does the same.
      if (bytes.length < field.size) stack.failArgument(index, "string too short");
      output.chars(bytes.slice(0, field.size || bytes.length));
      if (field.kind === "zero-terminated") output.byte(0);
    }
  }
  stack.pushText(output.text());
  return 1;
}

/** `struct.unpack(format, data, position)`: returns the values, then the 1-based position after them. */
function unpack(stack: LuaStack): number {
  const [format, data] = [stack.checkText(1), stack.checkBytes(2)];
  let offset = Number(toInt64(stack.optionalNumber(3) ?? 1)) - 1;
  if (offset === -1) stack.failArgument(3, "offset must be 1 or greater");
  if (format !== "" && (offset < 0 || offset > data.length)) stack.failArgument(2, TOO_SHORT);
  stack.pop(stack.count);
  for (const field of fieldsOf(stack, format)) {
    offset += paddingBefore(field, offset);
    if (offset + field.size > data.length) stack.failArgument(2, TOO_SHORT);
    stack.reserve(1);
    offset += unpackField(stack, field, data.subarray(offset));
  }
  stack.pushNumber(offset + 1);
  return stack.count;
}

/** Pushes the value at the start of `rest`, and returns how many bytes it took. */
function unpackField(stack: LuaStack, field: Field, rest: Buffer): number {
  if (field.kind === "padding") return 1;
  if (field.kind === "zero-terminated") {
    const end = rest.indexOf(0);
    if (end < 0) stack.fail("unfinished string in data");
    stack.pushText(rest.toString("latin1", 0, end));
    return end + 1;
  }
  if (field.kind === "chars") {
    const length = field.size || takeLength(stack);
    if (length > rest.length) stack.failArgument(2, TOO_SHORT);
    stack.pushText(rest.toString("latin1", 0, length));
    return length;
  }
  const bytes = Buffer.from(rest.subarray(0, field.size));
  stack.pushNumber(numberOf(field, field.isLittleEndian ? bytes.reverse() : bytes));
  return field.size;
}

/** Pops the previously unpacked value, which the format option `c0` uses as its string length. */
function takeLength(stack: LuaStack): number {
  if (stack.count === 0 || stack.lua.lua_isnumber(stack.state, -1) === 0)
    stack.fail("format 'c0' needs a previous size");
  const length = Number(toUint64(stack.number(-1)));
  stack.pop(1);
  return length;
}

/** Decodes a big-endian number. An integer wider than 64 bits is truncated to its low 64 bits. */
function numberOf(field: Field, bytes: Buffer): number {
  if (field.kind === "float") return field.size === 4 ? bytes.readFloatBE() : bytes.readDoubleBE();
  const bits = Math.min(64, 8 * field.size);
  const value = BigInt(`0x0${bytes.toString("hex")}`);
  return Number(field.kind === "signed" ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value));
}

/** `struct.size(format)`: returns the size of a record in bytes. */
function size(stack: LuaStack): number {
  let total = 0;
  for (const field of fieldsOf(stack, stack.checkText(1))) {
    if (field.size === 0 && !isInteger(field))
      stack.failArgument(1, `option '${field.kind === "chars" ? "c0" : "s"}' has no fixed size`);
    total += paddingBefore(field, total) + field.size;
  }
  stack.pushNumber(total);
  return 1;
}

function isInteger({ kind }: Field): boolean {
  return kind === "signed" || kind === "unsigned";
}
