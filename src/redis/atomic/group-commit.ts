// Group commit and retries for transactions and scripts. `optimistic-commit.ts` makes each single attempt.
//
// Two techniques help when many clients write the same keys. First, transactions that wait on this node for
// the same keys run one after another and are committed together. Second, after a conflict this node reserves
// the keys before each retry, which delays other writers (`key-reservations.ts`).

import { monotonicMs } from "../../io/time/clock.ts";
import { sleep } from "../../io/time/real-timers.ts";
import type { Context } from "../calls/command-context.ts";
import { ABANDONED, GuardedKeyspace, isAbandoned, withoutGuard } from "../failover/guarded-keyspace.ts";
import { asMaybeApplied } from "../keyspace/fan-out.ts";
import { release, reserve } from "../keyspace/key-reservations.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { errorOf } from "../protocol/errors.ts";
import { ErrorReply, type Reply } from "../protocol/reply.ts";
import { GroupDelete } from "./group-delete.ts";
import { type AtomicRun, attempt, type Outcome } from "./optimistic-commit.ts";

/** Maximum attempts to commit a transaction or script that keeps conflicting with other writes. */
const ROUNDS_MAX = 64;
/** A script of very many keys gets fewer attempts: none follows once they have written this many in all. */
const ATTEMPTED_KEYS_MAX = 300_000;
const ROUNDS_WITHOUT_PAUSE = 2;
const PAUSE_MS_MAX = 32;
/**
 * Large collections are fetched whole after this many attempts in a row saw one change between its parts. A
 * writer gets fewer, because each may have outlasted a reservation that held up other writers.
 */
const TORN_MAX = { reader: 6, writer: 3 };
/** Maximum transactions and scripts in one group commit, and the time limit for adding more to it. */
const BATCH_MAX = 256;
const BATCH_MS_MAX = 5;
const BUSY = new ErrorReply("BUSY The command conflicted with concurrent writes on every attempt: retry");

/** A transaction or script that waits to run. */
interface Job {
  readonly atomic: AtomicRun<unknown>;
  resolve(outcome: Outcome<unknown>): void;
  reject(error: unknown): void;
}

/** The reply of one command that has run as a transaction. */
export function replyTo(outcome: Outcome<Reply>, isWrite: boolean): Reply {
  if (outcome.kind === "done") return outcome.result;
  return outcome.kind === "failed" ? errorOf(outcome.failure, isWrite) : BUSY;
}

/** Runs commands on a private view and commits their writes atomically, retrying on conflict. */
export function runAtomically<T>(atomic: AtomicRun<T>): Promise<Outcome<T>> {
  const { edits, keyspace } = atomic.context.services;
  // Lock the keys in sorted order to avoid deadlock.
  const keys = [...new Set(atomic.writes)].sort();
  // A connection that uses WATCH or client-side caching cannot share a commit with other connections.
  const mayShare = keys.length > 0 && atomic.watched.size === 0 && withoutGuard(atomic.keyspace) === keyspace;
  const groups = mayShare ? (edits.groups as Map<string, Job[]>) : undefined;
  const name = JSON.stringify([keys, atomic.confirmsReads]);
  return new Promise((resolve, reject) => {
    const job = { atomic, resolve, reject } as Job;
    const waiting = groups?.get(name);
    if (waiting !== undefined) {
      waiting.push(job);
      return;
    }
    const jobs = [job];
    groups?.set(name, jobs);
    void new GroupCommit(keys, jobs).drain(() => groups?.delete(name));
  });
}

/** Runs the transactions and scripts (jobs) that wait for the same keys, and commits them in batches. */
class GroupCommit {
  readonly #keys: readonly string[];
  /** The transactions and scripts that have not finished. New ones may be appended at any time. */
  readonly #jobs: Job[];
  #batchMax = BATCH_MAX;
  /** Number of jobs at the front of `#jobs` that the latest commit attempt included. */
  #count = 1;
  /** The keys that the latest attempt tried to write. */
  #written: readonly string[] = [];
  /** The keys that it read or tried to write. */
  #used: readonly string[] = [];
  /** The keys to reserve before each attempt, once an attempt has conflicted. */
  #contended: readonly string[] = [];
  /** Whether it saw a key change between two reads. It may then have ended before its writes. */
  #isTorn = false;
  /** Each ends reservations of attempts that only read. */
  readonly #releases: (() => void)[] = [];

  constructor(keys: readonly string[], jobs: Job[]) {
    this.#keys = keys;
    this.#jobs = jobs;
  }

  /** Commits batches until no job is left. Calls `done` in the same tick, before a new job can be queued. */
  async drain(done: () => void): Promise<void> {
    const { edits } = this.#jobs[0]!.atomic.context.services;
    while (this.#jobs.length > 0) {
      for (const key of this.#keys) await edits.enter(key);
      try {
        this.#settle(await this.#commitBatch());
      } catch (error) {
        for (const job of this.#jobs.splice(0, this.#count)) job.reject(error);
      }
      for (const end of this.#releases.splice(0)) end();
      for (const key of this.#keys) edits.leave(key);
    }
    done();
  }

  async #commitBatch(): Promise<Outcome<readonly unknown[]>> {
    const { atomic } = this.#jobs[0]!;
    const { keyspace, reservations } = atomic.context.services;
    const group = new GroupDelete(atomic.keyspace);
    // Only a job that runs alone may give up atomicity.
    const groupDelete = (): GroupDelete | undefined => (this.#count === 1 ? group : undefined);
    const mayWrite = this.#keys.length > 0;
    let [attemptMs, tornCount] = [0, 0];
    for (let round = 0; round < ROUNDS_MAX && round * this.#used.length < ATTEMPTED_KEYS_MAX; round++) {
      // A reservation does not help against another transaction that is waiting for its decision. That may
      // take as long as this one.
      const pauseMs = Math.max(attemptMs, Math.min(PAUSE_MS_MAX, 2 ** (round - 1)));
      if (round > ROUNDS_WITHOUT_PAUSE) await sleep(Math.random() * pauseMs);
      const reserved = this.#contended.length === 0 ? [] : await reserve(keyspace, this.#contended);
      const sinceMs = monotonicMs();
      const readsWhole = tornCount >= TORN_MAX[mayWrite ? "writer" : "reader"];
      const outcome = await attempt(
        {
          ...atomic,
          readsWhole,
          keyspace: this.#guardForAll(atomic.keyspace),
          run: (view, context) => this.#run(view, context),
        },
        round,
        groupDelete,
      );
      attemptMs = monotonicMs() - sinceMs;
      // Committing a key ends its reservation, so only the keys that were not committed need a release.
      const committed = outcome.kind === "done" ? this.#written : [];
      release(
        keyspace,
        reserved.filter((key) => !committed.includes(key)),
      );
      if (group.hasBegun) this.#batchMax = 1;
      if (group.hasBegun && outcome.kind === "failed")
        return { kind: "failed", failure: asMaybeApplied(outcome.failure) };
      if (outcome.kind !== "conflict") return outcome;
      if (!readsWhole) tornCount = this.#isTorn ? tornCount + 1 : 0;
      // A reservation for a read would hold up this commit too.
      if (this.#written.length > 0 || (this.#isTorn && mayWrite)) this.#contended = this.#used;
      else if (round > 0 && outcome.keys.length > 0) this.#releases.push(reservations.add(outcome.keys));
    }
    return { kind: "busy" };
  }

  /** A batch must not be written if the connection of any of its jobs is abandoned. */
  #guardForAll(first: Keyspace): Keyspace {
    if (!(first instanceof GuardedKeyspace)) return first;
    return new GuardedKeyspace(first.inner, {
      stalls: first.stalls,
      gate: first.gate,
      isAbandoned: () => this.#jobs.slice(0, this.#count).some(({ atomic }) => isAbandoned(atomic.keyspace)),
    });
  }

  /** Runs queued jobs in order on one shared view of the keys, up to the batch's size and time limits. */
  async #run(view: KeyView, { services }: Context): Promise<readonly unknown[]> {
    // Take only the jobs queued so far. A job that arrives later must not see values read before it arrived.
    const jobs = this.#jobs.slice(0, this.#batchMax).map(({ atomic }) => atomic);
    const results: unknown[] = [];
    let endMs = Number.POSITIVE_INFINITY;
    for (const atomic of jobs) {
      this.#count = results.length + 1;
      results.push(await atomic.run(view, { ...atomic.context, services }, jobs.slice(this.#count)));
      if (view.failure !== undefined || jobs.length === 1) break;
      endMs = Math.min(endMs, monotonicMs() + BATCH_MS_MAX);
      if (monotonicMs() > endMs) break;
    }
    // Fail the whole batch now, so that its other jobs do not each repeat a failed read.
    if (view.failure !== undefined) this.#count = jobs.length;
    this.#isTorn = view.isTorn;
    this.#written = [...view.writeSet.keys()];
    this.#used = [...new Set([...this.#written, ...view.observed.keys()])];
    return results;
  }

  #settle(outcome: Outcome<readonly unknown[]>): void {
    if (outcome.kind === "failed" && outcome.failure === ABANDONED) {
      // Nothing was written, so the jobs of the other connections run again.
      for (const job of this.#jobs.splice(0)) {
        if (isAbandoned(job.atomic.keyspace)) job.resolve(outcome);
        else this.#jobs.push(job);
      }
      return;
    }
    const isTooLarge =
      outcome.kind === "several" || (outcome.kind === "failed" && outcome.failure.code === "ERR_TOO_LARGE");
    if (isTooLarge && this.#count > 1) {
      // The batch or one of its jobs met a limit, and nothing was written. Retry with one job per commit.
      this.#batchMax = 1;
      return;
    }
    for (const [index, job] of this.#jobs.splice(0, this.#count).entries())
      job.resolve(outcome.kind === "done" ? { kind: "done", result: outcome.result[index] } : outcome);
  }
}
