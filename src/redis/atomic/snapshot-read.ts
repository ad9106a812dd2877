// Reads several keys so that each transaction shows in all or in none, as MGET must. The keys are read
// concurrently, in passes. A pass can be torn only by a transaction that commits during it, so it counts if
// every transaction that it shows is known to have committed before it began:
//
// 1. An earlier pass has shown the same version.
// 2. Or the version is old. A transaction that is not quick to prepare waits before it commits
//    (`core/transactions/commit-coordinator.ts`). So a short pass that overlaps the commit of an old version
//    finds all the transaction's other keys prepared: it sees them committed, or notices that they are not.
//
// Keys that no transaction has just written therefore take one pass, however often they change. Reading all
// versions twice would double the cost, and never end on a busy key. If transactions tear pass after pass, a
// reservation holds up the next one (`read-reservations.ts`).

import { stampOf } from "../../core/cluster/hybrid-clock.ts";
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
const RECENT_MS = QUICK_PREPARE_MS + 750;
/** A version of this age is old for any pass: its transaction has ended. */
const COMMIT_MS_MAX = 2 * PREPARE_MS_MAX;
/** A read fails once it has made this many passes and has taken this long. */
const PASSES_MIN = 8;
const READ_MS_MAX = 2_000;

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
    forAll(call, keys, reader(call.keyspace), (answers) => replyWith(call, answers, reply));
    return;
  }
  const untilMs = monotonicMs() + READ_MS_MAX;
  const releases: (() => void)[] = [];
  const pass = (count: number, earlier: readonly Answer[]): void => {
    const [sinceMs, wallMs] = [monotonicMs(), services.wallMs()];
    // Lookups can be shared only while the call starts, and the first pass has tracked the keys.
    forAll(call, keys, reader(count === 1 ? call.keyspace : services.keyspace), (answers) => {
      const nowMs = monotonicMs();
      const isShort = nowMs - sinceMs < COMMIT_WAIT_MS;
      call.hasReadAgain ||=
        count > 1 && answers.some((answer, at) => heldVersionOf(answer) !== heldVersionOf(earlier[at]));
      const torn = tornAt(answers, { earlier, isShort, wallMs });
      if (torn !== undefined && (count < PASSES_MIN || nowMs < untilMs)) {
        if (count > 1) releases.push(services.reservations.add([keys[torn]!]));
        pass(count + 1, answers);
        return;
      }
      for (const release of releases) release();
      if (torn === undefined) replyWith(call, answers, reply);
      else call.done(BUSY);
    });
  };
  pass(1, []);
}

interface Pass {
  /** The answers of the pass before, in the same order. */
  readonly earlier: readonly Answer[];
  readonly isShort: boolean;
  /** When the pass began, on the clock of versions. */
  readonly wallMs: number;
}

/**
 * The index of the first answer that may show a transaction which committed during the pass; `undefined` if
 * there is none, or a read has failed.
 */
export function tornAt(answers: readonly Answer[], { earlier, isShort, wallMs }: Pass): number | undefined {
  if (failureOf(answers) !== undefined) return undefined;
  const mayTrustAge =
    isShort && !answers.some((answer) => answer.kind === "got" && answer.heldBy === "undecided");
  const oldVersion = stampOf(wallMs - (mayTrustAge ? RECENT_MS : COMMIT_MS_MAX));
  const torn = answers.findIndex((answer, index) => {
    const version = committedVersionOf(answer);
    return version > oldVersion && version !== committedVersionOf(earlier[index]);
  });
  return torn === -1 ? undefined : torn;
}

function heldVersionOf(answer: Answer | undefined): number | undefined {
  return answer?.kind === "got" ? answer.heldVersion : undefined;
}

/** The version that the read found, if a transaction may have written it; otherwise 0. */
function committedVersionOf(answer: Answer | undefined): number {
  if (answer?.kind !== "got") return 0;
  return answer.heldBy === "transaction" || answer.heldBy === "undecided" ? (answer.heldVersion ?? 0) : 0;
}
