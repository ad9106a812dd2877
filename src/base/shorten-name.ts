// Shortens node and zone names to the 64 characters that the wire format allows. Platforms supply longer
// ones: the name of a Kubernetes node or pod can have 253 characters.
//
// The result is stored in snapshots and compared between nodes and clients, so it must never change.

import { xxh32 } from "./xxh32.ts";

const LONG_NAME = /^[A-Za-z0-9._-]{65,}$/;
/** Characters kept at each end: host names usually differ at the start, and pod names at the end. */
const KEPT_LENGTH = 27;

/**
 * Returns a name of more than 64 characters as `START-HASH-END`, where the hash covers the whole name.
 * Returns any other text unchanged, also one with invalid characters, so that validation can report it as
 * given.
 */
export function shortenName(name: string): string {
  if (!LONG_NAME.test(name)) return name;
  const codes = Int32Array.from(name, (character) => character.charCodeAt(0));
  const hash = xxh32(codes, codes.byteLength).toString(16).padStart(8, "0");
  return `${name.slice(0, KEPT_LENGTH)}-${hash}-${name.slice(-KEPT_LENGTH)}`;
}
