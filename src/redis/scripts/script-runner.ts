// Scripts run in a worker thread, so a looping script blocks other scripts but not the node. Lua enforces an
// instruction limit. Work that the limit does not count, such as a pattern match with a billion backtracking
// steps, is stopped by a limit on processor time, which terminates and replaces the thread. Elapsed time
// would also stop harmless scripts on a busy machine.
//
// A script has no side effects in the thread (`worker-messages.ts`), so the scripts queued behind a
// terminated one are simply sent to the next thread.
//
// Short scripts travel in batches, both ways. That saves wake-ups of both threads, and the scripts' writes
// then also reach the other nodes together.
//
// The thread starts, and loads Lua, with the first script. A node that runs no scripts pays for neither.

import { Worker } from "node:worker_threads";
import { clearTimeout, queueMicrotask, setTimeout } from "../../io/time/real-timers.ts";
import { killedAt, SCRIPT_BYTES_MAX, SCRIPT_KEYS_MAX } from "./limits.ts";
import { PROGRESS, type ScriptJob, type ScriptResult } from "./worker-messages.ts";

/** Processor time for one script. The worker thread is terminated when a script exceeds it. */
export const SCRIPT_MS_MAX = 1_000;
/** A script gets another millisecond per key or member, enough for cold code on a quarter of a core. */
const EXTRA_MS_MAX = 60_000;
/** How often the running script is charged for the processor time used. */
const CHARGE_INTERVAL_MS = 100;
/** The least charge per interval, so that a thread that never gets to run is also replaced in the end. */
const CHARGE_MS_MIN = 2;
/** A queued script fails with BUSY once this many others have been terminated while it waited. */
const TERMINATIONS_MAX = 3;
/** Timeout for a new thread's first job, which includes loading Lua and the commands. */
const START_MS_MAX = 10_000;
/** The thread gets one batch at a time, which ends with the job that brings it to this size. */
const BATCH_BYTES_MAX = 256 * 1024;
/** What a job, and each of its keys and arguments, takes beside its bytes. */
const JOB_BYTES = 1_024;
const ITEM_BYTES = 128;
const TIMED_OUT = `ERR ${killedAt(`${SCRIPT_MS_MAX} ms of processor time`)}`;
const KILLED = "ERR Script killed by user with SCRIPT KILL.";
const BUSY = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";

interface Waiting {
  readonly job: ScriptJob;
  /** How many other scripts have been terminated while this one waited. */
  terminations: number;
  readonly settle: (result: ScriptResult) => void;
}

/** The thread's heap holds copies of Lua's values, and the entry, the read and the write of each key. */
const HEAP_BYTES_MAX = 4 * SCRIPT_BYTES_MAX + 1_024 * SCRIPT_KEYS_MAX;
/** The default young generation would take up to 48 MiB of the node's memory. */
const LIMITS = { maxYoungGenerationSizeMb: 6, maxOldGenerationSizeMb: HEAP_BYTES_MAX / 2 ** 20 };

/** Queues script jobs for the worker thread, and replaces the thread when a script times out. */
export class ScriptRunner {
  readonly #cpuMs: () => number;
  /** The worker thread's source code. It includes Lua, so it is loaded only when the first script runs. */
  #program: string | undefined;
  #thread: Worker | undefined;
  /** Unfinished jobs in arrival order. The first `#posted` of them have been sent to the worker thread. */
  readonly #jobs: Waiting[] = [];
  /** Written by the current thread: see {@link PROGRESS}. */
  #progress = newProgress();
  #posted = 0;
  #lastId = 0;
  #lastTimeUs = 0;
  #isUp = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(cpuMs: () => number = processCpuMs) {
    this.#cpuMs = cpuMs;
  }

  /** Queues a script job and resolves to its result. A script error is a `failed` result, not a rejection. */
  async run(job: Omit<ScriptJob, "id">): Promise<ScriptResult> {
    this.#program ??= (await import("./worker-source.ts")).threadProgram();
    this.#lastId = (this.#lastId + 1) | 0;
    const numbered = { ...job, id: this.#lastId };
    return new Promise((settle) => {
      // The scripts that start together join this one's batch first.
      if (this.#jobs.push({ job: numbered, terminations: 0, settle }) === 1)
        queueMicrotask(() => this.#post());
    });
  }

  /**
   * A time for the next script, in Unix microseconds. The scripts of one commit share `nowMs`, but each needs
   * its own TIME: rate limiters name a request by it. It goes back only if the clock does, by over a second.
   */
  nextTimeUs(nowMs: number): number {
    const nowUs = Math.floor(nowMs * 1000);
    const isAhead = this.#lastTimeUs >= nowUs && this.#lastTimeUs < nowUs + 1_000_000;
    this.#lastTimeUs = isAhead ? this.#lastTimeUs + 1 : nowUs;
    return this.#lastTimeUs;
  }

  /** Terminates the running script (SCRIPT KILL). Returns false if no script is running. */
  kill(): boolean {
    if (this.#posted === 0) return false;
    this.#replace(KILLED);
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
    if (this.#posted === 0) {
      for (let bytes = 0; bytes < BATCH_BYTES_MAX && this.#posted < this.#jobs.length; )
        bytes += bytesOf(this.#jobs[this.#posted++]!.job);
      this.#thread.postMessage(this.#jobs.slice(0, this.#posted).map(({ job }) => job));
    }
    this.#timer ??= this.#chargeLater(0, undefined);
  }

  /**
   * Charges the running script after an interval, and terminates it at its limit. Node.js 20 reports only the
   * whole process's time, so a charge is capped at the interval: a stall of this thread costs little.
   * The first interval is charged in full, which saves short scripts a system call.
   */
  #chargeLater(chargedMs: number, lastCpuMs: number | undefined): NodeJS.Timeout {
    return setTimeout(() => {
      const cpuMs = this.#cpuMs();
      const usedMs = lastCpuMs === undefined ? CHARGE_INTERVAL_MS : cpuMs - lastCpuMs;
      const totalMs = chargedMs + Math.min(CHARGE_INTERVAL_MS, Math.max(CHARGE_MS_MIN, usedMs));
      if (totalMs >= this.#limitMs()) this.#replace(TIMED_OUT);
      else this.#timer = this.#chargeLater(totalMs, cpuMs);
    }, CHARGE_INTERVAL_MS);
  }

  /** The running script's time limit, which grows with its size. */
  #limitMs(): number {
    const run = this.#jobs[this.#runningIndex()]?.job.run;
    const given = run === undefined ? 0 : Math.max(run.keys.length, run.entries.size + run.existing.size);
    const extraMs = Math.min(EXTRA_MS_MAX, Math.max(given, Atomics.load(this.#progress, PROGRESS.size)));
    return (this.#isUp ? SCRIPT_MS_MAX : START_MS_MAX) + extraMs;
  }

  /** The jobs before the running one have ended, but their results are still in the thread. */
  #runningIndex(): number {
    const id = Atomics.load(this.#progress, PROGRESS.jobId);
    return Math.max(
      0,
      this.#jobs.findIndex(({ job }) => job.id === id),
    );
  }

  #start(): Worker {
    this.#progress = newProgress();
    const thread = new Worker(this.#program!, {
      eval: true,
      resourceLimits: LIMITS,
      workerData: this.#progress,
    });
    thread.unref();
    this.#isUp = false;
    thread.on("message", (results: readonly ScriptResult[]) => this.#take(thread, results));
    thread.on("error", (error) => {
      if (thread === this.#thread) this.#end(messageOf(error));
    });
    return thread;
  }

  #take(thread: Worker, results: readonly ScriptResult[]): void {
    // Ignore results from a terminated thread: its jobs have already failed or moved to a new thread.
    if (thread !== this.#thread) return;
    this.#isUp = true;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#posted -= results.length;
    for (const [index, { settle }] of this.#jobs.splice(0, results.length).entries()) settle(results[index]!);
    this.#post();
  }

  /** Terminates the worker thread, fails its running script, and starts a new thread for later scripts. */
  #replace(text: string): void {
    this.#end(text);
    this.#thread ??= this.#start();
  }

  /**
   * Terminates the worker thread and fails its running script. Queued scripts stay queued, unless they have
   * waited for too many such scripts.
   */
  #end(text: string): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    void this.#thread?.terminate();
    this.#thread = undefined;
    this.#posted = 0;
    const [running] = this.#jobs.splice(this.#runningIndex(), 1);
    if (running === undefined) return;
    running.settle({ id: running.job.id, kind: "failed", text, aborts: true });
    for (const waiting of this.#jobs.splice(0)) {
      if (++waiting.terminations < TERMINATIONS_MAX) this.#jobs.push(waiting);
      else waiting.settle({ id: waiting.job.id, kind: "failed", text: BUSY, aborts: true });
    }
    this.#post();
  }
}

function newProgress(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4 * Object.keys(PROGRESS).length));
}

/** Roughly the memory that a job takes in the thread. One that has listed keys fills a batch. */
function bytesOf({ source, run }: ScriptJob): number {
  let bytes = JOB_BYTES + source.length;
  if (run === undefined) return bytes;
  for (const texts of [run.keys, run.args]) for (const { length } of texts) bytes += ITEM_BYTES + length;
  for (const { value } of run.entries.values()) bytes += ITEM_BYTES + value.length;
  return bytes + ITEM_BYTES * run.existing.size + BATCH_BYTES_MAX * run.pages.size;
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

function messageOf(error: Error & { readonly code?: string }): string {
  if (error.code === "ERR_WORKER_OUT_OF_MEMORY")
    return `OOM the script exceeded its memory limit of ${SCRIPT_BYTES_MAX} bytes`;
  return `ERR the script worker thread crashed: ${error.message}`;
}
