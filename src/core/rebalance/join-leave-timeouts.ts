// Timeouts for ring changes: how long a member may block a change before it gives up.
//
// A change waits until every member of the planned ring has finished its pre-copy. A joining node that makes
// no progress (it gossips, but receives no data) would block every later change, even the removal of dead
// members. Only the joining node can see that its copy is stuck, so it withdraws: the others plan without it,
// and it returns later as a new member. It stays out longer each time (exponential backoff), so that the
// other changes eventually have time to finish. A node that is slow but makes progress does not withdraw.
//
// A leaving member waits for a majority to take over its slots. If no majority has answered for long, it
// exits as if it had been stopped, and the others detect it as dead.

/** A joining node gives up if its data copy makes no progress for this long. It retries later. */
const PROGRESS_MS_MAX = 60_000;
/** How long a node that gave up joining waits before it tries again. The wait doubles each time. */
const BACKOFF_MS_MIN = 30_000;
const BACKOFF_MS_MAX = 480_000;
/** A leaving member that cannot reach a majority exits after this long: twice the default eviction delay. */
const LEAVE_MS_MAX = 120_000;

/** Decides when a node gives up joining because its data copy is stuck, and when it tries again. */
export class JoinTimeout {
  #progress = "";
  #sinceMs = 0;
  #backoffMs = BACKOFF_MS_MIN;
  #rejoinAtMs: number | undefined;

  /** Whether this node has given up joining, and is waiting to try again. */
  get isOut(): boolean {
    return this.#rejoinAtMs !== undefined;
  }

  /**
   * Returns the action that is due now, if any.
   *
   * @param progress Changes whenever the pre-copy advances; `undefined` while there is no pre-copy.
   */
  nextAction(progress: string | undefined, nowMs: number): "withdraw" | "return" | undefined {
    if (this.#rejoinAtMs !== undefined) {
      if (nowMs < this.#rejoinAtMs) return undefined;
      this.#rejoinAtMs = undefined;
      this.#progress = "";
      return "return";
    }
    if (progress === undefined || progress !== this.#progress) {
      this.#progress = progress ?? "";
      this.#sinceMs = nowMs;
      return undefined;
    }
    if (nowMs - this.#sinceMs < PROGRESS_MS_MAX) return undefined;
    this.#rejoinAtMs = nowMs + this.#backoffMs;
    this.#backoffMs = Math.min(BACKOFF_MS_MAX, 2 * this.#backoffMs);
    return "withdraw";
  }
}

/** Decides when a leaving member stops waiting for a majority to take over. */
export class LeaveTimeout {
  #aloneSinceMs: number | undefined;

  /**
   * Whether this leaving node should stop waiting and exit without handing over its slots.
   *
   * @param canProceed Whether a majority of the ring answers, or this node is not leaving.
   */
  isOver(canProceed: boolean, nowMs: number): boolean {
    if (canProceed) this.#aloneSinceMs = undefined;
    else this.#aloneSinceMs ??= nowMs;
    return this.#aloneSinceMs !== undefined && nowMs - this.#aloneSinceMs >= LEAVE_MS_MAX;
  }
}
