// Keeps a process running that exists only to add a node to a cluster, and lets a script exit as usual.
//
// A member's first user stays for good if its event loop runs empty before a second one has attached. Any
// other user stays only while it is the only one.

import { clearInterval, setInterval } from "../../io/time/real-timers.ts";

const LONGEST_INTERVAL_MS = 2 ** 31 - 1;

export class KeepAlive {
  readonly #timer: NodeJS.Timeout = setInterval(() => {}, LONGEST_INTERVAL_MS).unref();
  #role: "new" | "first" | "node" | "other" = "new";

  setUserCount(count: number): void {
    if (this.#role === "node") return;
    this.#role = count === 1 && this.#role !== "other" ? "first" : "other";
    this.#timer[count === 1 && this.#role === "other" ? "ref" : "unref"]();
    process.off("beforeExit", this.#stay);
    if (this.#role === "first") process.once("beforeExit", this.#stay);
  }

  /** Lets the process exit from now on. */
  end(): void {
    clearInterval(this.#timer);
    process.off("beforeExit", this.#stay);
  }

  readonly #stay = (): void => {
    this.#role = "node";
    this.#timer.ref();
  };
}
