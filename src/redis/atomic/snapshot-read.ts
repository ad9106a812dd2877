// Reads several keys so that each transaction shows in all or in none, and no write shows without those that
// were acknowledged before it, as MGET must. The keys are read concurrently, in passes. A pass counts if
// every write that it shows is known to have begun before it, and every transaction to have committed:
//
// 1. This node's own copy, or an earlier pass, has shown the same version.
// 2. Or the version is old. A transaction that is not quick to prepare waits before it commits
//    (`core/transactions/commit-coordinator.ts`). So a short pass that overlaps the commit of an old version
//    finds all the transaction's other keys prepared: it sees them committed, or notices that they are not.
//
// Most reads therefore take one pass, whereas reading all versions twice would double the cost. If writes
// tear pass after pass, reservations hold up the next ones (`read-reservations.ts`).

import { stampOf } from "../../core/cluster/hybrid-clock.ts";
import type { ReadStamp } from "../../core/read/read-stamp.ts";
import {
  COMMIT_WAIT_MS,
  PREPARE_MS_MAX,
  QUICK_PREPARE_MS,
} from "../../core/transactions/commit-coordinator.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { type Call, forAll, replyWith } from "../calls/command-call.ts";
import type { Context, KeyHandler } from "../calls/command-context.ts";
import { failureOf } from "../keyspace/fan-out.ts";
import type { Answer, Keyspace, Waiter } from "../keyspace/keyspace.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";

/** The age from which a version is old (rule 2). The rest is a margin for the differences between clocks. */
export const RECENT_MS = QUICK_PREPARE_MS + 750;
/** A version of this age is old for any pass: its transaction has ended. */
const COMMIT_MS_MAX = 2 * PREPARE_MS_MAX;
/**
 * A read fails once it has made this many passes and has taken this long. One commit can tear two passes, and
 * reservations do not outlast the pass of a large read.
 */
const PASSES_MIN = 16;
const READ_MS_MAX = 2_000;
/** A read reserves no more keys. If more keep changing, or after more passes, only transactions tear it. */
const BUSY_KEYS_MAX = 64;
const BUSY_PASSES_MAX = 8;
/** Looking at the own copies of more keys at once would stall the node. */
const OWN_VERSIONS_MAX = 4_096;

const BUSY = new ErrorReply("BUSY Transactions changed the keys during every attempt to read them: retry");

export interface SnapshotRead {
  readonly keys: readonly string[];
  /** Returns the function that reads each key in one pass. */
  reader(keyspace: Keyspace): (key: string, waiter: Waiter) => void;
  reply(answers: readonly Answer[]): Reply;
}

/** Reads the keys and ends the call. */
export function readSnapshot(call: Call, context: Parameters<KeyHandler>[1], read: SnapshotRead): undefined {
  const { keys, reader, reply } = read;
  // Only a script's thread lacks the whole context, and it has a private view.
  const { services } = context as Context;
  if (keys.length === 1 || call.keyspace.isPrivateView || services.isUnordered) {
    forAll(call, keys, reader(call.keyspace), (answers) => {
      call.stamp = answers[0] && stampIn(answers[0]);
      replyWith(call, answers, reply);
    });
    return;
  }
  const untilMs = monotonicMs() + READ_MS_MAX;
  const releases: (() => void)[] = [];
  const pass = (count: number, known: readonly number[]): void => {
    const sinceMs = monotonicMs();
    call.hasReadAgain = count > 1;
    // Lookups can be shared only while the call starts, and the first pass has tracked the keys.
    forAll(call, keys, reader(count === 1 ? call.keyspace : services.keyspace), (answers) => {
      const nowMs = monotonicMs();
      const stamps = failureOf(answers) === undefined ? answers.map(stampIn) : [];
      const all = tornAt(stamps, known, { tookMs: nowMs - sinceMs, wallMs: services.wallMs() });
      const isTooBusy =
        count >= BUSY_PASSES_MAX || (count > 1 && releases.length + all.length > BUSY_KEYS_MAX);
      const torn = isTooBusy ? all.filter((index) => isByTransaction(stamps[index]!)).slice(0, 1) : all;
      if (torn.length > 0 && (count < PASSES_MIN || nowMs < untilMs)) {
        if (count > 1) releases.push(...torn.map((index) => services.reservations.add([keys[index]!])));
        const versions = stamps.map(({ heldVersion = 0 }) => heldVersion);
        pass(count + 1, versions);
        return;
      }
      for (const release of releases) release();
      if (torn.length === 0) replyWith(call, answers, reply);
      else call.done(BUSY);
    });
  };
  const known = keys.slice(0, OWN_VERSIONS_MAX).map((key) => knownVersion(call, key, { services }));
  pass(1, known);
}

/** The newest version of rule 1. */
export function knownVersion(
  { keyspace }: Call,
  key: string,
  { services }: Pick<Context, "services">,
): number {
  return Math.max(services.keyspace.ownVersion(key), keyspace.seenVersions?.get(key) ?? 0);
}

type Stamp = Partial<ReadStamp>;

interface Pass {
  readonly tookMs: number;
  /** When the pass ended, on the clock of versions. */
  readonly wallMs: number;
  /** Whether it has found a key whose transaction is undecided. @default false */
  readonly isUndecided?: boolean;
}

/** The indexes of the reads that show a new write. `known` has the version of rule 1 for each. */
export function tornAt(stamps: readonly Stamp[], known: readonly number[], pass: Pass): readonly number[] {
  const whole = { ...pass, isUndecided: stamps.some(({ heldBy }) => heldBy === "undecided") };
  return stamps.flatMap((stamp, index) => (isNewWrite(stamp, known[index] ?? 0, whole) ? [index] : []));
}

/** Whether the read may show a write that began, or a transaction that committed, during the pass. */
export function isNewWrite(stamp: Stamp, known: number, { tookMs, wallMs, isUndecided }: Pass): boolean {
  const { heldVersion = 0 } = stamp;
  const mayTrustAge = !isByTransaction(stamp) || (tookMs < COMMIT_WAIT_MS && !isUndecided);
  const oldMs = wallMs - tookMs - (mayTrustAge ? RECENT_MS : COMMIT_MS_MAX);
  return heldVersion !== known && heldVersion > stampOf(Math.max(0, oldMs));
}

function isByTransaction({ heldBy }: Stamp): boolean {
  return heldBy === "transaction" || heldBy === "undecided";
}

function stampIn(answer: Answer): Stamp {
  return answer.kind === "got" ? answer : {};
}
