// Scripts run in a worker thread, so a looping script blocks other scripts but not the node. Lua enforces an
// instruction limit. Work that the limit does not count, such as a pattern match with a billion backtracking
// steps, is stopped by a timeout that terminates and replaces the thread.
//
// A script has no side effects in the thread (`worker-messages.ts`), so the scripts queued behind a
// terminated one are simply sent to the next thread.
//
// The thread starts, and loads Lua, with the first script. A node that runs no scripts pays for neither.

import { Worker } from "node:worker_threads";
import { clearTimeout, setTimeout } from "../../io/real-timers.ts";
import { KILLED, SCRIPT_BYTES_MAX } from "./limits.ts";
import type { ScriptJob, ScriptResult } from "./worker-messages.ts";

/** Time limit for one script. The worker thread is terminated when a script exceeds it. */
export const SCRIPT_MS_MAX = 1_000;
/** A script gets another millisecond per key or member, enough for cold code on a quarter of a core. */
const EXTRA_MS_MAX = 60_000;
/** When a script is killed, queued scripts that have waited this long fail with BUSY instead of running. */
const WAIT_MS_MAX = 2_000;
/** Timeout for a new thread's first job, which includes loading Lua and the commands. */
const START_MS_MAX = 10_000;
/** Limit on the jobs posted to the worker thread at a time. Further jobs wait in the runner's queue. */
const POSTED_MAX = 16;
const TIMED_OUT = `ERR ${KILLED} It ran for longer than ${SCRIPT_MS_MAX} ms.`;
const BUSY = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";

interface Waiting {
  readonly job: ScriptJob;
  readonly sinceMs: number;
  readonly settle: (result: ScriptResult) => void;
}

const LIMITS = { maxOldGenerationSizeMb: (4 * SCRIPT_BYTES_MAX) / 2 ** 20 };

/** Queues script jobs for the worker thread, and replaces the thread when a script times out. */
export class ScriptRunner {
  readonly #nowMs: () => number;
  /** The worker thread's source code. It includes Lua, so it is loaded only when the first script runs. */
  #program: string | undefined;
  #thread: Worker | undefined;
  /** Unfinished jobs in arrival order. The first `#posted` of them have been sent to the worker thread. */
  readonly #jobs: Waiting[] = [];
  /** Written by the thread: how many keys or members the running script handles. */
  readonly #size = new Int32Array(new SharedArrayBuffer(4));
  #posted = 0;
  #lastId = 0;
  #isUp = false;
  #timer: NodeJS.Timeout | undefined;

  /** @param nowMs A monotonic clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Queues a script job and resolves to its result. A script error is a `failed` result, not a rejection. */
  async run(job: Omit<ScriptJob, "id">): Promise<ScriptResult> {
    this.#program ??= (await import("./worker-source.ts")).threadProgram();
    this.#lastId = (this.#lastId + 1) >>> 0;
    const numbered = { ...job, id: this.#lastId };
    return new Promise((settle) => {
      this.#jobs.push({ job: numbered, sinceMs: this.#nowMs(), settle });
      this.#post();
    });
  }

  /** Terminates the running script (SCRIPT KILL). Returns false if no script is running. */
  kill(): boolean {
    if (this.#posted === 0) return false;
    this.#replace(`ERR ${KILLED}`);
    return true;
  }

  /** Terminates the thread and fails all queued jobs. */
  close(): void {
    while (this.#jobs.length > 0) this.#end("ERR the node has been stopped");
    clearTimeout(this.#timer);
    void this.#thread?.terminate();
    this.#thread = undefined;
  }

  #post(): void {
    if (this.#jobs.length === 0) return;
    this.#thread ??= this.#start();
    while (this.#posted < Math.min(POSTED_MAX, this.#jobs.length))
      this.#thread.postMessage(this.#jobs[this.#posted++]!.job);
    this.#timer ??= this.#abortAfter(this.#isUp ? SCRIPT_MS_MAX : START_MS_MAX);
  }

  /**
   * Starts the running script's timeout, as two consecutive timers of half the limit each. A pause of the
   * whole process could use up a single timer. With two, a pause uses up at most one of them.
   */
  #abortAfter(limitMs: number): NodeJS.Timeout {
    return setTimeout(() => {
      this.#timer = setTimeout(() => this.#extendOrAbort(0), limitMs / 2);
    }, limitMs / 2);
  }

  /** Gives the running script the time that its size earns beyond `grantedMs`, or terminates it. */
  #extendOrAbort(grantedMs: number): void {
    const run = this.#jobs[0]?.job.run;
    const given = run === undefined ? 0 : Math.max(run.keys.length, run.entries.size + run.existing.size);
    const earnedMs = Math.min(EXTRA_MS_MAX, Math.max(given, Atomics.load(this.#size, 0)));
    if (earnedMs <= grantedMs) this.#replace(TIMED_OUT);
    else this.#timer = setTimeout(() => this.#extendOrAbort(earnedMs), earnedMs - grantedMs);
  }

  #start(): Worker {
    const thread = new Worker(this.#program!, { eval: true, resourceLimits: LIMITS, workerData: this.#size });
    thread.unref();
    this.#isUp = false;
    thread.on("message", (result: ScriptResult) => this.#take(thread, result));
    thread.on("error", (error) => {
      if (thread === this.#thread) this.#end(messageOf(error));
    });
    return thread;
  }

  #take(thread: Worker, result: ScriptResult): void {
    // Ignore results from a terminated thread: its jobs have already failed or moved to a new thread.
    if (thread !== this.#thread) return;
    this.#isUp = true;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#posted--;
    this.#jobs.shift()!.settle(result);
    this.#post();
  }

  /** Terminates the worker thread, fails its running script, and starts a new thread for later scripts. */
  #replace(text: string): void {
    this.#end(text);
    this.#thread ??= this.#start();
  }

  /**
   * Terminates the worker thread and fails its running script. Queued scripts stay queued, unless they have
   * waited for too long.
   */
  #end(text: string): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    void this.#thread?.terminate();
    this.#thread = undefined;
    this.#posted = 0;
    const [first, ...others] = this.#jobs.splice(0);
    if (first === undefined) return;
    const nowMs = this.#nowMs();
    first.settle({ id: first.job.id, kind: "failed", text });
    for (const waiting of others) {
      if (nowMs - waiting.sinceMs < WAIT_MS_MAX) this.#jobs.push(waiting);
      else waiting.settle({ id: waiting.job.id, kind: "failed", text: BUSY });
    }
    this.#post();
  }
}

function messageOf(error: Error & { readonly code?: string }): string {
  if (error.code === "ERR_WORKER_OUT_OF_MEMORY")
    return `OOM the script exceeded its memory limit of ${SCRIPT_BYTES_MAX} bytes`;
  return `ERR the script worker thread crashed: ${error.message}`;
}
