// The replicas of a key agree on what it holds: a majority promises a version, and says what it has. The
// newest of that is what was decided last, or what a decision has left that nobody can tell from one that was
// acknowledged; so it counts, and is stored again, under the promised version, where a majority does not hold
// it yet (Lamport's Paxos, for one register: Rystsov's CASPaxos, 2018). The same is done where only the first
// replica lacks it, for that one answers reads alone.
//
//   promise <--+ outbid: a higher version, after a pause
//      |-------+
//      v
//   known? --> stored again, where it must be --> agreed
//
// What follows may be stored under the promised version: all that the majority did not tell of is older, and
// refused by them from now on. Whoever asks because of an operation learns whether it is done
// (`retry-outcome.ts`).

import { mix32 } from "../../base/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { PURGES } from "../capabilities.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import type { Now } from "../machine.ts";
import type { Decide, DecidedOperation, RepeatedOperation } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import { NO_OPERATION } from "../replica/operations.ts";
import { PROMISE_MS } from "../replica/promises.ts";
import { isKept, isSameVersion } from "../store/entry.ts";
import { CheckedRead } from "./checked-read.ts";
import { attemptAbove, type DeadVersions, newestAlive } from "./dead-versions.ts";
import { type Answer, EVERYBODY_MS, type ReadRoundResult } from "./read-round.ts";
import { isReplaced, type RetryOutcome, retryOutcomeOf } from "./retry-outcome.ts";
import type { Registration, Task, TaskContext } from "./tasks.ts";
import { WriteRound, type WriteRoundOwner } from "./write-round.ts";

/**
 * The longest pause before the next try is what the last one took, and so many milliseconds, for each try
 * before, and at most so many of them. Whoever comes back sooner than an agreement takes only keeps the
 * others from theirs.
 */
const PAUSE_MS = 2;
const PAUSE_TRIES_MAX = 8;

/** Whether these operations are done is to be found out; earlier attempts of them are shut out. */
export interface Asked {
  readonly operations: readonly RepeatedOperation[];
  /** When the first of them began, in this node's monotonic clock. */
  readonly begunAt: number;
  /** Whether the first depends on nothing, and answers nothing but that it is done. */
  readonly isPlain: boolean;
}

export interface PreparePlan {
  readonly key: string;
  readonly slot: Slot;
  readonly deadlineMs: number;
  readonly asked: Asked | undefined;
  /**
   * Versions that count for nothing although somebody holds them: what they hide is stored again above them.
   *
   * @default none
   */
  readonly dead?: DeadVersions;
  /**
   * Whether a value that a majority holds is stored again for a replica whose floor refuses it.
   * @default false
   */
  readonly isRepair?: boolean;
}

type ReadRoundSuccess = Extract<ReadRoundResult, { status: "ok" }>;

export type PrepareResult =
  | {
      readonly status: "ok";
      /** What a majority holds, be it a tombstone or expired. */
      readonly entry: Entry | undefined;
      /** Those that made the entry, when they were several. */
      readonly operations: readonly DecidedOperation[];
      /** Promised by a majority, and nothing is stored under it; 0 when it was used up. */
      readonly version: number;
      /** Until then the version may be stored. */
      readonly untilMs: number;
      /** One for each operation that was asked about. */
      readonly retryOutcomes: readonly RetryOutcome[];
    }
  | { readonly status: "noQuorum" };

export type PrepareSuccess = Extract<PrepareResult, { status: "ok" }>;

/**
 * Finds out what a key holds, for whoever wants to write on that and nothing else:
 *
 * ```ts
 * const plan = { key, slot, deadlineMs, asked: undefined };
 * new Agreement(context, plan, 0, (agreed, now) => { ... }).start(now);
 * ```
 *
 * `done` is called exactly once, by the deadline. With `ok` it is given the entry that a majority holds (be
 * it a tombstone or expired; `undefined` for nothing) and a `version`. What the caller decides on the entry
 * may be stored under that version until `untilMs`, once: by an `WriteRound` with the basis `promised`,
 * {@link baseOf} the entry, and a deadline of `untilMs` at most. If that is outdated or late, begin with
 * another agreement, and ask about the operation (`asked`): it may be stored. Version 0 means that what was
 * there had to be stored again: begin anew. Storing nothing is allowed, too. It needs all members of the ring
 * to have the capability `EXACT` (`ClusterView.canAll`).
 */
export class PrepareRound implements Task, WriteRoundOwner {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #plan: PreparePlan;
  readonly #done: (result: PrepareResult, now: Now) => void;
  /** The newest version that anybody was found to hold or to have promised. */
  #newest: number;
  #tries = 0;
  #version = 0;
  /** Until when the promises for it may be used. */
  #untilMs = 0;
  /** What is being stored again, and what will have been found then. */
  #again:
    | (Pick<PrepareSuccess, "operations" | "retryOutcomes"> & Record<"entry" | "newest", Entry>)
    | undefined;
  /** Brings that to the replicas, until enough of them have it. */
  #issue: WriteRound | undefined;
  /** Grows while replicas refuse what is to be stored again: they know that it is dead. */
  readonly #dead: Map<number, Entry>;
  /** A replica's floor refuses the newest value under its present version. */
  #needsNewVersion = false;
  #isOver = false;

  /** @param above The version is to be newer than this. */
  constructor(
    context: TaskContext,
    plan: PreparePlan,
    above: number,
    done: (result: PrepareResult, now: Now) => void,
  ) {
    this.#context = context;
    this.#plan = plan;
    this.#newest = above;
    this.#dead = new Map(plan.dead);
    this.#done = done;
  }

  start(now: Now): void {
    this.#promise(now, false);
  }

  /** @param wantsAll A majority did not tell, and the others get longer. */
  #promise(now: Now, wantsAll: boolean): void {
    const { clock, origin } = this.#context;
    const { key, slot, deadlineMs, asked } = this.#plan;
    this.#tries++;
    this.#version = clock.next(now.wallMs, this.#newest);
    this.#untilMs = now.monoMs + PROMISE_MS;
    const [first, ...others] = asked?.operations ?? [];
    const request = {
      key,
      slot,
      mode: "quorum",
      ...NO_OPERATION,
      ...first,
      begunAt: asked?.begunAt ?? 0,
      deadlineMs,
      promise: { version: this.#version, origin, others },
      ...(asked === undefined ? {} : { wantsAll: true }),
      ...(asked === undefined || wantsAll ? {} : { patienceMs: EVERYBODY_MS }),
    } as const;
    const plan = { request, dead: this.#dead, isRepair: this.#plan.isRepair === true };
    new CheckedRead(this.#context, plan, (result, needsNewVersion, at) => {
      this.#needsNewVersion = needsNewVersion;
      this.#promised(result, wantsAll, at);
    }).start(now);
  }

  #promised(result: ReadRoundResult, askedAll: boolean, now: Now): void {
    if (result.status === "noQuorum") {
      this.#finish(result, now);
    } else if (result.status === "outbid") {
      this.#observe(result.version, now);
      this.#tryAgain(now);
    } else if (now.monoMs >= this.#untilMs) {
      this.#tryAgain(now);
    } else {
      this.#consider(result, askedAll, now);
    }
  }

  #consider(result: ReadRoundSuccess, askedAll: boolean, now: Now): void {
    const { answers, isComplete } = result;
    const newest = this.#dead.size === 0 ? result.newest : newestAlive(answers, this.#dead);
    const { ring, previousRing } = this.#context.view;
    const list = ring?.preferenceList(this.#plan.slot) ?? [];
    const previousList = previousRing?.preferenceList(this.#plan.slot) ?? [];
    const replicas = list.length;
    const holders = newest === undefined ? [] : holdersOf(newest, answers);
    const isHeld = holders.length >= majorityOf(replicas);
    const isUnchecked = !this.#context.view.canAll(PURGES);
    const isForgotten = isUnchecked && newest !== undefined && !isHeld && mayBeForgotten(newest, answers);
    const isFirstLacking = answers.some(
      (answer) => answer.member === list[0] && answer.reply.counts && !holders.includes(answer),
    );
    const operations = operationsIn(newest, answers);
    const { asked } = this.#plan;
    const isOfThisRing = (asked?.begunAt ?? 0) > this.#context.slots.settledMs;
    const terms = { operations, replicas, previousList, isOfThisRing };
    const retryOutcomes = (asked?.operations ?? []).map((each, index) =>
      retryOutcomeOf(each, index, result, terms),
    );
    const isDivided = isForgotten || retryOutcomes.includes("cannotTell");
    const open =
      asked?.isPlain === true && retryOutcomes[0] === "cannotTell" ? asked.operations[0] : undefined;
    if (isDivided && !isComplete && !askedAll) this.#promise(now, true);
    else if (newest === undefined || isForgotten)
      this.#agreed({ entry: undefined, operations: [], retryOutcomes }, now);
    else if (open !== undefined && isReplaced(newest, answers, replicas))
      this.#storeAgain(newest, [{ ...open, number: 0 }], [[], ...retryOutcomes.slice(1)], now);
    else if (isHeld && !isFirstLacking && !this.#needsNewVersion && this.#dead.size === 0)
      this.#agreed({ entry: newest, operations, retryOutcomes }, now);
    else this.#storeAgain(newest, operations, retryOutcomes, now);
  }

  #agreed(found: Pick<PrepareSuccess, "entry" | "operations" | "retryOutcomes">, now: Now): void {
    const [version, untilMs] = [this.#version, this.#untilMs];
    this.#finish({ status: "ok", ...found, version, untilMs }, now);
  }

  /**
   * Under the promised version: what was decided since the old one, where nobody has said so, must not be
   * newer than this.
   */
  #storeAgain(
    newest: Entry,
    operations: readonly DecidedOperation[],
    retryOutcomes: readonly RetryOutcome[],
    now: Now,
  ): void {
    const { origin } = this.#context;
    const opAttempt = attemptAbove(newest, this.#dead);
    const entry = { ...newest, version: this.#version, origin, opAttempt };
    this.#again = { entry, newest, operations, retryOutcomes };
    const { slot } = this.#plan;
    const deadlineMs = Math.min(this.#plan.deadlineMs, this.#untilMs);
    this.#issue = new WriteRound(this.#context, { slot, deadlineMs, write: "quorum" }, this);
    this.#context.outbox.event({ type: "readRepaired", replicas: 1 });
    this.#issue.begin(entry, { basis: "again", ...baseOf(newest, now), operations }, now);
  }

  acknowledged(now: Now): void {
    const { entry, operations, retryOutcomes } = this.#again!; // set before anything was issued
    this.#issue = undefined;
    this.#finish({ status: "ok", entry, operations, retryOutcomes, version: 0, untilMs: 0 }, now);
  }

  overtaken(heldVersion: number, now: Now): void {
    this.#observe(heldVersion, now);
  }

  outdated(now: Now): void {
    this.#issue?.abandon();
    this.#tryAgain(now);
  }

  /** An attempt has left it whose operation completed under another version. */
  fenced(now: Now): void {
    const { entry, newest } = this.#again!; // as above
    for (const dead of [newest, entry]) this.#dead.set(dead.version, dead);
    this.outdated(now);
  }

  late(now: Now): void {
    this.outdated(now);
  }

  #observe(version: number, now: Now): void {
    this.#newest = Math.max(this.#newest, version);
    this.#context.clock.observe(version, now.wallMs);
  }

  /**
   * At once after the first time: this node's clock may just be behind. Later after a pause that differs from
   * node to node, so that one of them wins.
   */
  #tryAgain(now: Now): void {
    if (now.monoMs >= this.#plan.deadlineMs) {
      this.#finish({ status: "noQuorum" }, now);
    } else if (this.#tries === 1) {
      this.#promise(now, false);
    } else {
      const lastMs = now.monoMs - (this.#untilMs - PROMISE_MS);
      const longestMs = (PAUSE_MS + lastMs) * Math.min(this.#tries, PAUSE_TRIES_MAX);
      const share = mix32(this.#context.origin ^ this.#version) / 0x1_0000_0000;
      this.#context.register(this);
      this.#context.wake(this, Math.min(this.#plan.deadlineMs, now.monoMs + share * longestMs));
    }
  }

  timer(now: Now): void {
    this.#context.forget(this);
    if (now.monoMs < this.#plan.deadlineMs) this.#promise(now, false);
    else this.#finish({ status: "noQuorum" }, now);
  }

  // While it pauses, nobody is waited for.
  memberLost(): void {}
  ringChanged(): void {}

  #finish(result: PrepareResult, now: Now): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#issue?.end(now);
    this.#context.forget(this);
    this.#done(result, now);
  }
}

/** What a version was decided on, as {@link Decide} tells it. */
export function baseOf(
  held: Entry | undefined,
  { wallMs }: Now,
): Pick<Decide, "baseVersion" | "baseOrigin" | "hadValue"> {
  if (held === undefined) return { baseVersion: 0, baseOrigin: 0, hadValue: false };
  return { baseVersion: held.version, baseOrigin: held.origin, hadValue: isKept(held, wallMs) };
}

/** The replicas that count and hold just this version. */
function holdersOf(entry: Entry, answers: readonly Answer[]): readonly Answer[] {
  return answers.filter(
    ({ reply }) => reply.counts && reply.entry !== undefined && isSameVersion(reply.entry, entry),
  );
}

/**
 * Whether a replica holds nothing and may have purged something newer. Decides only in a cluster with members
 * that keep no purge log.
 */
function mayBeForgotten(entry: Entry, answers: readonly Answer[]): boolean {
  return answers.some(
    ({ reply }) =>
      reply.kind === "promised" && reply.counts && reply.entry === undefined && reply.floor >= entry.version,
  );
}

/** The operations that went into the entry, when they were several. */
function operationsIn(entry: Entry | undefined, answers: readonly Answer[]): readonly DecidedOperation[] {
  if (entry === undefined) return [];
  for (const { reply } of answers) {
    const isIt = reply.kind === "promised" && reply.entry !== undefined && isSameVersion(reply.entry, entry);
    if (isIt && reply.operations.length > 0) return reply.operations;
  }
  return [];
}
