// Probation for new nodes. A node that has just started may be a short script or a release that is about to
// crash. If several such nodes entered the ring, their end would cost keys, or the whole ring, the majority.
//
// So a new node copies its share of the data and serves its clients, but stays outside the ring until it has
// lasted. It says so in its record, and `ring-change.ts` admits it earlier only where the ring needs it.

import type { RingId } from "../../base/ids.ts";
import { majorityOf } from "../cluster/cluster-view.ts";
import type { MemberRecord } from "../messages/members.ts";

/**
 * The `settledRingId` of a joining node on probation. A joining node has no other use for that field.
 */
export const ON_PROBATION = "0000000000000000" as RingId;

/**
 * How many nodes on probation may enter the ring: one for each member that goes, and those that bring a small
 * ring closer to its replication factor while the others remain a majority without them.
 *
 * @param ring.staying The members of the next ring that are not on probation.
 * @param ring.vacancies The members that go, less the other joining nodes that replace them.
 */
export function probationersAdmitted(ring: {
  readonly staying: number;
  readonly vacancies: number;
  readonly replicas: number;
}): number {
  const { staying, vacancies, replicas } = ring;
  return Math.max(0, vacancies, staying >= majorityOf(replicas) ? replicas - staying : 0);
}

/**
 * Whether a node skips probation because it only restarts. In a larger ring it would have kept its place. In
 * a ring of two it had to hand over, and has left the other member with the only copy.
 */
export function isReturning(former: MemberRecord | undefined, ringSize: number): boolean {
  const wasInSync = former?.ringState === "left" && !["", ON_PROBATION].includes(former.settledRingId);
  return wasInSync && ringSize === 1;
}

/** Times this process's probation. */
export class Probation {
  readonly #durationMs: number;
  #endsMs: number;
  #hasPreCopied = false;

  constructor(durationMs: number) {
    this.#durationMs = durationMs;
    this.#endsMs = durationMs === 0 ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }

  /** Whether the node counts as ready although it is not active yet, so that probation delays no deploy. */
  get isReady(): boolean {
    return this.#hasPreCopied;
  }

  isRunning(nowMs: number): boolean {
    return nowMs < this.#endsMs;
  }

  /** Starts the countdown, because the node has its data and its application starts now. Idempotent. */
  preCopied(nowMs: number): void {
    if (!this.isRunning(nowMs)) return;
    this.#hasPreCopied = true;
    this.#endsMs = Math.min(this.#endsMs, nowMs + this.#durationMs);
  }

  /** Ends the probation for the life of the process. */
  end(): void {
    this.#endsMs = Number.NEGATIVE_INFINITY;
    this.#hasPreCopied = false;
  }
}
