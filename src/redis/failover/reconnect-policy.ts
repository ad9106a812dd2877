// Decides when a node that is cut off from its peers closes a connection whose command it has refused. Redis
// clients stay on a connection that answers, and only a new one can reach another node.
//
// The node may instead be the last survivor, to which all clients return. So the closes have a bounded rate.

/**
 * A younger connection stays open, so that its client does not dial in a loop. Its age starts anew
 * after a stall, when the node lacks a quorum only until the next heartbeats.
 */
const CONNECTION_AGE_MS_MIN = 3_000;
/** Further connections stay open until their next refused command. */
const CLOSES_PER_SECOND_MAX = 100;

export class ReconnectPolicy {
  readonly #hasQuorum: () => boolean;
  #left = 0;
  #renewalMs = Number.NEGATIVE_INFINITY;

  /** @param hasQuorum Whether half of the ring has answered this node in the last seconds. */
  constructor(hasQuorum: () => boolean) {
    this.#hasQuorum = hasQuorum;
  }

  /** Counts one more close, if the connection should be closed. */
  maybeAdmit({ sinceMs, nowMs }: { readonly sinceMs: number; readonly nowMs: number }): boolean {
    if (nowMs - sinceMs < CONNECTION_AGE_MS_MIN || this.#hasQuorum()) return false;
    if (nowMs >= this.#renewalMs) {
      this.#left = CLOSES_PER_SECOND_MAX;
      this.#renewalMs = nowMs + 1_000;
    }
    return this.#left-- > 0;
  }
}
