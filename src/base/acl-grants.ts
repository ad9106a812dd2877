// Access control lists (ACL): a user is granted command classes on key prefixes. Nodes enforce the grants on
// each authenticated connection. Clients receive their own, so that they can reject a bulk call before
// sending any of it.
//
// Two rules: anything not granted is denied, and a command on keys also needs a matching prefix.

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
 * Limits on a user's prefixes and on the bytes of each, so that the grants fit in the handshake. A users file
 * that exceeds them is rejected.
 */
export const PREFIXES_MAX = 16;
export const PREFIX_BYTES_MAX = 128;

export interface Grants {
  /** The granted command classes, without repeats, in the order of {@link COMMAND_CLASSES}. */
  readonly classes: readonly CommandClass[];
  /** The permitted key prefixes; "" permits every key. */
  readonly prefixes: readonly string[];
}

/** Whether the command class is granted, ignoring key prefixes. `undefined` grants permit everything. */
export function mayUse(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || grants.classes.includes(commandClass);
}

/** Whether the command class is granted for this key. */
export function mayUseKey(grants: Grants | undefined, commandClass: CommandClass, key: string): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && hasGrantedPrefix(grants, key));
}

/** Whether the command class is granted for all keys. */
export function mayUseAllKeys(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && grants.prefixes.includes(""));
}

/** Whether the key, or every key with this prefix, falls under a granted prefix. */
export function hasGrantedPrefix(grants: Grants | undefined, keyOrPrefix: string): boolean {
  return grants === undefined || grants.prefixes.some((prefix) => keyOrPrefix.startsWith(prefix));
}

export function equalGrants(a: Grants, b: Grants): boolean {
  return equalLists(a.classes, b.classes) && equalLists(a.prefixes, b.prefixes);
}

/** Whether two lists hold the same strings in the same order. */
export function equalLists(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((value, index) => value === b[index]);
}
