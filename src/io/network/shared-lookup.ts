// DNS lookups that outlive the dial that started them. With a silent name server, a lookup takes longer than
// a dial may, and cannot be cancelled. If each new dial began its own, none would ever get an answer, and
// they would fill the threads that the application's lookups need. Those threads belong to the process, so
// the table does too.

import dns from "node:dns";
import type { LookupFunction } from "node:net";
import { monotonicMs } from "../time/clock.ts";

/** An answer that took this long may find its dial out of time. Faster answers are never reused. */
const SLOW_MS = 1_000;
/** How long a slow answer is reused: longer than the pause between two dials. */
const REUSE_MS = 5_000;
/** A lookup counts as lost after this long, and another may begin. */
const LOOKUP_MS_MAX = 60_000;

type Answer = Parameters<Parameters<LookupFunction>[2]>;

const lookups = new Map<string, { readonly answer: Promise<Answer>; untilMs: number }>();

/** Like `dns.lookup`, but joins the same lookup if that is in flight, or was slow and has just ended. */
export const sharedLookup: LookupFunction = (name, options, callback) => {
  const startMs = monotonicMs();
  for (const [key, { untilMs }] of lookups) if (untilMs <= startMs) lookups.delete(key);
  const key = JSON.stringify([name, options]);
  if (!lookups.has(key)) {
    const answer = new Promise<Answer>((resolve) =>
      dns.lookup(name, options, (...all) => resolve(all)),
    ).catch((error: Error): Answer => [error, []]);
    const lookup = { answer, untilMs: startMs + LOOKUP_MS_MAX };
    lookups.set(key, lookup);
    void answer.then(() => {
      const endMs = monotonicMs();
      lookup.untilMs = endMs - startMs < SLOW_MS ? startMs : endMs + REUSE_MS;
    });
  }
  void lookups.get(key)?.answer.then((answer) => callback(...answer));
};
