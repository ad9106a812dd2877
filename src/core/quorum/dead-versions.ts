// Versions that count for nothing although a replica holds them: an attempt has left them whose operation
// completed under another version.

import type { Entry } from "../messages/values.ts";
import { type Answer, newestOf } from "./read-round.ts";

/** By version. */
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
 * The attempt under which an entry is written again above dead ones. It may be of an attempt before a dead
 * one, completed by a later one. Under its own number it would lose to the dead version wherever that is
 * held.
 */
export function attemptAbove({ opClient, opSeq, opAttempt }: Entry, dead: DeadVersions = NO_DEAD): number {
  let above = opAttempt;
  for (const entry of dead.values())
    if (entry.opClient === opClient && entry.opSeq === opSeq) above = Math.max(above, entry.opAttempt + 1);
  return above;
}

const NO_DEAD: DeadVersions = new Map();
