// Commits the batches of a node's connections (`backlog.ts`). A batch takes effect at one instant, which
// keeps the order of its commands.
//
// Invariants:
// 1. A batch that has written nothing gives no reply. Its commands run one at a time instead, so neither a
//    conflict nor the limit of one command becomes the error of another.
// 2. Batches with a common key form a group and share their commits. While it runs, even a single write of
//    one of its keys joins it, so the writes of this node do not make it conflict.
// 3. After a conflict, groups whose first contended key is the same take turns, across all nodes. A short
//    batch that conflicts even then runs one command at a time. A long one goes on to reserve all its keys,
//    during a turn that the whole cluster shares. That only saves attempts: the commit checks what was read.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { RecentMap } from "../../base/structures/recent-map.ts";
import { WHOLE_IF_SMALL } from "../../core/collections/selection.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import { storedKeyOf } from "../../io/long-redis-keys.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { BATCH_BYTES_MAX, BATCH_KEYS_MAX } from "../atomic/commit-writes.ts";
import { attempt, type Outcome } from "../atomic/optimistic-commit.ts";
import { prefetch } from "../atomic/prefetch.ts";
import type { Context, Services } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import { prefetchMembers } from "../collections/prefetch-members.ts";
import { asMaybeApplied } from "../keyspace/fan-out.ts";
import { release, reserve } from "../keyspace/key-reservations.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { errorOf, localFailure } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { type Batch, bytesOf, COMMAND_BYTES_MAX, commandsOf, findBatch, type Step } from "./backlog.ts";
import { BatchKeyspace } from "./batch-keyspace.ts";
import { runOnView } from "./batch-runner.ts";

const ATTEMPTS_MAX = 8;
/** A turn of invariant 3 is the reservation of a key with this prefix. Nothing is stored under it. */
const TURN = "\0\0turn";
/** Fewer commands finish sooner one at a time than in further attempts. */
const LONG_BATCH_STEPS = 24;
/** How long a node keeps the precautions of invariant 3. Its first attempts would otherwise all be lost. */
const PRECAUTION_MS = 1_000;
/** Between this many keys of conflicts and twice as many are kept. A forgotten one costs an attempt. */
const CONFLICT_KEYS_MAX = 16 * BATCH_KEYS_MAX;
/** With more groups, single writes share their frames between nodes, so a batch must be longer to pay. */
const GROUPS_MAX = 4;

const BUG = asMaybeApplied(localFailure("ERR_UNSUPPORTED", "internal error: see the node's log"));

interface Job extends Batch {
  readonly context: Context;
  end(): void;
}

interface Precaution {
  readonly untilMs: number;
  readonly reserves: boolean;
}

/** The commands that have none are chosen again. */
type Replies = ReadonlyMap<Step, Reply>;

export class BacklogCommits {
  readonly #services: Services;
  readonly #allowsPlainWrites: () => boolean;
  /** The waiting jobs of each group, by the keys of all its jobs. A connection or a lane has one at most. */
  readonly #groups = new Map<string, Job[]>();
  #groupCount = 0;
  /** By the keys of the commits of several keys that have conflicted. */
  readonly #precautions = new RecentMap<string, Precaution>(CONFLICT_KEYS_MAX);

  constructor(services: Services, allowsPlainWrites: () => boolean) {
    this.#services = services;
    this.#allowsPlainWrites = allowsPlainWrites;
  }

  /** Whether a write without a backlog can skip {@link BacklogCommits.maybeBatch}. */
  get isIdle(): boolean {
    return this.#groupCount === 0;
  }

  /**
   * If the write `first` has a batch, replaces its handler by one that runs the batch first.
   *
   * @param followers The commands that wait behind `first`, in order.
   */
  maybeBatch(first: Step, followers: Iterable<Step>, context: Context): Batch | undefined {
    const { keyspace, pubSub } = this.#services;
    const batch = findBatch(first, followers, {
      database: context.session.database,
      sizeOf: (key) => this.#sizeOf(key),
      allowsPlainCommands: this.#allowsPlainWrites() && keyspace.view.allSpeak(PROTOCOL_3),
      isWatched: pubSub.sdk?.isWatched() ? (key) => pubSub.sdk!.isWatched(storedKeyOf(key)) : undefined,
      demandOn: (keys) =>
        keys.some((key) => this.#groups.has(key)) ? 0 : Math.max(1, this.#groupCount - GROUPS_MAX),
    });
    if (batch === undefined) return undefined;
    const { handler } = first;
    first.handler = (call) => {
      first.handler = handler;
      this.#add({ ...batch, context, end: () => runHandler(first.handler, call, context) });
      return undefined;
    };
    return batch;
  }

  /** Of a large collection, a transaction reads and writes only parts. */
  #sizeOf(key: string): number | undefined {
    const { keyspace, localSize } = this.#services;
    const size = localSize(key);
    if (size === undefined || size <= COMMAND_BYTES_MAX || !keyspace.view.allSpeak(PROTOCOL_3)) return size;
    return localSize(key, WHOLE_IF_SMALL);
  }

  #add(job: Job): void {
    const shared = job.keys.find((key) => this.#groups.has(key));
    const group = shared === undefined ? [] : this.#groups.get(shared)!;
    group.push(job);
    this.#hold(job, group);
    if (shared === undefined) void this.#drain(group);
  }

  #hold({ keys }: Job, group: Job[]): void {
    for (const key of keys) if (!this.#groups.has(key)) this.#groups.set(key, group);
  }

  async #drain(group: Job[]): Promise<void> {
    const { edits, onBug } = this.#services;
    this.#groupCount++;
    // The other connections of this turn of the event loop can still join.
    await undefined;
    while (group.length > 0) {
      const jobs = group.splice(0, fittingCount(group));
      // Other transactions lock in the same order, which avoids deadlock.
      const keys = [...new Set(jobs.flatMap((job) => job.keys))].sort();
      for (const key of keys) await edits.enter(key);
      const outcome = await this.#commit(jobs, keys).catch((error: unknown) => {
        onBug(error);
        return { kind: "failed", failure: BUG } as const;
      });
      for (const key of keys) {
        edits.leave(key);
        if (this.#groups.get(key) === group) this.#groups.delete(key);
      }
      for (const job of group) this.#hold(job, group);
      for (const job of jobs) settle(job, outcome);
    }
    this.#groupCount--;
  }

  async #commit(jobs: readonly Job[], keys: readonly string[]): Promise<Outcome<Replies>> {
    const { keyspace } = this.#services;
    const batchKeyspace = new BatchKeyspace(this.#services, jobs);
    const atomic = {
      ...{ keyspace: batchKeyspace, context: jobs[0]!.context },
      ...{ watched: new Map(), writes: keys, confirmsReads: true },
      run(view: KeyView, frozen: Context): Promise<Replies> {
        batchKeyspace.view = view;
        return run(jobs, keys, view, frozen);
      },
    };
    const isShort = jobs.reduce((sum, { steps }) => sum + steps.length, 0) < LONG_BATCH_STEPS;
    for (let round = 0; round < ATTEMPTS_MAX; round++) {
      const turn = keys.length === 1 ? undefined : this.#turnOf(keys);
      const reserves = turn === undefined ? round > 0 : turn === TURN;
      const held = await reserve(keyspace, turn === undefined ? [] : [turn]);
      // Only one group has the shared turn, so it needs no order to avoid deadlock.
      const reserved = reserves
        ? (await Promise.all(keys.map((key) => reserve(keyspace, [key])))).flat()
        : [];
      // The node's own copies may still lack the commit of the turn before.
      const outcome = await attempt(atomic, turn === undefined ? round : 1, () => undefined);
      // A commit ends the reservations of the keys that it writes.
      const written = reserves && outcome.kind === "done" ? batchKeyspace.view?.writeSet : undefined;
      release(keyspace, [...reserved.filter((key) => !written?.has(key)), ...held]);
      if (outcome.kind !== "conflict") return outcome;
      if (keys.length === 1) continue;
      // In the attempt after the first conflict, the rival may not have begun to take turns.
      const hasLostTurn = turn !== undefined && round !== 1;
      const precaution = {
        untilMs: monotonicMs() + PRECAUTION_MS,
        reserves: reserves || (hasLostTurn && !isShort),
      };
      for (const key of keys) this.#precautions.set(key, precaution);
      if (isShort && turn !== undefined && !reserves) break;
    }
    return { kind: "busy" };
  }

  /** The key to reserve for a turn of invariant 3; `undefined` if none of the sorted keys is contended. */
  #turnOf(keys: readonly string[]): string | undefined {
    const nowMs = monotonicMs();
    const contended = keys.filter((key) => nowMs < (this.#precautions.get(key)?.untilMs ?? 0));
    if (contended.length === 0) return undefined;
    return contended.some((key) => this.#precautions.get(key)?.reserves)
      ? TURN
      : TURN + slotOfKey(contended[0]!);
  }
}

/** How many jobs from the front fit in one commit; at least 1. */
function fittingCount(jobs: readonly Job[]): number {
  const keys = new Set<string>();
  let bytes = 0;
  const count = jobs.findIndex((job) => {
    for (const key of job.keys) keys.add(key);
    bytes += job.bytes;
    return keys.size > BATCH_KEYS_MAX || bytes > BATCH_BYTES_MAX;
  });
  return count === -1 ? jobs.length : count;
}

/** The sizes of the values on other nodes show only now. */
async function run(
  jobs: readonly Job[],
  keys: readonly string[],
  view: KeyView,
  frozen: Context,
): Promise<Replies> {
  const isLoaded = await prefetch(view, keys, 2 * BATCH_BYTES_MAX);
  let bytes = 0;
  for (const step of jobs.flatMap(({ steps }) => steps)) {
    bytes += bytesOf(step, (key) => view.asRead(key)?.size);
    if (bytes <= 2 * BATCH_BYTES_MAX) continue;
    step.runsAlone = true;
    bytes = 0;
  }
  if (!isLoaded || jobs.some(({ steps }) => steps.some((step) => step.runsAlone))) return new Map();
  const commands =
    view.drafts.partial.size === 0
      ? []
      : jobs.flatMap(({ steps }) => steps.flatMap(({ call }) => commandsOf(call)));
  await prefetchMembers(view, commands, frozen.services.wallMs());
  return runOnView(jobs, view, frozen.services);
}

function settle({ steps, end }: Job, outcome: Outcome<Replies>): void {
  const isUncertain = outcome.kind === "failed" && outcome.failure.applied === "maybe";
  const replies = outcome.kind === "done" ? outcome.result : undefined;
  for (const step of steps) {
    if (outcome.kind !== "done" && !isUncertain) step.runsAlone = true;
    step.isBatched = isUncertain || replies?.has(step) === true;
    // A message is published in its own turn, after the commit.
    if (!step.isBatched || step.claim.kind === "message") continue;
    // Even a read fails, because it could now see a write that was sent after it.
    const reply = isUncertain ? errorOf(outcome.failure, true) : replies!.get(step)!;
    step.handler = () => reply;
  }
  end();
}
