// Access control lists (ACL): a user may run certain classes of commands on certain key prefixes. Nodes
// enforce these grants on each authenticated connection. A client is also told its user's grants, so that it
// can reject a forbidden bulk call before sending any part of it.
//
// Anything not granted is denied. A command on keys needs grants for both its class and its keys' prefixes.
// A key can be a secret, such as a session ID. So its name, and any part of it, needs the right to read it.

import { isWithin } from "../keys/nested-names.ts";
import { clientKeyOf } from "../keys/redis-key-encoding.ts";

/** The command classes, in their canonical order. */
export const COMMAND_CLASSES = ["read", "write", "delete", "admin", "cluster"] as const;

/**
 * The kinds of command that a user can be granted.
 * - `read`: get values and list keys.
 * - `write`: set, touch and increment (which returns the new number).
 * - `delete`: remove keys.
 * - `admin`: read status and metrics, and act on other connections.
 * - `cluster`: remove nodes, and change weights and zones.
 */
export type CommandClass = (typeof COMMAND_CLASSES)[number];

/**
 * The most key prefixes that one user can be granted, and the most bytes per prefix. The limits keep the
 * grants small enough for the connection handshake. A users file that exceeds them is rejected.
 */
export const PREFIXES_MAX = 16;
export const PREFIX_BYTES_MAX = 128;

export interface Grants {
  /** The granted command classes, without repeats, in the order of {@link COMMAND_CLASSES}. */
  readonly classes: readonly CommandClass[];
  /** The permitted key prefixes; "" permits every key. */
  readonly prefixes: readonly string[];
}

/** Whether the user may run this class of commands, ignoring key prefixes. True if `grants` is undefined. */
export function mayUse(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || grants.classes.includes(commandClass);
}

/** Whether the command class is granted for this key. */
export function mayUseKey(grants: Grants | undefined, commandClass: CommandClass, key: string): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && hasGrantedPrefix(grants, key));
}

/** Whether the user may learn this stored key, or this start of stored keys, in whichever database. */
export function maySeeKey(grants: Grants | undefined, stored: string): boolean {
  return mayUseKey(grants, "read", clientKeyOf(stored));
}

/** Whether the command class is granted for all keys. */
export function mayUseAllKeys(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && grants.prefixes.includes(""));
}

/** Whether the user's grants cover this key. Given a key prefix, whether they cover all keys under it. */
export function hasGrantedPrefix(grants: Grants | undefined, keyOrPrefix: string): boolean {
  return grants === undefined || grants.prefixes.some((prefix) => isWithin(keyOrPrefix, prefix));
}

export function equalGrants(a: Grants, b: Grants): boolean {
  return equalLists(a.classes, b.classes) && equalLists(a.prefixes, b.prefixes);
}

/** Whether two lists hold the same strings in the same order. */
export function equalLists(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((value, index) => value === b[index]);
}
