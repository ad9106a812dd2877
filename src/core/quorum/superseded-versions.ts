// Dead versions: a replica still holds them, but they are ignored. Each was left by an attempt whose
// operation later completed under another version.

import type { Entry } from "../messages/values.ts";
import { type Answer, newestOf } from "./read-round.ts";

export type DeadVersions = ReadonlyMap<number, Entry>;

/** The newest entry that is neither dead nor cleared. */
export function newestAlive(answers: readonly Answer[], dead: DeadVersions): Entry | undefined {
  const alive = answers.map((answer) => {
    const { entry } = answer.reply;
    const isDead = entry !== undefined && dead.has(entry.version);
    return isDead ? { ...answer, reply: { ...answer.reply, entry: undefined } } : answer;
  });
  return newestOf(alive);
}

/**
 * The attempt number for rewriting an entry above dead versions. The entry may come from an attempt before
 * the dead one and have been completed by a later one. With its own number it would lose to the dead version
 * on every replica that holds that.
 */
export function attemptAbove({ opClient, opSeq, opAttempt }: Entry, dead: DeadVersions = NO_DEAD): number {
  let above = opAttempt;
  for (const entry of dead.values())
    if (entry.opClient === opClient && entry.opSeq === opSeq) above = Math.max(above, entry.opAttempt + 1);
  return above;
}

const NO_DEAD: DeadVersions = new Map();
