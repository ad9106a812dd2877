// Runs the key operations of one request with bounded concurrency, and combines their failures.

import type { Failure } from "../../core/messages/replies.ts";
import { fastMonotonicMs } from "../../io/time/clock.ts";
import { setImmediate } from "../../io/time/real-timers.ts";
import { NOT_FOUND } from "../protocol/values.ts";
import { ReadWindow } from "./concurrency-window.ts";
import type { Answer, Got, Waiter } from "./keyspace.ts";

/** Limit on the in-flight key operations of one request. A node also limits the total over all clients. */
const IN_FLIGHT_MAX = 2_048;
/**
 * Maximum key operations that one request starts per event loop turn. Local reads complete synchronously, so
 * without this limit a huge MGET would block other clients.
 */
const STARTED_PER_TURN = 2_048;

/**
 * Slow start: a request begins with `PACE_FIRST` operations in flight. Each answer within `PROMPT_MS` allows
 * one more, and each later answer one fewer. Queueing thus stays below the replicas' timeout, beyond which
 * resends and repairs add to the load.
 */
const PACE_FIRST = 128;
const PACE_MIN = 16;
const PROMPT_MS = 40;
/** A request starts this many operations at once, whatever their answers. */
export const STARTED_AT_ONCE = 32;
/** How often {@link retryOnTimeout} runs an operation. */
const TRIES_MAX = 3;

interface FanOutOptions {
  readonly done: (answers: readonly Answer[]) => void;
  /** Selects the part of a result to keep until all results have arrived. Must copy any bytes it keeps. */
  readonly keep?: ((answer: Answer) => Answer) | undefined;
  /** Whether operations complete synchronously, as in a script. They then never yield to the event loop. */
  readonly isSynchronous?: boolean | undefined;
}

/**
 * Fan-out with bounded concurrency: runs the operations of one request, and delivers their answers in order
 * once all have arrived.
 */
export class FanOut<T> {
  readonly #items: readonly T[];
  readonly #start: (item: T, waiter: Waiter) => void;
  readonly #done: (answers: readonly Answer[]) => void;
  readonly #keep: (answer: Answer) => Answer;
  readonly #perTurn: number;
  readonly #answers: Answer[] = [];
  readonly #window = new ReadWindow(IN_FLIGHT_MAX);
  #pace = PACE_FIRST;
  #started = 0;
  #settled = 0;
  /** Re-entrancy guard: true while `run` is starting operations, or has paused until the next loop turn. */
  #isStarting = false;
  #hasFailed = false;

  constructor(
    items: readonly T[],
    start: (item: T, waiter: Waiter) => void,
    { done, keep = copyOf, isSynchronous = false }: FanOutOptions,
  ) {
    this.#items = items;
    this.#start = start;
    this.#done = done;
    this.#keep = keep;
    this.#perTurn = isSynchronous ? Number.POSITIVE_INFINITY : STARTED_PER_TURN;
  }

  /** Starts as many operations as the concurrency limit allows; none after a failure. */
  run(): void {
    // Re-entrancy guard: an operation may be answered synchronously.
    if (this.#isStarting) return;
    this.#isStarting = true;
    const startedMax = this.#started + this.#perTurn;
    while (
      this.#started < this.#items.length &&
      (this.#started < STARTED_AT_ONCE ||
        this.#started - this.#settled < Math.min(this.#pace, this.#window.count)) &&
      !this.#hasFailed
    ) {
      if (this.#started === startedMax) {
        setImmediate(this.#nextTurn);
        return;
      }
      const index = this.#started++;
      const sinceMs = fastMonotonicMs();
      this.#start(this.#items[index]!, { settle: (answer) => this.#settle(index, answer, sinceMs) });
    }
    this.#isStarting = false;
    const isOver = this.#settled === this.#started;
    if (isOver && (this.#hasFailed || this.#started === this.#items.length)) this.#done(this.#answers);
  }

  readonly #nextTurn = (): void => {
    this.#isStarting = false;
    this.run();
  };

  #settle(index: number, answer: Answer, sinceMs: number): void {
    const isPrompt = fastMonotonicMs() - sinceMs < PROMPT_MS;
    this.#pace = isPrompt ? Math.min(IN_FLIGHT_MAX, this.#pace + 1) : Math.max(PACE_MIN, this.#pace - 1);
    this.#answers[index] = this.#keep(answer);
    this.#window.answered(answer.kind === "got" ? answer.value.length : 0);
    this.#settled++;
    if (answer.kind === "failed") this.#hasFailed = true;
    this.run();
  }
}

/** Copies a read result's value out of its reused buffer, so that the result can be kept for later. */
export function copyOf(answer: Answer): Answer {
  if (answer.kind !== "got" || answer.value.length === 0) return answer;
  return { ...answer, value: Uint8Array.prototype.slice.call(answer.value) };
}

/**
 * Runs `start` for each item with bounded concurrency. After a failure the remaining items are not started
 * and have no answer.
 *
 * @param keep Selects what to keep of an answer until all have arrived. Must copy any bytes it keeps.
 */
export function askAll<T>(
  items: readonly T[],
  start: (item: T, waiter: Waiter) => void,
  keep?: (answer: Answer) => Answer,
): Promise<readonly Answer[]> {
  return new Promise((resolve) => new FanOut(items, start, { done: resolve, keep }).run());
}

/** Reads with bounded concurrency and keeps no value. `take` sees each entry; its failure ends the reads. */
export async function readEach<T>(
  items: readonly T[],
  get: (item: T, waiter: Waiter) => void,
  take: (entry: Got, item: T) => Failure | undefined = () => undefined,
): Promise<Failure | undefined> {
  const start = (item: T, waiter: Waiter): void =>
    get(item, { settle: (got) => waiter.settle((got.kind === "got" && take(got, item)) || got) });
  return failureOf(await askAll(items, start, (answer) => (answer.kind === "got" ? NOT_FOUND : answer)));
}

/** Wraps an idempotent operation of a long job, so that one stall of a node does not fail the whole job. */
export function retryOnTimeout<T>(
  start: (item: T, waiter: Waiter) => void,
): (item: T, waiter: Waiter) => void {
  return (item, waiter) => {
    let tries = 1;
    let mayBeApplied = false;
    const settle = (answer: Answer): void => {
      mayBeApplied ||= mayHaveWritten(answer);
      if (answer.kind !== "failed") waiter.settle(answer);
      else if (answer.code === "ERR_TIMEOUT" && tries++ < TRIES_MAX) start(item, { settle });
      else waiter.settle(mayBeApplied ? asMaybeApplied(answer) : answer);
    };
    start(item, { settle });
  };
}

/** Returns the first failed answer, marked `applied: "maybe"` if any operation may have written. */
export function failureOf(answers: readonly Answer[]): Failure | undefined {
  const failure = answers.find((answer) => answer?.kind === "failed");
  return failure?.kind === "failed" && answers.some(mayHaveWritten) ? asMaybeApplied(failure) : failure;
}

/** Marks a failure as `applied: "maybe"`, because an earlier write of the same request has succeeded. */
export function asMaybeApplied(failure: Failure): Failure {
  return { ...failure, applied: "maybe" };
}

function mayHaveWritten(answer: Answer): boolean {
  if (answer?.kind === "failed") return answer.applied === "maybe";
  return answer?.kind === "cleared" || (answer?.kind === "written" && answer.outcome !== false);
}

/** Runs one keyspace operation and returns its answer as a promise. The hot path uses callbacks instead. */
export function ask(start: (waiter: Waiter) => void): Promise<Answer> {
  return new Promise((resolve) => {
    start({ settle: (answer) => resolve(copyOf(answer)) });
  });
}
