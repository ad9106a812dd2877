// How transactions and scripts read, run and commit, so that they are one step to everybody else: the
// commands run on a view of the keys (`key-view.ts`), and what they leave is written if the keys still are as
// they were read. Otherwise all of it starts over.
//
// What is written goes to the core together with what is watched, as one transaction. What was only read
// beside it is looked at again just before: a key that everybody reads must not be everybody's turn. While a
// node of an earlier build is in the cluster, or with more keys than a transaction has, only one key can be
// written. A run that only reads several keys is one state as soon as two looks at all of them see the same
// versions: then there was a moment between the two at which all of that was true.

import { randomUUID } from "node:crypto";
import { TRANSACTIONS } from "../../../core/capabilities.ts";
import type { Failure } from "../../../core/messages/replies.ts";
import type { Change, TransactionItem } from "../../../core/messages/values.ts";
import { recordKeyOf } from "../../../core/replica/prepared.ts";
import { sleep } from "../../../io/timers.ts";
import { TRANSACTION_KEYS_MAX } from "../../../wire/limits.ts";
import { ask, askAll } from "../call.ts";
import type { Context, Services } from "../context.ts";
import type { Keyspace } from "../keyspace.ts";
import { KeyView, type Left } from "./key-view.ts";

/** How often a run starts over because others changed its keys. */
const ROUNDS_MAX = 64;
const PAUSE_MS_MAX = 32;
/**
 * Keys that are only read, and change faster than that, are answered as they were within some milliseconds.
 */
const READ_ROUNDS_MAX = 16;

const NO_BYTES = new Uint8Array(0);

export interface AtomicRun<T> {
  /** The keys as the connection uses them. */
  readonly keyspace: Keyspace;
  readonly context: Context;
  /** Versions of keys that must not have changed since, 0 for absent ones. */
  readonly watched: ReadonlyMap<string, number>;
  /**
   * Keys that it may write: runs on them take turns at this node, so that only writers elsewhere make it
   * start over.
   */
  readonly writes: readonly string[];
  /**
   * Runs everything on the view; what it does beside the keys waits until it is done. Called again when it
   * starts over.
   */
  run(view: KeyView, context: Context): Promise<T>;
}

/**
 * `done`: written, or there was nothing to write. Otherwise nothing was written, unless a failure says so.
 */
export type Outcome<T> =
  | { readonly kind: "done"; readonly result: T }
  /** A watched key has changed. */
  | { readonly kind: "changed" }
  /** It writes several keys, and {@link canWriteSeveral} is false. */
  | { readonly kind: "several" }
  /** Others were faster every time. */
  | { readonly kind: "busy" }
  | { readonly kind: "failed"; readonly failure: Failure };

/** See the top of the file. */
export async function runAtomically<T>(atomic: AtomicRun<T>): Promise<Outcome<T>> {
  const { edits } = atomic.context.services;
  // In one order for all, so that two never wait for each other.
  const keys = [...new Set(atomic.writes)].sort();
  for (const key of keys) await new Promise<void>((resolve) => edits.enter(key, resolve));
  try {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const outcome = await attempt(atomic, round);
      if (outcome !== undefined) return outcome;
      await sleep(Math.random() * Math.min(PAUSE_MS_MAX, 2 ** round));
    }
    return { kind: "busy" };
  } finally {
    for (const key of keys) edits.leave(key);
  }
}

/** `undefined` when it has to start over. */
async function attempt<T>(atomic: AtomicRun<T>, round: number): Promise<Outcome<T> | undefined> {
  const { keyspace, context, watched } = atomic;
  const { services } = context;
  const nowMs = services.wallMs();
  const view = new KeyView({
    nowMs,
    valueBytesMax: services.valueBytesMax,
    // A replica that lags would lose every round.
    fetch: (key, waiter) =>
      keyspace.get(key, "entry", waiter, round === 0 && !watched.has(key) ? undefined : "quorum"),
  });
  const result = await atomic.run(view, { ...context, services: { ...services, wallMs: () => nowMs } });
  if (view.failure !== undefined) return { kind: "failed", failure: view.failure };
  const { versions, left } = view;
  if ([...watched].some(([key, version]) => (versions.get(key) ?? version) !== version))
    return { kind: "changed" };
  if (view.isTorn) return undefined;
  const isOnlyRead = left.size === 0;
  const isLastLook = isOnlyRead && round >= READ_ROUNDS_MAX;
  // A single key that was read is as it was at that moment; one that is written is looked at as it is
  // written.
  const others = [...versions.keys()].filter((key) => !left.has(key) && !watched.has(key));
  const looked = isLastLook || (isOnlyRead && versions.size <= 1 && watched.size === 0) ? [] : others;
  const rest = [...watched.keys()].filter((key) => !left.has(key));
  const isTogether =
    left.size > 0 && left.size + rest.length > 1 && canWriteSeveral(services, left.size + rest.length);
  const now = await versionsOf(services.keyspace, [...rest, ...looked]);
  if (!(now instanceof Map)) return { kind: "failed", failure: now };
  if (rest.some((key) => now.get(key) !== watched.get(key))) return { kind: "changed" };
  if (looked.some((key) => now.get(key) !== versions.get(key))) return undefined;
  const committed = isTogether
    ? await commitAll(keyspace, itemsOf(left, rest, new Map([...versions, ...watched])))
    : await commit(keyspace, left, versions);
  if (committed === "written") {
    view.done();
    return { kind: "done", result };
  }
  // Whether it was a watched key the next round finds out, but for one that it has written.
  if (committed === "changed")
    return !isTogether && [...left.keys()].some((key) => watched.has(key)) ? { kind: "changed" } : undefined;
  return committed === "several" ? { kind: "several" } : { kind: "failed", failure: committed };
}

/** Whether so many keys can be read and written in one step. */
export function canWriteSeveral({ keyspace }: Pick<Services, "keyspace">, keys: number): boolean {
  return keys <= TRANSACTION_KEYS_MAX && keyspace.view.canAll(TRANSACTIONS);
}

/** What is left, where the keys still have these versions; those that were watched are only to have them. */
function itemsOf(
  left: ReadonlyMap<string, Left>,
  watched: readonly string[],
  versions: ReadonlyMap<string, number>,
): readonly TransactionItem[] {
  return [...left.keys(), ...watched].map((key) => {
    const ifVersion = versions.get(key)!; // it was read, or is watched
    const condition = ifVersion === 0 ? "absent" : "version";
    return { key, condition, ifVersion, isRead: !left.has(key), ...(left.get(key) ?? NOTHING) };
  });
}

const NOTHING: Left = Object.freeze({ value: undefined, format: 0, expiresAt: 0 });

/** Makes all of the changes if all conditions hold. */
export async function commitAll(
  keyspace: Keyspace,
  items: readonly TransactionItem[],
): Promise<"written" | "changed" | Failure> {
  const change: Change = { type: "commit", items };
  const answer = await ask((waiter) => keyspace.write(recordKeyOf(randomUUID()), change, waiter));
  if (answer.kind === "failed") return answer;
  return answer.kind === "written" && answer.outcome === true ? "written" : "changed";
}

/** Writes what is left, where the keys still have these versions: all of it or nothing. */
async function commit(
  keyspace: Keyspace,
  left: ReadonlyMap<string, Left>,
  versions: ReadonlyMap<string, number>,
): Promise<"written" | "changed" | "several" | Failure> {
  const [first, ...others] = left;
  if (first === undefined) return "written";
  if (others.length > 0) return "several";
  const [key, value] = first;
  const ifVersion = versions.get(key)!;
  const condition = ifVersion === 0 ? "absent" : "version";
  const change: Change = { type: "put", ...value, condition, ifVersion };
  const answer = await ask((waiter) => keyspace.write(key, change, waiter));
  if (answer.kind === "failed") return answer;
  return answer.kind === "written" && answer.outcome !== false ? "written" : "changed";
}

/** Versions that a majority holds, 0 for absent keys: a lagging copy would make every run start over. */
export async function versionsOf(
  keyspace: Keyspace,
  keys: readonly string[],
): Promise<Map<string, number> | Failure> {
  const answers = await askAll(
    keys,
    (key, waiter) => keyspace.get(key, "entry", waiter, "quorum"),
    (answer) => (answer.kind === "got" ? { ...answer, value: NO_BYTES } : answer),
  );
  const versions = new Map<string, number>();
  for (const [index, key] of keys.entries()) {
    const answer = answers[index];
    if (answer?.kind === "failed") return answer;
    versions.set(key, answer?.kind === "got" && answer.found ? answer.version : 0);
  }
  return versions;
}
