// Lets an application that embeds a node read directly from that node's store, without a request or a socket.
//
// Such a read resolves at once, so a loop of them would starve the event loop, and the node would not answer
// its peers. After a few milliseconds, direct reads are therefore declined until the next event loop turn.

import type { GetReply } from "../core/messages/replies.ts";
import type { Want } from "../core/messages/requests.ts";
import type { NodeCore } from "../core/node-core.ts";
import { getReplyOf, NOT_ALONE } from "../core/read/reads.ts";
import { setImmediate } from "../io/time/real-timers.ts";
import type { RequestMetrics } from "./observability/request-metrics.ts";
import type { Driver } from "./state-machine-driver.ts";

const TURN_MS_MAX = 5;

export class InProcessReads {
  readonly #core: NodeCore;
  readonly #driver: Driver;
  readonly #metrics: RequestMetrics;
  /** When the first read of this event loop turn was made. */
  #turnStartMs: number | undefined;

  constructor(core: NodeCore, driver: Driver, metrics: RequestMetrics) {
    this.#core = core;
    this.#driver = driver;
    this.#metrics = metrics;
  }

  /**
   * Reads a key from this node's store. Returns `undefined` if the client must send a request instead, for
   * example because other replicas must be asked, or this event loop turn's time budget is spent.
   */
  read(key: string, want: Want): GetReply | undefined {
    const now = this.#driver.look();
    if (now === undefined) return undefined;
    if (this.#turnStartMs === undefined) {
      this.#turnStartMs = now.monoMs;
      setImmediate(this.#onTurnEnd);
    }
    if (now.monoMs - this.#turnStartMs > TURN_MS_MAX) return undefined;
    const entry = this.#core.getAlone(key, "any", now);
    if (entry === NOT_ALONE) return undefined;
    this.#metrics.hotKeys.read(key);
    this.#metrics.observe("get", "ok", 0);
    this.#metrics.read(entry !== undefined);
    return getReplyOf(0, want, entry);
  }

  readonly #onTurnEnd = (): void => {
    this.#turnStartMs = undefined;
  };
}
