// Validates a value before encoding: msgpackr would silently drop functions, overflow the stack on a cycle,
// and turn a forgotten `await` into an empty object. The walk is iterative, and errors name the path of the
// offending part. It also adds up the least size of each part, because shared parts and holes let a small
// value take gigabytes to encode.

import { types } from "node:util";
import { argumentError, CacheError } from "../../base/errors.ts";
import { codeUnitAt } from "../../base/text/code-units.ts";
import { formatBytes } from "../../base/text/units.ts";
import { partsOfError } from "./error-codec.ts";
import { isFieldName } from "./msgpack-record-format.ts";
import { kindOf, type ObjectKind } from "./object-kinds.ts";
import { viewNumber } from "./typed-arrays.ts";

/** The maximum nesting depth of a stored value. Deeper values are rejected. */
export const VALUE_DEPTH_MAX = 128;
/** The most objects, arrays, maps and sets in one value. A shared one counts each time it occurs. */
export const VALUE_CONTAINERS_MAX = 1_000_000;

/** The walk stops at this multiple of the size limit. Up to it, the error can give the exact size. */
export const OVERSIZE_FACTOR = 1.5;

export interface ValueLimit {
  readonly bytesMax: number;
  /** Whether objects may share their property names. */
  readonly useRecords: boolean;
}

/** Object types that would not survive a round trip, each with its description for the error message. */
const REFUSED: readonly (readonly [isOne: (value: object) => boolean, what: string])[] = [
  [types.isPromise, "a promise (is an await missing?)"],
  [types.isWeakMap, "a WeakMap"],
  [types.isWeakSet, "a WeakSet"],
  [types.isSharedArrayBuffer, "a SharedArrayBuffer"],
  [types.isNumberObject, "a Number object (store the number itself)"],
  [types.isStringObject, "a String object (store the string itself)"],
  [types.isBooleanObject, "a Boolean object (store true or false itself)"],
];

/** The first two properties of an Error, message and cause, must be storable. Others may be omitted. */
const ERROR_PARTS_REQUIRED = 2;
const ALL_REQUIRED = 2 ** 30;

/** The children of an object or array, with their property names; an array has no names. */
type Parts = readonly [parts: readonly unknown[], names?: readonly string[]];

/** One level of the walk's stack: an object, and the position reached among its parts. */
interface Frame {
  readonly container: object;
  readonly parts: readonly unknown[];
  readonly names: readonly string[] | undefined;
  /** How many leading children must be storable. The rest (an Error's extra properties) may be omitted. */
  readonly required: number;
  /** How many objects and arrays had been visited when the walk entered this one. */
  readonly before: number;
  readonly bytesBefore: number;
  next: number;
}

/** The result of validating a value that must be rebuilt before msgpackr can encode it. */
export interface ValueNeeds {
  /** Whether this property of an error is to be left out. */
  isLeftOut(error: object, name: string): boolean;
}

/**
 * Checks that a value survives encoding and decoding. Returns `undefined` if msgpackr can encode it as it is,
 * and `ValueNeeds` if some parts must be converted first. Examples are a Map, an error, -0, a string with a
 * byte order mark, an object with `toJSON`, and a Date from another `vm` context. Unstorable properties of
 * errors, such as the sockets that libraries attach, are omitted.
 *
 * @throws {CacheError} ERR_INVALID_ARGUMENT naming the path in the value; ERR_TOO_LARGE for too many objects,
 * or far too many bytes
 */
export function checkValue(value: unknown, limit: ValueLimit): ValueNeeds | undefined {
  const check = new ValueCheck(limit);
  check.run(value);
  return check.needsRebuild ? check : undefined;
}

class ValueCheck implements ValueNeeds {
  needsRebuild = false;
  readonly #frames: Frame[] = [];
  #containers = 0;
  readonly #leftOut = new Map<object, Set<string>>();
  readonly #limit: ValueLimit;
  /** A lower bound on the encoded size of the parts seen so far. */
  #bytes = 0;

  constructor(limit: ValueLimit) {
    this.#limit = limit;
  }

  isLeftOut(error: object, name: string): boolean {
    return this.#leftOut.get(error)?.has(name) === true;
  }

  run(value: unknown): void {
    const { bytesMax } = this.#limit;
    this.#visit(value);
    for (let frame = this.#frames.at(-1); frame !== undefined; frame = this.#frames.at(-1)) {
      // An optional property of an Error may yet be left out.
      if (this.#bytes > OVERSIZE_FACTOR * bytesMax && !this.#frames.some(isInOptionalPart))
        throw tooLarge(this.#bytes, bytesMax, "at least ");
      if (frame.next === frame.parts.length) {
        this.#frames.pop();
        continue;
      }
      const part = frame.parts[frame.next++];
      try {
        this.#visit(part);
      } catch (error) {
        if (!this.#leaveOut()) throw error;
      }
    }
  }

  #visit(part: unknown): void {
    const frames = this.#frames;
    const subject = jsonOf(part);
    const problem = problemOf(subject) ?? (frames.length === 0 ? problemOfWhole(subject, part) : undefined);
    if (problem !== undefined) throw invalid(frames, problem);
    if (typeof subject !== "object" || subject === null) {
      this.needsRebuild ||= subject !== part || needsExtension(subject) || isCut(subject);
      this.#bytes += extraBytesOf(subject);
      return;
    }
    const kind = kindOf(subject);
    this.needsRebuild ||= subject !== part || needsStandIn(subject, kind);
    if (kind === "view" || kind === "buffer") this.#bytes += (subject as ArrayBuffer).byteLength;
    if (LEAVES.has(kind)) return;
    if (frames.some(({ container }) => container === subject)) {
      throw invalid(frames, "a reference back to an object that contains it");
    }
    if (frames.length === VALUE_DEPTH_MAX) throw invalid(frames, `nested more than ${VALUE_DEPTH_MAX} deep`);
    if (++this.#containers > VALUE_CONTAINERS_MAX) throw tooMany();
    const required = kind === "error" ? ERROR_PARTS_REQUIRED : ALL_REQUIRED;
    const [parts, names] = partsOf(subject, kind, frames);
    this.needsRebuild ||= kind === "object" && names?.some(isCut) === true;
    const before = this.#containers;
    const bytesBefore = this.#bytes;
    frames.push({ container: subject, parts, names, required, before, bytesBefore, next: 0 });
    this.#bytes += parts.length;
    if (kind === "object")
      for (const name of names!)
        if (!this.#limit.useRecords || !isFieldName(name)) this.#bytes += name.length;
  }

  /**
   * After a validation error: if the walk is in an optional property of an Error, omits that property and
   * returns true.
   */
  #leaveOut(): boolean {
    const index = this.#frames.findLastIndex(isInOptionalPart);
    const frame = this.#frames[index];
    if (frame === undefined) return false;
    this.#frames.length = index + 1;
    this.#containers = frame.before;
    this.#bytes = frame.bytesBefore;
    const names = this.#leftOut.get(frame.container) ?? new Set();
    this.#leftOut.set(frame.container, names.add(frame.names?.[frame.next - 1] ?? ""));
    return true;
  }
}

function isInOptionalPart({ next, required }: Frame): boolean {
  return next > required;
}

/** The least that a primitive takes beyond its first byte, which its container has counted. */
function extraBytesOf(value: unknown): number {
  if (typeof value === "string") return value.length;
  if (typeof value === "number") return value >> 0 === value || value >>> 0 === value ? 0 : 8;
  return value === undefined ? 2 : 0;
}

/** Applies an object's `toJSON`, if any. Dates and typed arrays are exempt: they have their own encodings. */
export function jsonOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const { toJSON } = value as { toJSON?: unknown };
  if (typeof toJSON !== "function" || value instanceof Date || types.isDate(value)) return value;
  return ArrayBuffer.isView(value) ? value : toJSON.call(value);
}

/** Whether the string has no lone surrogates, so that UTF-8 can encode it. */
export function isWellFormed(text: string): boolean {
  // Node 20 has `String.prototype.isWellFormed`, but TypeScript's ES2023 types do not declare it.
  return (text as string & { isWellFormed(): boolean }).isWellFormed();
}

/** Whether the value is a string with half a surrogate pair (`wtf8.ts`). */
export function isCut(value: unknown): boolean {
  return typeof value === "string" && !isWellFormed(value);
}

/** Whether msgpackr would alter the primitive: it loses the sign of -0, and may drop a byte order mark. */
export function needsExtension(value: unknown): boolean {
  return typeof value === "string" ? codeUnitAt(value, 0) === 0xfeff : Object.is(value, -0);
}

/** Whether msgpackr would encode the object wrongly, as it does objects from another `vm` context. */
function needsStandIn(value: object, kind: ObjectKind): boolean {
  switch (kind) {
    case "object":
    case "array":
      return false;
    case "date":
      return !(value instanceof Date);
    case "pattern":
      return !(value instanceof RegExp);
    case "set":
      return !(value instanceof Set);
    case "view":
      return value.constructor !== Uint8Array && !Buffer.isBuffer(value);
    default:
      return true;
  }
}

/** Kinds of object that contain no further values to check. */
const LEAVES: ReadonlySet<ObjectKind> = new Set(["date", "pattern", "buffer", "view"]);

function partsOf(container: object, kind: ObjectKind, frames: readonly Frame[]): Parts {
  switch (kind) {
    case "array":
      return [container as readonly unknown[]];
    case "map": {
      const entries = [...(container as ReadonlyMap<unknown, unknown>)];
      return [entries.flat(), entries.flatMap(([key]) => [".<key>", `.get(${showKey(key)})`])];
    }
    case "set": {
      const parts = [...(container as ReadonlySet<unknown>)];
      return [parts, parts.map(() => ".<element>")];
    }
    case "error": {
      const { message, cause, errors, fields } = partsOfError(container as Error);
      const names = ["message", "cause", "errors", ...Object.keys(fields)];
      return [[message, cause, errors, ...Object.values(fields)], names];
    }
    default:
      return propertiesOf(container, frames);
  }
}

function propertiesOf(container: object, frames: readonly Frame[]): Parts {
  const names = Object.keys(container);
  if (names.includes("__proto__")) throw invalid(frames, "an object with a property named __proto__");
  return [names.map((name) => (container as Record<string, unknown>)[name]), names];
}

/** Describes why a value cannot be stored, ignoring its children; `undefined` if it can be stored. */
function problemOf(value: unknown): string | undefined {
  switch (typeof value) {
    case "function":
      return "a function";
    case "symbol":
      return "a symbol";
    case "object":
      return value === null ? undefined : objectProblem(value);
    default:
      return undefined;
  }
}

function objectProblem(value: object): string | undefined {
  // Fast path for plain objects and arrays.
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === Array.prototype || prototype === null) return undefined;
  const name = Object.prototype.toString.call(value).slice(8, -1);
  if (name === "Date" || name === "Object") return undefined;
  if (ArrayBuffer.isView(value)) return viewNumber(value) === undefined ? `a ${name}` : undefined;
  const refused = REFUSED.find(([isOne]) => isOne(value));
  if (refused !== undefined) return refused[1];
  // Reject built-ins such as URLSearchParams, Blob or iterators. They have no properties to store.
  const isEmpty =
    Symbol.toStringTag in value && Object.keys(value).length === 0 && kindOf(value) === "object";
  return isEmpty ? `a ${name}, which would come back empty` : undefined;
}

/**
 * Describes why nothing would be left of a whole value. Within a value, both cases are stored as JSON stores
 * them, because libraries return such parts: node-postgres has an interval of zero without any field.
 */
function problemOfWhole(subject: unknown, given: unknown): string | undefined {
  if (subject === undefined && given !== undefined) return "an object whose toJSON returns undefined";
  return typeof subject === "object" && subject !== null && isOpaque(subject)
    ? "an instance without public fields, which would come back empty (give it toJSON)"
    : undefined;
}

/** Whether an instance has no property to store, but getters, methods or hidden properties. */
function isOpaque(value: object): boolean {
  const isInstance = Object.getPrototypeOf(value) !== Object.prototype && kindOf(value) === "object";
  if (!isInstance || Object.keys(value).length > 0) return false;
  // The last prototype is `Object.prototype`, of this or another `vm` context.
  for (let part = value; Object.getPrototypeOf(part) !== null; part = Object.getPrototypeOf(part))
    if (Reflect.ownKeys(part).some((name) => name !== "constructor")) return true;
  return false;
}

function invalid(frames: readonly Frame[], problem: string): CacheError {
  const place = frames.map(placeIn).join("");
  return argumentError("value", `Value cannot be stored: value${place} is ${problem}`, { path: place });
}

/** Formats one segment of the error's path: the index or property that the frame visited last. */
function placeIn({ names, next }: Frame): string {
  const index = next - 1;
  const name = names?.[index];
  if (next === 0) return "";
  if (names === undefined) return `[${index}]`;
  if (name === undefined) return "";
  if (name.startsWith(".")) return name;
  return /^[A-Za-z_$][\w$]*$/.test(name) ? `.${name}` : `[${JSON.stringify(name.slice(0, 100))}]`;
}

function showKey(key: unknown): string {
  if (typeof key === "string") return JSON.stringify(key.slice(0, 100));
  return typeof key === "object" || typeof key === "function" ? "..." : String(key);
}

export function tooLarge(bytes: number, bytesMax: number, qualifier: "" | "at least " = ""): CacheError {
  return new CacheError(
    "ERR_TOO_LARGE",
    `Value must be at most ${bytesMax} bytes (${formatBytes(bytesMax)}), received ${qualifier}${bytes}`,
    { details: { bytes, bytesMax }, applied: "no" },
  );
}

function tooMany(): CacheError {
  return new CacheError("ERR_TOO_LARGE", `Value has more than ${VALUE_CONTAINERS_MAX} objects and arrays`, {
    details: { argument: "value" },
    applied: "no",
  });
}
