// The format strings of `struct`, with the sizes of Redis on a 64-bit little-endian machine.

import type { LuaStack } from "./lua-stack.ts";

/** One option of a format that stands for bytes. */
export interface Field {
  /** `chars` of size 0 and `zero-terminated` have the size of their value. */
  readonly kind: "signed" | "unsigned" | "float" | "padding" | "chars" | "zero-terminated";
  readonly size: number;
  /** Its offset is a multiple of this. */
  readonly alignment: number;
  readonly isLittleEndian: boolean;
}

/** Larger integers are an error, as in Redis. */
const INTEGER_BYTES_MAX = 32;
/** What `!` without a number means. */
const NATIVE_ALIGNMENT = 8;

/** An option's letter, and its number if it takes one. */
const OPTION = /([iIc!])(\d*)|./gs;
/** Kind and default size. */
const FIELDS: Readonly<Record<string, readonly [Field["kind"], number]>> = {
  b: ["signed", 1],
  B: ["unsigned", 1],
  h: ["signed", 2],
  H: ["unsigned", 2],
  i: ["signed", 4],
  I: ["unsigned", 4],
  l: ["signed", 8],
  L: ["unsigned", 8],
  T: ["unsigned", 8],
  f: ["float", 4],
  d: ["float", 8],
  x: ["padding", 1],
  c: ["chars", 1],
  s: ["zero-terminated", 0],
};

/** Yields the fields of a format in order. Raises a Lua error on reaching an invalid option. */
export function* fieldsOf(stack: LuaStack, format: string): Generator<Field> {
  let [isLittleEndian, alignmentMax] = [true, 1];
  // A format is a C string.
  for (const [whole, counted, digits] of format.split("\0", 1).join("").matchAll(OPTION)) {
    const letter = counted ?? whole;
    const number = digits ? Number(digits) : undefined;
    if (number !== undefined && number >= 2 ** 31) stack.fail("integral size overflow");
    if (letter === "<" || letter === ">") isLittleEndian = letter === "<";
    else if (letter === "!") alignmentMax = checkAlignment(stack, number ?? NATIVE_ALIGNMENT);
    else if (letter !== " ") {
      const [kind, defaultSize] =
        FIELDS[letter] ?? stack.failArgument(1, `invalid format option '${letter}'`);
      const size = number ?? defaultSize;
      if (kind !== "chars" && size > INTEGER_BYTES_MAX)
        stack.fail(`integral size ${size} is larger than limit of ${INTEGER_BYTES_MAX}`);
      const alignment = kind === "chars" || size === 0 ? 1 : Math.min(size, alignmentMax);
      yield { kind, size, alignment, isLittleEndian };
    }
  }
}

/** Bytes to skip before a field that would begin at `offset`. Redis masks also for sizes such as 3. */
export function paddingBefore({ alignment }: Field, offset: number): number {
  const mask = alignment - 1;
  return (alignment - (offset & mask)) & mask;
}

function checkAlignment(stack: LuaStack, alignment: number): number {
  if (alignment === 0 || (alignment & (alignment - 1)) !== 0)
    stack.fail(`alignment ${alignment} is not a power of 2`);
  return alignment;
}
