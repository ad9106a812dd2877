// DNS lookups that outlive the dial that started them. With a silent name server, a lookup takes longer than
// a dial may, and cannot be cancelled. If each new dial began its own, none would ever get an answer, and
// they would fill the threads that the application's lookups need. Those threads belong to the process, so
// the tables do too.
//
// 1. Node.js runs only two lookups at a time, and one of them is left to the application. A query starts
//    beside another only if a probe shows that it will end at once. Otherwise it waits for its turn.
// 2. The resolver resends a lost query only after five seconds, so an overdue lookup gets a second one, if
//    rule 1 allows it.

import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import { monotonicMs } from "../time/clock.ts";
import { setTimeout } from "../time/real-timers.ts";
import { isLookupPrompt } from "./lookup-probe.ts";

/**
 * If a lookup takes this long, the dial that started it may time out, so the next dial reuses its answer.
 * Faster answers are never reused.
 */
const SLOW_MS = 1_000;
/** How long a slow answer is reused: longer than the pause between two dials. */
const REUSE_MS = 5_000;
/** A lookup is overdue after this long. A dial lasts longer, so the next dial sends the second query. */
const OVERDUE_MS = 1_500;
/** A lookup counts as lost after this long, and another may begin. */
const LOOKUP_MS_MAX = 60_000;
/** A lookup waits this long for its turn before it probes. Most queries end sooner. */
const TURN_MS = 20;

type Answer = Parameters<Parameters<LookupFunction>[2]>;

/** Resolves to the first answer of its queries. */
interface Lookup {
  readonly name: string;
  readonly options: LookupOptions;
  readonly answer: Promise<Answer>;
  readonly settle: (answer: Answer) => void;
  state: "waiting" | "queried" | "repeated" | "answered";
  /** When a further caller may start a probe. */
  overdueMs: number;
  untilMs: number;
}

/** In the order of their turns. */
const lookups = new Map<string, Lookup>();
/** The queries that hold a thread. One can outlast its lookup, if another has answered that. */
const queries = new Set<{ readonly startMs: number }>();
/**
 * Until when a name gets no further query beside another, because its last one got no fast answer. A probe
 * can be wrong if the system has other sources of names.
 */
const barredUntilMs = new Map<string, number>();

/** Like `dns.lookup`, but joins the same lookup if that is in flight, or was slow and has just ended. */
export const sharedLookup: LookupFunction = (name, options, callback) => {
  const nowMs = monotonicMs();
  for (const [key, { untilMs }] of lookups) if (untilMs <= nowMs) lookups.delete(key);
  for (const [key, untilMs] of barredUntilMs) if (untilMs <= nowMs) barredUntilMs.delete(key);
  for (const held of queries) if (held.startMs + LOOKUP_MS_MAX <= nowMs) queries.delete(held);
  const key = keyOf(name, options);
  const lookup = lookups.get(key) ?? newLookup(name, options, nowMs);
  if (!lookups.has(key)) {
    lookups.set(key, lookup);
    startNextTurn();
    if (lookup.state === "waiting") setTimeout(() => void queryBeside(lookup, "waiting"), TURN_MS);
  } else if (nowMs >= lookup.overdueMs && (lookup.state === "waiting" || lookup.state === "queried")) {
    lookup.overdueMs = nowMs + OVERDUE_MS;
    void queryBeside(lookup, lookup.state);
  }
  void lookup.answer.then((answer) => callback(...answer));
};

/** Ends the reuse of an answer. Call it from the callback that received the answer. */
export function forgetLookup(name: string, options: LookupOptions): void {
  lookups.delete(keyOf(name, options));
}

/** For how long the oldest query in flight has held up the others; `Infinity` if there is none. */
export function oldestQueryAgeMs(): number {
  const [oldest] = queries;
  return monotonicMs() - (oldest?.startMs ?? Number.NEGATIVE_INFINITY);
}

function keyOf(name: string, options: LookupOptions): string {
  return JSON.stringify([name, options]);
}

function newLookup(name: string, options: LookupOptions, startMs: number): Lookup {
  let settle!: Lookup["settle"]; // assigned at once
  const answer = new Promise<Answer>((resolve) => {
    settle = resolve;
  });
  const [overdueMs, untilMs] = [startMs + OVERDUE_MS, startMs + LOOKUP_MS_MAX];
  const lookup: Lookup = { name, options, answer, settle, state: "waiting", overdueMs, untilMs };
  void answer.then(() => {
    const endMs = monotonicMs();
    lookup.state = "answered";
    lookup.untilMs = endMs - startMs < SLOW_MS ? startMs : endMs + REUSE_MS;
  });
  return lookup;
}

function startNextTurn(): void {
  if (queries.size > 0) return;
  const next = [...lookups.values()].find(({ state }) => state === "waiting");
  if (next !== undefined) void query(next);
}

/** Starts a query out of turn, if a probe allows it while the lookup is still in this state. */
async function queryBeside(lookup: Lookup, state: Lookup["state"]): Promise<void> {
  const key = keyOf(lookup.name, lookup.options);
  if (lookup.state !== state || barredUntilMs.has(key)) return;
  const isPrompt = await isLookupPrompt(lookup.name).catch(() => false);
  if (!isPrompt || lookup.state !== state) return;
  const startMs = monotonicMs();
  barredUntilMs.set(key, startMs + LOOKUP_MS_MAX);
  await query(lookup);
  if (monotonicMs() - startMs < SLOW_MS) barredUntilMs.delete(key);
}

async function query(lookup: Lookup): Promise<void> {
  const held = { startMs: monotonicMs() };
  lookup.state = lookup.state === "waiting" ? "queried" : "repeated";
  queries.add(held);
  const answer = await new Promise<Answer>((resolve) =>
    dns.lookup(lookup.name, lookup.options, (...all) => resolve(all)),
  ).catch((error: Error): Answer => [error, []]);
  queries.delete(held);
  lookup.settle(answer);
  startNextTurn();
}
