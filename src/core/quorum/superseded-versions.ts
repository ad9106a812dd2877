// Dead versions: a replica still holds them, but they are ignored. Each was left by an attempt whose
// operation later completed under another version.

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
 * The attempt number to use when an entry is rewritten above versions left by abandoned attempts. It must
 * exceed the attempt numbers of such versions of the same write, or replicas that hold one would reject the
 * rewrite.
 */
export function attemptAbove({ opClient, opSeq, opAttempt }: Entry, dead: DeadVersions = NO_DEAD): number {
  let above = opAttempt;
  for (const entry of dead.values())
    if (entry.opClient === opClient && entry.opSeq === opSeq) above = Math.max(above, entry.opAttempt + 1);
  return above;
}

const NO_DEAD: DeadVersions = new Map();
