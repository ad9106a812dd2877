// 64-bit integers for Lua's standard library. C's `long` and `ptrdiff_t` have 32 bits in WebAssembly and 64
// in Redis, so `string.format("%d", milliseconds)` would print -2147483648. Every function that converts a
// number to an integer is wrapped here: the wrapper rewrites the arguments that do not fit 32 bits and calls
// the C function, which still does the checks and reports the errors.
//
// Compiling Lua with 64-bit integers was rejected: the project would have to build and ship its own binary.

import { toInt32, toInt64, toUint64 } from "./c-integers.ts";
import { TYPE } from "./lua-exports.ts";
import type { Libraries, LuaStack, Native } from "./lua-stack.ts";

const INT32_MAX = 2 ** 31 - 1;
const UINT64_MAX = 2n ** 64n - 1n;

/** Matches a `string.format` directive: `%%`, a conversion with flags, width and precision, or a bad one. */
const CONVERSION = /%(?:%|([-+ #0]{0,5})(?![-+ #0])(\d{0,2})(?:\.(\d{0,2}))?([diouxX])|[-+ #.\d]*.?)/gs;
/** Matches `0x` without digits. The C library in our Lua binary parses it as 0, but Redis rejects it. */
const BARE_PREFIX = /^\s*[-+]?0x\s*$/i;
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

/** One integer conversion of `printf`. */
interface Conversion {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  readonly letter: string;
}

/** Wrappers that give Lua's standard functions 64-bit integer semantics, by library. */
export const WIDE_INTEGERS: Libraries = {
  _G: {
    error: narrowing(toInt32, [2]),
    select: narrowing(toInt32, [1]),
    tonumber: parseNumber,
    unpack: narrowing(toInt32, [2, 3]),
  },
  math: {
    ldexp: narrowing(toInt32, [2]),
    random: narrowing(toInt32, [1, 2]),
    randomseed: narrowing(toInt32, [1]),
  },
  string: {
    byte: narrowing(toPosition, [2, 3]),
    char: fromCodes,
    find: narrowing(toPosition, [3]),
    format,
    gsub: narrowing(toInt32, [4]),
    match: narrowing(toPosition, [3]),
    rep: narrowing(toInt32, [2]),
    sub: narrowing(toPosition, [2, 3]),
  },
  table: {
    concat: narrowing(toInt32, [3, 4]),
    insert,
    remove: narrowing(toInt32, [2]),
  },
};

/** Wraps a C function. Each argument at `indexes` that exceeds 32 bits first goes through `convert`. */
function narrowing(convert: (value: number) => number, indexes: readonly number[]): Native {
  return (stack, original) => {
    for (const index of indexes) narrow(stack, index, convert);
    return original();
  };
}

function narrow(stack: LuaStack, index: number, convert: (value: number) => number): void {
  const value = stack.number(index);
  if (!(Math.abs(value) <= INT32_MAX)) stack.replace(index, convert(value));
}

/** Clamps a string index to 32 bits. No string reaches 2 GiB, so the clamped index is still outside it. */
function toPosition(value: number): number {
  return toInt64(value) < 0n ? -INT32_MAX : INT32_MAX;
}

function fromCodes(stack: LuaStack, original: () => number): number {
  for (let index = stack.count; index > 0; index--) narrow(stack, index, toInt32);
  return original();
}

function insert(stack: LuaStack, original: () => number): number {
  // `table.insert` has a position argument only when it is called with three arguments.
  if (stack.count === 3) narrow(stack, 2, toInt32);
  return original();
}

/** Wraps Lua's `tonumber`. With a base other than 10, it parses like C's 64-bit `strtoul`. */
function parseNumber(stack: LuaStack, original: () => number): number {
  const hasBase = stack.type(2) > TYPE.nil;
  if (hasBase) narrow(stack, 2, toInt32);
  const base = hasBase ? Math.trunc(stack.number(2)) : 10;
  original();
  if (stack.type(-1) !== TYPE.number) return 1;
  if (base <= 16 && stack.number(-1) === 0 && BARE_PREFIX.test(stack.checkText(1)))
    stack.lua.lua_pushnil(stack.state);
  // The built-in `tonumber` may have truncated the value to 32 bits, so reparse it as a 64-bit integer.
  else if (base !== 10) stack.pushNumber(parseUnsigned(stack.checkText(1), base));
  return 1;
}

/** Parses valid digits like C's `strtoul`: saturates on overflow, and negates in two's complement. */
function parseUnsigned(text: string, base: number): number {
  const [, sign, digits = ""] = (base === 16 ? /(-?)(?:0x)?(\w+)/i : /(-?)(\w+)/).exec(text) ?? [];
  let value = 0n;
  for (const digit of digits.replace(/^0+/, "")) {
    value = value * BigInt(base) + BigInt(Number.parseInt(digit, base));
    if (value > UINT64_MAX) return Number(UINT64_MAX);
  }
  return Number(sign === "-" ? BigInt.asUintN(64, -value) : value);
}

/** Wraps `string.format`. Integers that need 64 bits are formatted here, and passed on as `%s` strings. */
function format(stack: LuaStack, original: () => number): number {
  if (!hasWideArgument(stack)) return original();
  let index = 1;
  const rewritten = stack
    .checkText(1)
    .replace(CONVERSION, (whole: string, flags = "", width = "", precision?: string, letter?: string) => {
      if (whole === "%%") return whole;
      index++;
      if (letter === undefined || !isWide(stack, index)) return whole;
      const digits = precision === undefined ? undefined : Number(precision);
      const conversion = { flags, width: Number(width), precision: digits, letter };
      stack.replace(index, formatInteger(stack.number(index), conversion));
      return "%s";
    });
  stack.replace(1, rewritten);
  return original();
}

function hasWideArgument(stack: LuaStack): boolean {
  for (let index = stack.count; index > 1; index--) if (isWide(stack, index)) return true;
  return false;
}

/**
 * Whether an integer argument needs 64-bit formatting: it is above 2^31 - 1 or negative. For `%x`, Redis
 * prints a negative number with 16 hex digits, but the 32-bit C function would print only 8.
 */
function isWide(stack: LuaStack, index: number): boolean {
  if (index > stack.count) return false;
  const value = stack.number(index);
  return !(value >= 0 && value <= INT32_MAX);
}

function formatInteger(number: number, { flags, width, precision, letter }: Conversion): string {
  const isSigned = letter === "d" || letter === "i";
  const value = isSigned ? toInt64(number) : toUint64(number);
  const magnitude = value < 0n ? -value : value;
  let digits = (value === 0n ? "" : magnitude.toString(RADIXES[letter])).padStart(precision ?? 1, "0");
  let prefix = isSigned ? signOf(value, flags) : "";
  if (flags.includes("#") && letter === "o" && !digits.startsWith("0")) digits = `0${digits}`;
  if (flags.includes("#") && RADIXES[letter] === 16 && value !== 0n) prefix = "0x";
  if (flags.includes("0") && !flags.includes("-") && precision === undefined)
    digits = digits.padStart(width - prefix.length, "0");
  const text = letter === "X" ? (prefix + digits).toUpperCase() : prefix + digits;
  return flags.includes("-") ? text.padEnd(width) : text.padStart(width);
}

function signOf(value: bigint, flags: string): string {
  if (value < 0n) return "-";
  if (flags.includes("+")) return "+";
  return flags.includes(" ") ? " " : "";
}
