// Lets `toEqual` recognize equal bytes at once. By itself it treats each byte as a property, and takes
// seconds for a megabyte. Arrays that differ in type or content still get its own verdict.

import { expect } from "vitest";

/** Test files that share a module cache each run this setup, so add the tester only once. */
const IS_ADDED = Symbol.for("equal bytes");
if (!(IS_ADDED in expect)) Object.assign(expect, { [IS_ADDED]: true }).addEqualityTesters([haveEqualBytes]);

function haveEqualBytes(a: unknown, b: unknown): true | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array)) return undefined;
  return (a.constructor === b.constructor && Buffer.compare(a, b) === 0) || undefined;
}
