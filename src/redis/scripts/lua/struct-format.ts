// Parses the format strings of the Lua `struct` library, with the type sizes of 64-bit little-endian Redis.

import type { LuaStack } from "./lua-stack.ts";

/** One field of a binary record, as described by an option in a `struct` format string. */
export interface Field {
  /** The field's type. A `zero-terminated` field, or `chars` with size 0, is as long as its value. */
  readonly kind: "signed" | "unsigned" | "float" | "padding" | "chars" | "zero-terminated";
  readonly size: number;
  /** The field is padded to start at a multiple of this many bytes. */
  readonly alignment: number;
  readonly isLittleEndian: boolean;
}

/** Maximum size of an integer field in a `struct` format. A larger size is an error, as in Redis. */
const INTEGER_BYTES_MAX = 32;
/** The alignment that the format option `!` selects when no number follows it. */
const NATIVE_ALIGNMENT = 8;

/** Matches one format option: a letter, and its size if the letter takes one. */
const OPTION = /([iIc!])(\d*)|./gs;
/** The field kind and default size in bytes for each format letter. */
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
  // Redis reads the format as a C string, so it ends at the first NUL byte.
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

/** Returns the padding that aligns a field at `offset`. Like Redis, it assumes a power-of-two alignment. */
export function paddingBefore({ alignment }: Field, offset: number): number {
  const mask = alignment - 1;
  return (alignment - (offset & mask)) & mask;
}

function checkAlignment(stack: LuaStack, alignment: number): number {
  if (alignment === 0 || (alignment & (alignment - 1)) !== 0)
    stack.fail(`alignment ${alignment} is not a power of 2`);
  return alignment;
}
