// What kind of object a value is, whichever realm made it. `vm`, Jest and `structuredClone` hand out objects
// whose classes are not those of this module: going by `instanceof` alone, a Date of theirs would be stored
// as an empty object.

import { types } from "node:util";

/** `view`: a typed array or a DataView. `object`: whatever has no kind of its own. */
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

/** The kind of an object. One of a subclass is of the kind of the class. */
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
