// Counts requests that an ACL denied, and logs at most one a second, since denied clients tend to retry.

import type { NodeLogger } from "../observability/logger.ts";
import { maskKey } from "../observability/mask-key.ts";

const LOG_INTERVAL_MS = 1_000;

export class Denials {
  readonly #logger: NodeLogger;
  readonly #nowMs: () => number;
  #total = 0;
  #unlogged = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(logger: NodeLogger, nowMs: () => number) {
    this.#logger = logger;
    this.#nowMs = nowMs;
  }

  get total(): number {
    return this.#total;
  }

  /** `message` is the reply to the client, and may end in a quoted key. */
  note(user: string, remoteAddress: string, message: string): void {
    this.#total++;
    this.#unlogged++;
    const nowMs = this.#nowMs();
    if (nowMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = nowMs;
    const reason = message.replace(/"(.*)"$/s, (_, key: string) => `"${maskKey(key)}"`);
    this.#logger.warn({ user, remoteAddress, reason, count: this.#unlogged }, "request denied");
    this.#unlogged = 0;
  }
}
