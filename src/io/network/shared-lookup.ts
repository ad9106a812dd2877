// DNS lookups that outlive the dial that started them. With a silent name server, a lookup takes longer than
// a dial may, and cannot be cancelled. If each new dial began its own, none would ever get an answer, and
// they would fill the threads that the application's lookups need. Those threads belong to the process, so
// the tables do too.
//
// The resolver resends a lost query only after five seconds, so an overdue lookup gets one second query.

import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import { monotonicMs } from "../time/clock.ts";

/** An answer that took this long may find its dial out of time. Faster answers are never reused. */
const SLOW_MS = 1_000;
/** How long a slow answer is reused: longer than the pause between two dials. */
const REUSE_MS = 5_000;
/** A lookup is overdue after this long. A dial lasts longer, so the next dial sends the second query. */
const OVERDUE_MS = 1_500;
/** A lookup counts as lost after this long, and another may begin. */
const LOOKUP_MS_MAX = 60_000;

type Answer = Parameters<Parameters<LookupFunction>[2]>;

/** Resolves to the first answer of its queries. */
interface Lookup {
  readonly answer: Promise<Answer>;
  readonly settle: (answer: Answer) => void;
  /** `Infinity` once it is answered. */
  overdueMs: number;
  untilMs: number;
}

const lookups = new Map<string, Lookup>();
/**
 * Until when a name gets no further second query, because its last one got no fast answer. Node.js runs only
 * two lookups at a time, so a name whose server is silent must not keep both.
 */
const repeatedUntilMs = new Map<string, number>();

/** Like `dns.lookup`, but joins the same lookup if that is in flight, or was slow and has just ended. */
export const sharedLookup: LookupFunction = (name, options, callback) => {
  const nowMs = monotonicMs();
  for (const [key, { untilMs }] of lookups) if (untilMs <= nowMs) lookups.delete(key);
  for (const [key, untilMs] of repeatedUntilMs) if (untilMs <= nowMs) repeatedUntilMs.delete(key);
  const key = keyOf(name, options);
  const lookup = lookups.get(key) ?? newLookup(nowMs);
  if (!lookups.has(key)) {
    lookups.set(key, lookup);
    void query(name, options).then(lookup.settle);
  } else if (nowMs >= lookup.overdueMs && !repeatedUntilMs.has(key)) {
    repeatedUntilMs.set(key, nowMs + LOOKUP_MS_MAX);
    void query(name, options).then((answer) => {
      if (monotonicMs() - nowMs < SLOW_MS) repeatedUntilMs.delete(key);
      lookup.settle(answer);
    });
  }
  void lookup.answer.then((answer) => callback(...answer));
};

/** Ends the reuse of an answer. Call it from the callback that received the answer. */
export function forgetLookup(name: string, options: LookupOptions): void {
  lookups.delete(keyOf(name, options));
}

function keyOf(name: string, options: LookupOptions): string {
  return JSON.stringify([name, options]);
}

function newLookup(startMs: number): Lookup {
  let settle!: Lookup["settle"]; // assigned at once
  const answer = new Promise<Answer>((resolve) => {
    settle = resolve;
  });
  const lookup = { answer, settle, overdueMs: startMs + OVERDUE_MS, untilMs: startMs + LOOKUP_MS_MAX };
  void answer.then(() => {
    const endMs = monotonicMs();
    lookup.overdueMs = Number.POSITIVE_INFINITY;
    lookup.untilMs = endMs - startMs < SLOW_MS ? startMs : endMs + REUSE_MS;
  });
  return lookup;
}

function query(name: string, options: LookupOptions): Promise<Answer> {
  return new Promise<Answer>((resolve) => dns.lookup(name, options, (...all) => resolve(all))).catch(
    (error: Error): Answer => [error, []],
  );
}
