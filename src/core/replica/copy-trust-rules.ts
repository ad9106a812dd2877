// Decides whether a copy of a slot may be treated as current. If no copy may, the slot is emptied
// (`replica/clear-after-majority-loss.ts`): a miss is harmless, and a deleted value that returns is not.

import { sourcesNeeded } from "../cluster/cluster-view.ts";
import type { StopKind } from "../shared/warm-start.ts";

/**
 * Whether these copies together have every acknowledged write, because they overlap every write quorum.
 *
 * @param copies.trusted In-sync replicas, and snapshots that {@link isSnapshotTrusted} accepts.
 * @param isAnyFinal Whether all nodes have restarted, and one copy is no crashed node's: a node that stops
 * cleanly has missed nothing, and a backup is meant to be restored.
 */
export function canVouch(
  copies: { readonly trusted: number; readonly replicas: number },
  isAnyFinal = false,
): boolean {
  return copies.trusted >= (isAnyFinal ? 1 : sourcesNeeded(copies.replicas));
}

/** Whether a loaded snapshot counts as a copy. `stop` is `undefined` after a crash. */
export function isSnapshotTrusted(stop: StopKind | undefined, isFullRestart: boolean): boolean {
  return stop === "clean" || (stop === undefined && isFullRestart);
}

/** A node's contact with its ring. Members that said goodbye are left out. */
export interface Contact {
  readonly members: number;
  /** In-sync members that do not answer. */
  readonly missing: number;
  /** Those of them that do not refuse connections, and so may be running. */
  readonly silent: number;
  /** Whether the platform may have removed this node from the seed name. */
  readonly mayBeUnlisted: boolean;
  /** Whether the seed name omits the silent members. It may then omit this node when they ask. */
  readonly areOthersUnlisted: boolean;
}

/** Whether the silent members can go on without this node: by evicting it, or by a recovery. */
export function canOthersGoOn({
  members,
  missing,
  silent,
  mayBeUnlisted,
  areOthersUnlisted,
}: Contact): boolean {
  // One of two has no quorum to serve with, and doubting its copy would lose the data after every crash.
  const mayBeReplaced = mayBeUnlisted || (areOthersUnlisted && members > 2);
  return 2 * silent > members || (silent > 0 && 2 * missing >= members && mayBeReplaced);
}
