// Keeps a process running that exists only to add a node to a cluster, and lets a script exit as usual.
//
// A member's only user stays alive. When a second process attaches, the first stays if it had nothing else to
// do: its event loop then runs empty at once. One that is still at work is a job, and may end later.

import { clearInterval, setInterval, setTimeout } from "../../io/time/real-timers.ts";

/** How soon an empty event loop must show, on a busy machine too. */
const IDLE_MS_MAX = 250;
const LONGEST_INTERVAL_MS = 2 ** 31 - 1;

export class KeepAlive {
  readonly #timer: NodeJS.Timeout = setInterval(() => {}, LONGEST_INTERVAL_MS).unref();
  #role: "new" | "first" | "node" | "other" = "new";

  setUserCount(count: number): void {
    if (this.#role === "node") return;
    this.#timer[count === 1 ? "ref" : "unref"]();
    if (count > 1 && this.#role === "first") {
      process.once("beforeExit", this.#stay);
      setTimeout(() => process.off("beforeExit", this.#stay), IDLE_MS_MAX).unref();
    }
    this.#role = count === 1 && this.#role !== "other" ? "first" : "other";
  }

  /** Lets the process exit from now on. */
  end(): void {
    clearInterval(this.#timer);
  }

  readonly #stay = (): void => {
    this.#role = "node";
    this.#timer.ref();
  };
}
