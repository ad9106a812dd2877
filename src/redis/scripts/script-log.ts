// Passes the messages of `redis.log` to the node's log, at a bounded rate: any client can run a script.

import type { Logger } from "../contract/server-dependencies.ts";
import type { Logged } from "./worker-messages.ts";

/** Rate limit: maximum `redis.log` lines per `PERIOD_MS`, for all scripts. Excess lines are only counted. */
const LINES_MAX = 100;
const PERIOD_MS = 10_000;

/** Logs the messages of script runs. */
export class ScriptLog {
  readonly #logger: Logger;
  readonly #nowMs: () => number;
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #lines = 0;
  #dropped = 0;

  constructor(logger: Logger, nowMs: () => number) {
    this.#logger = logger;
    this.#nowMs = nowMs;
  }

  /** Writes the `redis.log` messages of one script run to the node's log. `script` is the script's SHA-1. */
  write(script: string, { messages, dropped }: Logged): void {
    const nowMs = this.#nowMs();
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + PERIOD_MS;
      this.#lines = 0;
    }
    const shown = messages.slice(0, LINES_MAX - this.#lines);
    this.#lines += shown.length;
    this.#dropped += dropped + messages.length - shown.length;
    for (const { severity, text } of shown) {
      const facts = { script, severity, text, ...(this.#dropped > 0 ? { dropped: this.#dropped } : {}) };
      this.#logger.info(facts, "script message");
      this.#dropped = 0;
    }
  }
}
