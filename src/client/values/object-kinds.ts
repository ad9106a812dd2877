// Determines an object's built-in type without relying on `instanceof`. Under `vm` or Jest, objects can come
// from another realm with its own classes. `instanceof` would miss such a Date, and it would be stored as
// `{}`.

import { types } from "node:util";

/** `view` is a typed array or DataView, `pattern` a RegExp, and `object` anything not listed. */
export type ObjectKind =
  | "array"
  | "buffer"
  | "date"
  | "error"
  | "map"
  | "object"
  | "pattern"
  | "set"
  | "view";

export function kindOf(value: object): ObjectKind {
  if (Object.getPrototypeOf(value) === Object.prototype) return "object";
  if (Array.isArray(value)) return "array";
  if (ArrayBuffer.isView(value)) return "view";
  if (value instanceof Error) return "error";
  if (value instanceof Date || types.isDate(value)) return "date";
  const tag = Object.prototype.toString.call(value);
  // Usually an instance of an application's class: skip the checks below.
  if (tag === "[object Object]") return "object";
  if (value instanceof Map || types.isMap(value)) return "map";
  if (value instanceof Set || types.isSet(value)) return "set";
  if (types.isRegExp(value)) return "pattern";
  if (types.isArrayBuffer(value)) return "buffer";
  // The DOMException of an aborted `fetch` passes no other test for errors.
  if (types.isNativeError(value) || tag === "[object DOMException]") return "error";
  return "object";
}
