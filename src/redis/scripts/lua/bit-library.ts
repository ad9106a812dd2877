// The Lua `bit` library (LuaBitOp) for Redis scripts: bitwise operations with signed 32-bit results.

import type { LuaStack, Native } from "./lua-stack.ts";

/** Adding this to a double rounds it to an integer, which can then be read from the sum's low 32 bits. */
const ROUNDING_BIAS = 2 ** 52 + 2 ** 51;
const SCRATCH = new DataView(new ArrayBuffer(8));

const rotate = (bits: number, by: number): number => (bits << by) | (bits >>> -by);

/** The functions of Lua's `bit` library. Shift counts are taken modulo 32, as in the original library. */
export const BIT: Readonly<Record<string, Native>> = {
  tobit: unary((bits) => bits),
  bnot: unary((bits) => ~bits),
  bswap: unary((bits) => (rotate(bits, 8) & 0x00ff00ff) | (rotate(bits, 24) & 0xff00ff00)),
  band: folding((left, right) => left & right),
  bor: folding((left, right) => left | right),
  bxor: folding((left, right) => left ^ right),
  lshift: binary((bits, by) => bits << by),
  rshift: binary((bits, by) => (bits >>> by) | 0),
  arshift: binary((bits, by) => bits >> by),
  rol: binary(rotate),
  ror: binary((bits, by) => rotate(bits, -by)),
  tohex: toHex,
};

function unary(operation: (bits: number) => number): Native {
  return (stack) => {
    stack.pushNumber(operation(bitsAt(stack, 1)));
    return 1;
  };
}

function binary(operation: (bits: number, by: number) => number): Native {
  return (stack) => {
    stack.pushNumber(operation(bitsAt(stack, 1), bitsAt(stack, 2)));
    return 1;
  };
}

function folding(operation: (left: number, right: number) => number): Native {
  return (stack) => {
    let result = bitsAt(stack, 1);
    for (let index = stack.count; index > 1; index--) result = operation(result, bitsAt(stack, index));
    stack.pushNumber(result);
    return 1;
  };
}

/** `bit.tohex(value, digits)`. A negative number of digits selects upper case. */
function toHex(stack: LuaStack): number {
  const digits = (bitsAt(stack, 1) >>> 0).toString(16).padStart(8, "0");
  const count = stack.count < 2 ? 8 : bitsAt(stack, 2);
  const text = digits.slice(Math.max(0, 8 - Math.abs(count)));
  stack.pushText(count < 0 ? text.toUpperCase() : text);
  return 1;
}

/** Converts an argument to a 32-bit integer, rounding half to even. As in Redis, valid only up to 2^51. */
function bitsAt(stack: LuaStack, index: number): number {
  SCRATCH.setFloat64(0, stack.checkNumber(index) + ROUNDING_BIAS);
  return SCRATCH.getInt32(4);
}
