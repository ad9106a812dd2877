// Access control lists (ACL): a user is granted command classes on key prefixes. Nodes enforce the grants on
// each authenticated connection. Clients receive their own, so that they can reject a bulk call before
// sending any of it.
//
// Two rules: anything not granted is denied, and a command on keys also needs a matching prefix.

/** The command classes, in their canonical order. */
export const COMMAND_CLASSES = ["read", "write", "delete", "admin", "cluster"] as const;

/**
 * `read`: values, and the names of keys. `write`: sets, touches, increments (which return the new number).
 * `delete`: removing keys.
 * `admin`: status, metrics, and what concerns other connections. `cluster`: taking nodes out of the cluster,
 * weights and zones.
 */
export type CommandClass = (typeof COMMAND_CLASSES)[number];

/**
 * Limits on a user's prefixes and on the bytes of each, so that the grants fit in the handshake. A users file
 * that exceeds them is rejected.
 */
export const PREFIXES_MAX = 16;
export const PREFIX_BYTES_MAX = 128;

/** What a user may do. */
export interface Grants {
  /** Without repeats, in the order of {@link COMMAND_CLASSES}. */
  readonly classes: readonly CommandClass[];
  /** The permitted key prefixes; "" permits every key. */
  readonly prefixes: readonly string[];
}

/** Whether the class is granted, ignoring keys. Here and below, `undefined` grants permit everything. */
export function mayUse(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || grants.classes.includes(commandClass);
}

/** Whether the class is granted for this key. */
export function mayUseKey(grants: Grants | undefined, commandClass: CommandClass, key: string): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && isWithin(grants, key));
}

/** Whether the class is granted for all keys. */
export function mayUseAllKeys(grants: Grants | undefined, commandClass: CommandClass): boolean {
  return grants === undefined || (grants.classes.includes(commandClass) && grants.prefixes.includes(""));
}

/** Whether the key, or every key with this prefix, falls under a granted prefix. */
export function isWithin(grants: Grants | undefined, keyOrPrefix: string): boolean {
  return grants === undefined || grants.prefixes.some((prefix) => keyOrPrefix.startsWith(prefix));
}

/** Whether two grants are the same. */
export function equalGrants(a: Grants, b: Grants): boolean {
  const isSame = (x: readonly string[], y: readonly string[]) =>
    x.length === y.length && x.every((value, index) => value === y[index]);
  return isSame(a.classes, b.classes) && isSame(a.prefixes, b.prefixes);
}
