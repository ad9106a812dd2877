// Client-side ACL checks. The nodes enforce access; the client checks too, so that a bulk call with a
// forbidden key fails before any part is applied. Key scans cover only the prefixes that the user may read.

import {
  type CommandClass,
  type Grants,
  hasGrantedPrefix,
  mayUse,
  mayUseKey,
} from "../../base/connection/acl-grants.ts";
import { CacheError } from "../../base/errors.ts";
import { isWithin } from "../../base/keys/nested-names.ts";

export interface Caller {
  readonly user: string;
  /** The command classes and key prefixes that the user may use; `undefined` for unrestricted access. */
  readonly grants: Grants | undefined;
}

/** @throws {CacheError} ERR_FORBIDDEN whose `details.key` is the first key that the user has no grant for */
export function checkMany(
  { user, grants }: Caller,
  commandClass: CommandClass,
  keys: readonly string[],
): void {
  if (grants === undefined) return;
  const denied = keys.find((key) => !mayUseKey(grants, commandClass, key));
  if (denied === undefined) return;
  const message = `User ${user} may not ${commandClass} one of the keys: nothing was done`;
  throw new CacheError("ERR_FORBIDDEN", message, { details: { key: denied }, applied: "no" });
}

/**
 * Returns the prefixes to scan so that each readable key under `prefix` is listed once: `prefix` itself if it
 * is fully granted, otherwise the granted prefixes within it.
 *
 * @throws {CacheError} ERR_FORBIDDEN when no key may be listed at all
 */
export function listablePrefixes({ user, grants }: Caller, prefix: string): readonly string[] {
  if (!mayUse(grants, "read")) throw new CacheError("ERR_FORBIDDEN", `User ${user} may not list keys`);
  if (hasGrantedPrefix(grants, prefix)) return [prefix];
  return grants?.prefixes.filter((granted) => isWithin(granted, prefix)) ?? [];
}
