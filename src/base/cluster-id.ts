// Cluster IDs (`genesisId`). A new cluster gets 16 random hex digits. The first eight are its family: nodes
// keep snapshots only of their own family.
//
// A cluster that replaces another after a lost majority appends its ancestry, as ID_ROOT_PARENT_TIME:
// the family of the original cluster, the rest of its parent's ID, and its founding time in base 36. Two
// clusters with one root are rivals: both sides of a partition went on, and the later founded one prevails.

const FAMILY_LENGTH = 8;
const RANDOM_LENGTH = 16;
const SEPARATOR = "_";

export function familyOf(id: string): string {
  return id.slice(0, FAMILY_LENGTH);
}

/**
 * The ID for a cluster restarted from snapshots of `former`: its family and ancestry, and new random bits.
 */
export function restartedId(former: string, random: string): string {
  const [, ...ancestry] = former.split(SEPARATOR);
  return [familyOf(former) + random.slice(FAMILY_LENGTH), ...ancestry].join(SEPARATOR);
}

/** Appends the ancestry of a cluster that replaces `parent` at `wallMs`. It outranks the parent. */
export function successorId(id: string, parent: string, wallMs: number): string {
  const foundedMs = Math.max(Math.floor(wallMs), foundedMsOf(parent) + 1);
  return [id.slice(0, RANDOM_LENGTH), rootOf(parent), tagOf(parent), foundedMs.toString(36)].join(SEPARATOR);
}

/** Whether the two clusters descend from one, so that one of them must give way when they meet. */
export function areRivals(one: string, other: string): boolean {
  return one !== other && rootOf(one) === rootOf(other) && foundedMsOf(one) + foundedMsOf(other) > 0;
}

/** Whether `one` is a rival of `other` and prevails over it. */
export function outranks(one: string, other: string): boolean {
  const laterByMs = foundedMsOf(one) - foundedMsOf(other);
  return areRivals(one, other) && (laterByMs > 0 || (laterByMs === 0 && one > other));
}

/** Whether the cluster `id` directly replaced `parent`. */
export function isChildOf(id: string, parent: string): boolean {
  return id.split(SEPARATOR)[2] === tagOf(parent);
}

/** When a cluster replaced its parent, in Unix ms; 0 for an original cluster. */
export function foundedMsOf(id: string): number {
  return Number.parseInt(id.split(SEPARATOR)[3] ?? "0", 36) || 0;
}

function rootOf(id: string): string {
  return id.split(SEPARATOR)[1] ?? familyOf(id);
}

function tagOf(id: string): string {
  return id.slice(FAMILY_LENGTH, RANDOM_LENGTH);
}
