// Admission control (load shedding) for client requests, based on queueing delay. Every cause of overload
// shows up as delay: too many calls, a slow machine, long garbage collections, another program on the core.
// The I/O layer measures how long each frame waited; this file decides.
//
// As in CoDel, a burst is not overload. The node is overloaded when every frame of its heavy connections for
// {@link STANDING_MS} waited longer than {@link TARGET_MS}. A connection is heavy if it sends at least the
// mean number of requests. Their late frames are then refused, until there has been none for {@link CALM_MS}.
// CoDel's gradual drop rate would shed too little, because refusing a call still takes a tenth of the work of
// answering.
//
// Shedding is the last resort, after the clients' windows and the connections' turns: a refused call comes
// back and costs twice. Cold code and the pauses of a CPU quota also delay frames on a node that keeps up. So
// background work yields first, at a tenth of the delay.
//
// Only clients are refused. Peer requests belong to calls that were already admitted.
// Source: Nichols and Jacobson, "Controlling queue delay", 2012; Maurer, "Fail at scale", 2015.

import { YIELD_MS } from "../repair/copy-pacer.ts";
import type { ClientHandle } from "../state-machine.ts";

/**
 * The acceptable queueing delay of a client's request (CoDel's target). A coordinated write
 * waits in three queues, and still meets the default timeout. At twice this delay, heartbeats would time out.
 */
export const TARGET_MS = 200;
/**
 * Load shedding starts only when queueing delay stays above target this long. Short bursts pass, and clients
 * get several round trips to shrink their congestion windows first.
 */
export const STANDING_MS = 1_500;
/** Load shedding ends once queueing delay has stayed low for this long. A shorter time would flap. */
export const CALM_MS = 1_000;
/** Background work slows down for this long after a client request was queued for too long. */
const BUSY_MS = 250;

export interface Frame {
  readonly client: ClientHandle;
  /** The number of its requests. */
  readonly count: number;
  readonly waitedMs: number;
}

/** Admits or rejects client frames by their queueing delay. Times are monotonic milliseconds. */
export class AdmissionControl {
  #standingSinceMs = Number.POSITIVE_INFINITY;
  #lastAboveMs = Number.NEGATIVE_INFINITY;
  #busyMs = Number.NEGATIVE_INFINITY;
  #isRefusing = false;
  /** The requests of each connection since frames became late. The counts are halved each second. */
  readonly #requests = new Map<ClientHandle, number>();
  #total = 0;
  #halvedMs = Number.NEGATIVE_INFINITY;

  /** Whether client requests are being shed. */
  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  /** Whether background work should slow down, after recent queueing delay or CPU throttling. */
  isBusy(nowMs: number): boolean {
    return this.#isRefusing || nowMs - this.#busyMs < BUSY_MS;
  }

  /** The connection with the most recent requests; `undefined` unless frames are late. */
  get heaviest(): ClientHandle | undefined {
    return [...this.#requests].sort(([, a], [, b]) => b - a)[0]?.[0];
  }

  noteDelay(waitedMs: number, nowMs: number): void {
    if (waitedMs >= YIELD_MS) this.#busyMs = nowMs;
  }

  /** Decides on a frame of requests. */
  refuses(frame: Frame, nowMs: number): boolean {
    const isLate = frame.waitedMs >= TARGET_MS;
    this.noteDelay(frame.waitedMs, nowMs);
    if ((!isLate && this.#requests.size === 0) || !this.#countAsHeavy(frame, nowMs)) return false;
    if (!isLate) {
      this.#standingSinceMs = Number.POSITIVE_INFINITY;
      return false;
    }
    this.#lastAboveMs = nowMs;
    this.#standingSinceMs = Math.min(this.#standingSinceMs, nowMs);
    if (nowMs - this.#standingSinceMs >= STANDING_MS) this.#isRefusing = true;
    return this.#isRefusing;
  }

  /** Counts the frame's requests, and returns whether its connection is heavy. */
  #countAsHeavy({ client, count }: Frame, nowMs: number): boolean {
    if (nowMs - this.#halvedMs >= CALM_MS) {
      this.#halvedMs = nowMs;
      this.#total = 0;
      for (const [each, before] of this.#requests) {
        if (before > 1) this.#requests.set(each, before >> 1);
        else this.#requests.delete(each);
        this.#total += before >> 1;
      }
    }
    const own = (this.#requests.get(client) ?? 0) + count;
    this.#requests.set(client, own);
    this.#total += count;
    return own * this.#requests.size >= this.#total;
  }

  /** Ends load shedding once the delay has stayed low. Call it periodically. */
  review(nowMs: number): void {
    if (nowMs - this.#lastAboveMs < CALM_MS || this.#requests.size === 0) return;
    this.#isRefusing = false;
    this.#standingSinceMs = Number.POSITIVE_INFINITY;
    this.#requests.clear();
    this.#total = 0;
  }

  /** Ignores the queueing delay caused by a pause of this process, which says nothing about load. */
  stalled(): void {
    this.#standingSinceMs = Number.POSITIVE_INFINITY;
  }

  /** Notes that the CPU quota has paused this process. */
  throttled(nowMs: number): void {
    this.#busyMs = nowMs;
  }
}
