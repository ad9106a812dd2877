// Helpers for ignoring "dead" versions. A version is dead if an abandoned attempt of a write left it on a
// replica, and a retry of that write then completed under another version.

import type { Entry } from "../messages/values.ts";
import { type Answer, newestOf } from "./read-round.ts";

export type DeadVersions = ReadonlyMap<number, Entry>;

/** The newest entry among the answers, ignoring cleared entries and versions of abandoned attempts. */
export function newestAlive(answers: readonly Answer[], dead: DeadVersions): Entry | undefined {
  const alive = answers.map((answer) => {
    const { entry } = answer.reply;
    const isDead = entry !== undefined && dead.has(entry.version);
    return isDead ? { ...answer, reply: { ...answer.reply, entry: undefined } } : answer;
  });
  return newestOf(alive);
}

/**
 * Returns the attempt number with which read repair rewrites an entry. `dead` may contain abandoned attempts
 * of the write that produced the entry. The result exceeds their numbers, because a replica that holds such
 * an attempt rejects lower ones.
 */
export function attemptAbove({ opClient, opSeq, opAttempt }: Entry, dead: DeadVersions = NO_DEAD): number {
  let above = opAttempt;
  for (const entry of dead.values())
    if (entry.opClient === opClient && entry.opSeq === opSeq) above = Math.max(above, entry.opAttempt + 1);
  return above;
}

const NO_DEAD: DeadVersions = new Map();
