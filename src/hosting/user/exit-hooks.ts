// Delays the end of this process until its hosts have let it go, without changing its exit code or signal.
//
// - `process.exit`, an uncaught exception and an empty event loop emit `exit`, whose listener blocks.
// - A signal without other listeners is raised again after the wait. The application keeps serving meanwhile.
// - A signal with other listeners is left to them, so that draining requests keep their cache. They end in
//   `exit`, or they raise the signal again, as NestJS and signal-exit do. That kills the process without any
//   event, so `process.kill` is wrapped once a signal has arrived. A listener could not do this: such
//   libraries act only if theirs is the last one.

import { constants } from "node:os";
import { setImmediate } from "../../io/time/real-timers.ts";
import { stopAndExit } from "./stop-on-signals.ts";

const SIGNALS: readonly NodeJS.Signals[] = ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"];
/** The `globalThis` key of the hooks, so that all copies of this package share one set of listeners. */
const HOOKS = Symbol.for("ringhold.exitHooks");

/** What a process must do before it ends. The methods are idempotent. */
export interface Departure {
  /** Stops keeping the process alive, so that it can end once it has drained. */
  allowExit(): void;
  leave(isExit: boolean): Promise<void>;
  /** Starts to leave, and returns a function that blocks until that is done. */
  leaveBlocking(): () => void;
}

/** Runs the departure before the process ends. Returns a function that cancels this. */
export function beforeEnding(departure: Departure): () => void {
  const shared = globalThis as { [HOOKS]?: ExitHooks };
  shared[HOOKS] ??= new ExitHooks();
  return shared[HOOKS].add(departure);
}

/** Stops a node in this process when the event loop runs empty, so that it writes its final snapshot. */
export function stopWhenIdle(node: { readonly ended: Promise<unknown>; stop(): Promise<void> }): void {
  const stop = (): void => void node.stop();
  process.once("beforeExit", stop);
  void node.ended.then(() => process.off("beforeExit", stop));
}

class ExitHooks {
  readonly #departures = new Set<Departure>();
  #isKillWrapped = false;

  add(departure: Departure): () => void {
    if (this.#departures.size === 0) {
      process.on("exit", this.#block);
      for (const signal of SIGNALS) process.prependOnceListener(signal, this.#onSignal);
    }
    this.#departures.add(departure);
    return () => {
      this.#departures.delete(departure);
      if (this.#departures.size > 0) return;
      process.off("exit", this.#block);
      for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    };
  }

  readonly #block = (): void => {
    // A supervisor's SIGTERM must not cut the handover short, or replace the exit code.
    const ignore = (): void => {};
    process.on("SIGTERM", ignore);
    for (const wait of [...this.#departures].map((each) => each.leaveBlocking())) wait();
    process.off("SIGTERM", ignore);
  };

  /** Runs first and has been removed by then, so other listeners do not count it. */
  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (process.listenerCount(signal) === 0) {
      void stopAndExit(
        signal,
        [...this.#departures].map((each) => each.leave(true)),
      );
      return;
    }
    // A handled SIGHUP asks for a reload, not for an exit.
    if (signal !== "SIGHUP") for (const each of this.#departures) each.allowExit();
    this.#wrapKill();
    // If the application's listener was for one signal only, the next would kill. A second Ctrl-C should.
    setImmediate(() => {
      if (signal !== "SIGINT" && this.#departures.size > 0 && process.listenerCount(signal) === 0)
        process.once(signal, this.#onSignal);
    });
  };

  #wrapKill(): void {
    if (this.#isKillWrapped) return;
    this.#isKillWrapped = true;
    const kill = process.kill.bind(process);
    process.kill = (pid, given = "SIGTERM") => {
      // PID 0 and a negative PID name a process group.
      const isOwn = [0, process.pid].includes(Math.abs(pid));
      const signal = SIGNALS.find((each) => isOwn && (each === given || constants.signals[each] === given));
      if (signal !== undefined && process.off(signal, this.#onSignal).listenerCount(signal) === 0)
        this.#block();
      return kill(pid, given);
    };
  }
}
