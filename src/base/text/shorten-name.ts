// Shortens node and zone names to the 64 characters that the wire format allows. Platforms supply longer
// ones: the name of a Kubernetes node or pod can have 253 characters.
//
// The algorithm must never change: shortened names are stored in snapshots and compared across processes.

import { xxh32 } from "../hashing/xxh32.ts";
import { codeUnitAt } from "./code-units.ts";

const LONG_NAME = /^[A-Za-z0-9._-]{65,}$/;
/** Characters kept at each end: host names usually differ at the start, and pod names at the end. */
const KEPT_LENGTH = 27;

/**
 * Shortens a name of more than 64 characters to `START-HASH-END`, where HASH covers the whole name. A name
 * with invalid characters is returned unchanged, so that the later validation error quotes the original.
 */
export function shortenName(name: string): string {
  if (!LONG_NAME.test(name)) return name;
  const codes = Int32Array.from(name, (character) => codeUnitAt(character, 0));
  const hash = xxh32(codes, codes.byteLength).toString(16).padStart(8, "0");
  return `${name.slice(0, KEPT_LENGTH)}-${hash}-${name.slice(-KEPT_LENGTH)}`;
}
