// The writes that one Paxos proposer (`paxos-proposer.ts`) decides together: which are still open, under
// which operation ID replicas know them, and what each is answered. Every write leaves the batch exactly
// once.

import { assert } from "../../base/assert.ts";
import type { ErrorCode } from "../../base/errors.ts";
import type { RingId } from "../../base/ids.ts";
import type { WriteRequest } from "../messages/requests.ts";
import { type Change, type Entry, hasChange } from "../messages/values.ts";
import { isTooLate, knownBegunAt } from "../quorum/deadlines.ts";
import type { OperationId } from "../quorum/detect-applied-retry.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { RetryOutcome } from "../quorum/outcome-from-histories.ts";
import type { PrepareSuccess, RetriedOperations } from "../quorum/paxos-prepare-phase.ts";
import { needsCurrent, needsRecordedResult, outcomeOf } from "../replica/compute-write-effect.ts";
import type { Now } from "../state-machine.ts";
import type { AppliedBatch, ChangeOutcome } from "./apply-write-batch.ts";
import { failure, REASONS, refusal, type WriteResult } from "./write-result.ts";

const NONE: readonly never[] = [];
const CANNOT_TELL = Object.freeze(
  failure(
    "ERR_TIMEOUT",
    "The write may have been applied: the replica that could confirm it is unavailable",
    true,
  ),
);

/** A client's write request, queued for a Paxos batch. */
export interface ProposedWrite {
  readonly request: WriteRequest;
  /** Whether this node may already have sent the write to a replica, for example before a ring change. */
  readonly wasSent: boolean;
  /** The caller's deadline, after which the change gets no new version; 0 for none. */
  readonly notAfter: number;
  answer(result: WriteResult, now: Now): void;
}

export type Groups = readonly (readonly ProposedWrite[])[];

/** The results of a proposal, in the order of its writes. */
export interface Outcomes {
  readonly writes: readonly ProposedWrite[];
  readonly results: readonly ChangeOutcome[];
}

/** How replicas know a batch as a whole. A single write goes by its own ID instead. */
interface Identity {
  readonly operation: OperationId;
  /** The ring under which the batch was first proposed. */
  readonly ringId: RingId | undefined;
  /** For each proposal: the replies that clients get if it succeeded. */
  readonly proposals: Outcomes[];
}

export class ProposedBatch {
  readonly #context: TaskContext;
  #writes: readonly ProposedWrite[];
  #identity: Identity | undefined;
  #mayBeStored: boolean;
  /** The writes that have left the batch unanswered, in the groups in which they are proposed again. */
  #again: Groups = NONE;

  constructor(context: TaskContext, writes: readonly ProposedWrite[]) {
    this.#context = context;
    this.#writes = writes;
    this.#mayBeStored = writes.some(({ wasSent }) => wasSent);
  }

  /** The writes that are still open. */
  get writes(): readonly ProposedWrite[] {
    return this.#writes;
  }

  get again(): Groups {
    return this.#again;
  }

  /** Whether some replica may have stored what this node sent of these writes. */
  get mayBeStored(): boolean {
    return this.#mayBeStored;
  }

  /** Whether an earlier attempt of a write may be stored on a replica that has not replied. */
  mayBeLeft(): boolean {
    return this.#mayBeStored || this.#writes.some(({ request }) => request.attempt > 1);
  }

  /** Whether the writes are retries that may already have been applied. */
  isRepeat(): boolean {
    return this.#writes.some((write) => mayBeDone(this.#context, write));
  }

  every(holds: (change: Change) => boolean): boolean {
    return this.#writes.every(({ request }) => holds(request.change));
  }

  has(type: Change["type"]): boolean {
    return this.#writes.some(({ request }) => hasChange(request.change, (change) => change.type === type));
  }

  /** @param version That of the proposal, which a single `set` may have asked for. */
  outcomesOf({ outcomes }: Pick<AppliedBatch, "outcomes">, version?: number): Outcomes {
    const writes = this.#writes;
    const only = writes.length === 1 ? writes[0]!.request.change : undefined;
    const isTold = version !== undefined && only?.type === "set" && only.wantsVersion === true;
    return { writes, results: isTold ? [{ status: "ok", outcome: version }] : outcomes };
  }

  /**
   * Records a proposal, and returns the operation ID for its entry. A single write keeps its client's ID. A
   * batch gets an ID of its own, with a new attempt number for each proposal. Only a batch records results,
   * so a write that needs that always counts as one.
   */
  propose(outcomes: Outcomes): Pick<Entry, "opClient" | "opSeq" | "opAttempt"> {
    this.#mayBeStored = true;
    const { change, opClient, opSeq, attempt } = this.#writes[0]!.request; // a proposal has a write
    const isRecorded = change.type === "list" || needsRecordedResult(change);
    if (this.#identity === undefined && this.#writes.length === 1 && !isRecorded)
      return { opClient, opSeq, opAttempt: attempt };
    const context = this.#context;
    this.#identity ??= { operation: context.nextOperation(), ringId: context.view.ring?.id, proposals: [] };
    return { opAttempt: this.#identity.proposals.push(outcomes), ...this.#identity.operation };
  }

  /** What a prepare phase must look up: `asked` may be applied, and `unasked` retried elsewhere. */
  lookups(now: Now): {
    readonly asked: RetriedOperations | undefined;
    readonly unasked: readonly OperationId[];
  } {
    const requests = this.#writes.map(({ request }) => request);
    const begunAt = Math.min(now.monoMs, ...requests.map((request) => knownBegunAt(request.begunAt, now)));
    if (this.#identity !== undefined) {
      const operations = [{ attempt: 1, ...this.#identity.operation }];
      return { asked: { operations, begunAt, isPlain: false }, unasked: requests };
    }
    if (!this.#mayBeStored && !this.isRepeat()) return { asked: undefined, unasked: requests };
    const operations = requests.map(({ opClient, opSeq, attempt }) => ({ opClient, opSeq, attempt }));
    return { asked: { operations, begunAt, isPlain: isPlain(requests[0]!.change) }, unasked: NONE };
  }

  /** Whether the batch was proposed as a whole under an earlier ring. */
  isOfEarlierRing(): boolean {
    return this.#identity !== undefined && this.#identity.ringId !== this.#context.view.ring?.id;
  }

  /** Makes the next prepare phase look up each write by its own ID. */
  dissolve(): void {
    this.#mayBeStored = true;
    this.#identity = undefined;
  }

  /** Leaves the writes to two further proposers. */
  split(): void {
    const writes = this.#take();
    const half = writes.length >> 1;
    this.#again = [...this.#again, writes.slice(0, half), writes.slice(half)];
  }

  /** Keeps only the writes of which the prepare phase found that they have not taken effect. */
  settle(promised: PrepareSuccess, now: Now): void {
    if (this.#identity === undefined) this.#settleEach(promised, now);
    else this.#settleWhole(this.#identity, promised.retryOutcomes[0], now);
  }

  #settleEach({ retryOutcomes, isWitnessLost }: PrepareSuccess, now: Now): void {
    const asked = this.#writes;
    this.#writes = asked.filter((_, index) => retryOutcomes[index] === undefined);
    const alone: ProposedWrite[][] = [];
    for (const [index, write] of asked.entries()) {
      const found = retryOutcomes[index];
      if (found === undefined) continue;
      if (found !== "cannotTell") {
        this.#context.outbox.event({ type: "writeDeduplicated" });
        write.answer({ status: "ok", outcome: outcomeOf(write.request.change, found) }, now);
      } else if (asked.length > 1) {
        // After a ring change only the key's previous replicas may know the write, and they can be asked
        // about just one write per request.
        alone.push([write]);
      } else {
        write.answer({ ...CANNOT_TELL, elsewhere: !isWitnessLost }, now);
      }
    }
    this.#again = [...this.#again, ...alone];
  }

  #settleWhole({ proposals }: Identity, found: RetryOutcome, now: Now): void {
    if (found === "cannotTell") {
      for (const write of this.#take()) write.answer(CANNOT_TELL, now);
    } else if (found !== undefined) {
      const attempt = found.find((number) => number > 0) ?? proposals.length;
      this.answer(proposals[attempt - 1]!, now); // only this proposer sends versions of the batch
    }
  }

  answer({ writes, results }: Outcomes, now: Now, isReplicated = false): void {
    for (const write of this.#take()) {
      const result = results[writes.indexOf(write)];
      assert(result !== undefined, "an outcome for each change");
      write.answer(
        result.status === "ok"
          ? { status: "ok", outcome: result.outcome, results: result.results, isReplicated }
          : refusal(result),
        now,
      );
    }
  }

  fail(code: ErrorCode, message: string, now: Now): void {
    for (const write of this.#take()) write.answer(failure(code, message, this.#mayBeStored), now);
  }

  /** Fails the writes that had expired when the ballot was `drawn`. */
  failExpired(now: Now, drawn: Now): void {
    const expired = this.#writes.filter(({ notAfter }) => isTooLate(notAfter, drawn));
    if (expired.length > 0) this.#writes = this.#writes.filter((write) => !expired.includes(write));
    for (const write of expired) {
      const mayBeStored = this.#mayBeStored || mayBeDone(this.#context, write);
      write.answer(failure("ERR_TIMEOUT", REASONS.callerGone, mayBeStored), now);
    }
  }

  #take(): readonly ProposedWrite[] {
    const writes = this.#writes;
    this.#writes = NONE;
    return writes;
  }
}

/** Whether the write is unconditional, and has no result besides success. */
export function isPlain(change: Change): boolean {
  return !needsCurrent(change) && !(change.type === "set" && change.wantsVersion);
}

/** Whether the write may already be applied: it is a retry, was sent before, or was stored on this node. */
export function mayBeDone(
  { replica }: TaskContext,
  { request: { attempt, opClient, opSeq }, wasSent }: Pick<ProposedWrite, "request" | "wasSent">,
): boolean {
  return wasSent || attempt > 1 || replica.knows(opClient, opSeq);
}
