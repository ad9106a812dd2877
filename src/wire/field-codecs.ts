// Field codecs: convert one field of a message to a msgpack value and back. `pack` trusts its input, which
// comes from this process. `parse` validates type and range. It throws `InvalidField`, upon which `codec.ts`
// rejects the frame.
//
// Invariants:
// 1. `parse` returns exactly what `pack` was given (text with lone surrogates excepted), or throws.
// 2. A packed field is a scalar, text or bytes, unless its comment says that it is an array.
// 3. `pack` never yields `undefined`: msgpackr would encode it as an extension type, which receivers reject.

import { isMemberId, type MemberId, type RingId, SLOT_COUNT, type Slot } from "../base/ids.ts";
import { codeUnitAt } from "../base/text/code-units.ts";
import { interned } from "../base/text/string-interning.ts";
import { KEY_BYTES_MAX } from "./limits.ts";

/** Upper bounds of the bytes and msgpack items that a value adds to a frame. */
export interface FrameCost {
  bytes: number;
  items: number;
}

/** The encoder, decoder and size estimate of one field. */
export interface Field<T> {
  pack(value: T): unknown;
  /** @throws {InvalidField} when `raw` has the wrong type or is out of range */
  parse(raw: unknown): T;
  /** Maximum encoded size of a fixed-size field. Defaults to 9, a double. */
  readonly bytesMax?: number;
  /** Adds the maximum encoded size of a variable-size value to `cost`. */
  weigh?(value: T, cost: FrameCost): void;
}

const DOUBLE_BYTES = 9;
/** The largest msgpack header of a string, byte array or array. */
const HEADER_BYTES = 5;
const SLOT_BYTES = 3;
const RING_ID_BYTES = 17;

/** A field for every property of `T`, so that a property without a codec is a compile error. */
export type Fields<T> = { readonly [K in keyof T]-?: Field<T[K]> };

/** Malformed input from the network. Never leaves the wire layer. */
export class InvalidField extends Error {
  override readonly name = "InvalidField";
}

/**
 * Throws {@link InvalidField} unless `condition` holds. `expected` describes a valid value, for the error
 * message. Build that string once in advance: building it per call would cost more than the check.
 */
export function check(condition: boolean, expected: string): asserts condition {
  if (!condition) throw new InvalidField(`expected ${expected}`);
}

/** The `pack` function of fields that msgpack can encode without conversion. */
export function identity<T>(value: T): T {
  return value;
}

/** An integer from `min` to `max`; negative zero becomes zero. */
export function integer(min: number, max: number): Field<number> {
  const expected = `an integer from ${min} to ${max}`;
  return {
    bytesMax: max <= 127 ? 1 : max <= 0xffff_ffff ? 5 : DOUBLE_BYTES,
    pack: identity,
    parse(raw) {
      check(Number.isSafeInteger(raw), expected);
      const value = (raw as number) + 0;
      check(value >= min && value <= max, expected);
      return value;
    },
  };
}

export const uint32: Field<number> = integer(0, 0xffff_ffff);
/** A non-negative safe integer, such as a version, sequence number or client ID. */
export const count: Field<number> = integer(0, Number.MAX_SAFE_INTEGER);
export const positive: Field<number> = integer(1, Number.MAX_SAFE_INTEGER);

/** Any number but NaN and the infinities. */
export const finite: Field<number> = {
  pack: identity,
  parse(raw) {
    check(typeof raw === "number" && Number.isFinite(raw), "a finite number");
    return raw + 0;
  },
};

/** An instant or a duration in milliseconds, fractions allowed: from 0 to 2^53 - 1. */
export const millis: Field<number> = {
  pack: identity,
  parse(raw) {
    check(typeof raw === "number" && raw >= 0 && raw <= Number.MAX_SAFE_INTEGER, "milliseconds");
    return raw + 0;
  },
};

export const bool: Field<boolean> = {
  bytesMax: 1,
  pack: identity,
  parse(raw) {
    check(typeof raw === "boolean", "a boolean");
    return raw;
  },
};

/** `true`, `false` or a finite number: the result of a write. */
export const outcome: Field<boolean | number> = {
  pack: identity,
  parse: (raw) => (typeof raw === "boolean" ? raw : finite.parse(raw)),
};

/** The codec of an enumeration: a string from a closed set, sent as a small integer. */
export interface Constant<T extends string> extends Field<T> {
  readonly numbers: Readonly<Record<T, number>>;
  /** The enumeration's values, indexed by wire number. */
  readonly values: readonly T[];
}

/** An enumeration's codec. `numbers` must list every value, so an unnumbered one fails to compile. */
export function oneOf<T extends string>(numbers: Readonly<Record<T, number>>): Constant<T> {
  const values: T[] = [];
  for (const [value, number] of Object.entries(numbers) as [T, number][]) values[number] = value;
  return {
    numbers,
    values,
    bytesMax: 1,
    pack: (value) => numbers[value],
    parse(raw) {
      const value = typeof raw === "number" ? values[raw] : undefined;
      check(value !== undefined, "a known constant");
      return value;
    },
  };
}

/** A byte array. A decoded array is a view of the frame, not a copy. */
export const bytes: Field<Uint8Array> = {
  pack: identity,
  parse(raw) {
    check(raw instanceof Uint8Array, "bytes");
    return raw;
  },
  weigh(value, cost) {
    cost.bytes += HEADER_BYTES + value.length;
    cost.items += 1;
  },
};

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const BYTE_ORDER_MARK = 0xfeff;

/**
 * The codec of a text of at most `bytesMax` bytes in UTF-8. Text that begins with a byte order mark is sent
 * as raw bytes. Otherwise a key could change: without its native add-on, msgpackr drops the mark from texts
 * over 64 bytes.
 */
export function text(bytesMax: number, bytesMin = 0): Field<string> {
  const expected = `text of ${bytesMin} to ${bytesMax} bytes`;
  return {
    pack: (value) => (codeUnitAt(value, 0) === BYTE_ORDER_MARK ? encoder.encode(value) : value),
    parse(raw) {
      const value = raw instanceof Uint8Array && raw.length <= bytesMax ? decoder.decode(raw) : raw;
      check(typeof value === "string", expected);
      check(value.length >= bytesMin, expected);
      check(hasUtf8LengthWithin(value, bytesMax), expected);
      return value;
    },
    weigh: weighText,
  };
}

/** Adds the text's maximum encoded size to `cost`: a UTF-16 code unit takes at most 3 bytes in UTF-8. */
function weighText(value: string, cost: FrameCost): void {
  cost.bytes += HEADER_BYTES + 3 * value.length;
  cost.items += 1;
}

/** Human-readable text, which the sender truncates if it is too long. */
export function clipped(charactersMax: number): Field<string> {
  const field = text(3 * charactersMax);
  return { ...field, pack: (value) => field.pack(value.slice(0, charactersMax)) };
}

/** Whether the text has at most `bytesMax` bytes in UTF-8 (a lone surrogate counts 3). */
export function hasUtf8LengthWithin(value: string, bytesMax: number): boolean {
  if (value.length * 3 <= bytesMax) return true;
  if (value.length > bytesMax) return false;
  let length = 0;
  for (let index = 0; index < value.length; index++) {
    const unit = codeUnitAt(value, index);
    // A surrogate pair takes 4 bytes in UTF-8, so the second branch adds 2 bytes for each half.
    if (unit < 0x80) length += 1;
    else if (unit < 0x800 || isPaired(value, index)) length += 2;
    else length += 3;
  }
  return length <= bytesMax;
}

function isPaired(value: string, index: number): boolean {
  const unit = codeUnitAt(value, index) & 0xfc00;
  if (unit === 0xd800) return (codeUnitAt(value, index + 1) & 0xfc00) === 0xdc00;
  return unit === 0xdc00 && index > 0 && (codeUnitAt(value, index - 1) & 0xfc00) === 0xd800;
}

/** A cache key: 1 to {@link KEY_BYTES_MAX} bytes. */
export const key: Field<string> = text(KEY_BYTES_MAX, 1);
/** A key, a key prefix or a scan cursor, which may be empty. */
export const keyPart: Field<string> = text(KEY_BYTES_MAX);

/** The codec of an ASCII name that matches `pattern`. Size estimates use `bytesMax`, if it is given. */
function matching<T extends string>(pattern: RegExp, expected: string, bytesMax?: number): Field<T> {
  return {
    ...(bytesMax === undefined ? { weigh: weighText } : { bytesMax }),
    pack: identity,
    parse(raw) {
      check(typeof raw === "string" && pattern.test(raw), expected);
      return interned(raw as T);
    },
  };
}

export const memberId: Field<MemberId> = {
  pack: identity,
  parse(raw) {
    check(typeof raw === "string" && isMemberId(raw), "a member id");
    return interned(raw);
  },
  weigh: weighText,
};
export const memberIdOrNone: Field<MemberId | ""> = matching(
  /^[A-Za-z0-9._-]{0,64}$/,
  "a member id or nothing",
);
export const ringId: Field<RingId> = matching(/^[0-9a-f]{16}$/, "a ring id", RING_ID_BYTES);
export const ringIdOrNone: Field<RingId | ""> = matching(
  /^(?:[0-9a-f]{16})?$/,
  "a ring id or nothing",
  RING_ID_BYTES,
);
/** Zones, cluster names, cluster IDs: 0 to 64 characters. */
export const shortName: Field<string> = matching(/^[A-Za-z0-9._-]{0,64}$/, "a short name");
/** The codec of a node's software version: its release number and source revision. */
export const buildName: Field<string> = matching(/^[A-Za-z0-9.+_-]{1,64}$/, "the name of a build");
/** `host:port`, or "" for no address. Spaces and control characters are rejected, as addresses are logged. */
export const address: Field<string> = matching(/^[\x21-\x7e]{0,300}$/, "an address");

/** An array of at most `lengthMax` items. */
export function list<T>(field: Field<T>, lengthMax: number): Field<readonly T[]> {
  const expected = `an array of at most ${lengthMax} items`;
  return {
    pack: (values) => values.map((value) => field.pack(value)),
    parse(raw) {
      check(Array.isArray(raw), expected);
      check(raw.length <= lengthMax, expected);
      // Parse in place: the array is fresh from the decoder and has no other references.
      for (let index = 0; index < raw.length; index++) raw[index] = field.parse(raw[index]);
      return raw as T[];
    },
    weigh(values, cost) {
      cost.bytes += HEADER_BYTES;
      cost.items += 1;
      if (field.weigh === undefined) weighScalars(field, values.length, cost);
      else for (const value of values) field.weigh(value, cost);
    },
  };
}

function weighScalars<T>({ bytesMax = DOUBLE_BYTES }: Field<T>, count: number, cost: FrameCost): void {
  cost.bytes += count * bytesMax;
  cost.items += count;
}

/** An array of slots, strictly ascending. */
export function slots(lengthMax: number): Field<readonly Slot[]> {
  const expected = `an array of at most ${lengthMax} slots`;
  return {
    pack: identity,
    parse(raw) {
      check(Array.isArray(raw), expected);
      check(raw.length <= lengthMax, expected);
      let previous = -1;
      for (let index = 0; index < raw.length; index++) {
        const slot: unknown = raw[index];
        check(typeof slot === "number" && Number.isInteger(slot), "a slot");
        check(slot > previous && slot < SLOT_COUNT, "ascending slots");
        previous = slot;
      }
      return raw as Slot[];
    },
    weigh({ length }, cost) {
      cost.bytes += HEADER_BYTES + SLOT_BYTES * length;
      cost.items += 1 + length;
    },
  };
}

/** Makes a field optional: `undefined` is encoded as msgpack nil. */
export function optional<T>(field: Field<T>): Field<T | undefined> {
  return {
    pack: (value) => (value === undefined ? null : field.pack(value)),
    parse: (raw) => (raw === null ? undefined : field.parse(raw)),
    weigh(value, cost) {
      if (value === undefined || field.weigh === undefined) weighScalars(field, 1, cost);
      else field.weigh(value, cost);
    },
  };
}

/**
 * An object as an array of its fields, in the order given. Fields that a later version appends are ignored,
 * here and in every other array of fields.
 */
export function struct<T extends object>(fields: Fields<T>): Field<T> {
  const names = Object.keys(fields) as (keyof T)[];
  const expected = `an array of at least ${names.length} fields`;
  const fixed = { bytes: HEADER_BYTES, items: 1 };
  for (const name of names) if (fields[name].weigh === undefined) weighScalars(fields[name], 1, fixed);
  const varying = names.filter((name) => fields[name].weigh !== undefined);
  const weigh = varying.map((name) => fields[name].weigh!);
  return {
    pack: (value) => names.map((name) => fields[name].pack(value[name])),
    parse(raw) {
      check(Array.isArray(raw), expected);
      check(raw.length >= names.length, expected);
      const value: Partial<T> = {};
      for (let index = 0; index < names.length; index++) {
        const name = names[index]!;
        value[name] = fields[name].parse(raw[index]);
      }
      return value as T;
    },
    weigh(value, cost) {
      cost.bytes += fixed.bytes;
      cost.items += fixed.items;
      for (let index = 0; index < varying.length; index++) weigh[index]!(value[varying[index]!], cost);
    },
  };
}
