// Cluster IDs (`genesisId`). A new cluster gets 16 random hex digits. The first eight are its "family", which
// survives a restart from snapshots. A node keeps only snapshots of its own family.
//
// When a cluster loses its majority, the remaining nodes can found a replacement. Its ID has the form
// ID_ROOT_PARENT_TIME: the original cluster's family, the second half of the replaced cluster's random
// digits, and the founding time in base 36. After a split brain, two running clusters can have the same root.
// They are called rivals, and the one founded later wins.

const FAMILY_LENGTH = 8;
const RANDOM_LENGTH = 16;
const SEPARATOR = "_";

export function familyOf(id: string): string {
  return id.slice(0, FAMILY_LENGTH);
}

/** The ID of a cluster restarted from snapshots of cluster `former`: only hex digits 9 to 16 are new. */
export function restartedId(former: string, random: string): string {
  const [, ...ancestry] = former.split(SEPARATOR);
  return [familyOf(former) + random.slice(FAMILY_LENGTH), ...ancestry].join(SEPARATOR);
}

/** The ID of a cluster that replaces cluster `parent` at `wallMs`: `id` plus a suffix naming the parent. */
export function successorId(id: string, parent: string, wallMs: number): string {
  const foundedMs = Math.max(Math.floor(wallMs), foundedMsOf(parent) + 1);
  return [id.slice(0, RANDOM_LENGTH), rootOf(parent), tagOf(parent), foundedMs.toString(36)].join(SEPARATOR);
}

/** Whether two different clusters descend from the same original cluster, as after a split brain. */
export function areRivals(one: string, other: string): boolean {
  return one !== other && rootOf(one) === rootOf(other) && foundedMsOf(one) + foundedMsOf(other) > 0;
}

/** Whether cluster `one` wins a split brain against `other`: same original cluster, but founded later. */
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
