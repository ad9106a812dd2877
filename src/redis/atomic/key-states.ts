// A key's state is one number by which WATCH and optimistic reads notice a change. It is the version of the
// key's value. For an absent key it is the negated version of its delete, or 0, so that a key that is created
// and deleted again has changed too.

import type { Failure } from "../../core/messages/replies.ts";
import { HEAD } from "../../core/store/value-head.ts";
import { askAll } from "../keyspace/fan-out.ts";
import type { Got, Keyspace } from "../keyspace/keyspace.ts";
import { NO_BYTES } from "../protocol/values.ts";

export type KeyState = number;

type Read = Pick<Got, "found" | "version" | "heldVersion" | "heldBy" | "changedVersion">;

/** The state to compare later reads with. Whatever changes the key afterwards has a higher version. */
export function stateOf(entry: Read): KeyState {
  return entry.found ? entry.version : 0 - (entry.heldVersion ?? 0);
}

/** The state at such a later read, for which a delete that found nothing does not count. */
export function laterStateOf(entry: Read): KeyState {
  return entry.heldBy === "emptyDelete" ? 0 - (entry.changedVersion ?? 0) : stateOf(entry);
}

/** The version that a commit requires for the state to hold; 0 for an absent key. */
export function versionIn(state: KeyState): number {
  return Math.max(0, state);
}

/** Whether the key was written between two reads. That replicas forget a delete is no change. */
export function hasChanged({ before, now }: Record<"before" | "now", KeyState>): boolean {
  return before > 0 || now > 0 ? now !== before : now < before;
}

/** Reads the state of each key, from a quorum or in the node's mode. */
export async function statesOf(
  keyspace: Keyspace,
  keys: readonly string[],
  { read = "quorum", of = laterStateOf }: { read?: "quorum" | "default"; of?: typeof stateOf } = {},
): Promise<Map<string, KeyState> | Failure> {
  const answers = await askAll(
    keys,
    (key, waiter) => keyspace.get(key, HEAD, waiter, read === "quorum" ? read : undefined),
    (answer) => (answer.kind === "got" ? { ...answer, value: NO_BYTES } : answer),
  );
  const states = new Map<string, KeyState>();
  for (const [index, key] of keys.entries()) {
    const answer = answers[index];
    if (answer?.kind === "failed") return answer;
    states.set(key, answer?.kind === "got" ? of(answer) : 0);
  }
  return states;
}
