// One address a client talks to: how its connection stands, which `link-table.ts` changes, and what is on it,
// which changes by the methods.

import type { ErrorCode } from "../../base/errors.ts";
import type { RingId } from "../../base/ids.ts";
import type { Now } from "../../core/machine.ts";
import type { CallRequest, GetOptions } from "../client-machine.ts";
import { CallQueue } from "../flow-control/call-queue.ts";
import { CircuitBreaker } from "../flow-control/circuit-breaker.ts";
import { Window } from "../flow-control/window.ts";
import { requestBytes } from "../requests/call.ts";
import type { ReadGroup } from "../requests/read-group.ts";
import type { ClientTiming } from "../requests/timing.ts";
import { AnswerBytes, ClockOffset, MeanLatency, SlowLatency } from "./estimates.ts";

/**
 * `unused` until a call needs it, `waiting` to be dialled, `dialling`, `greeting` (connected, first heartbeat
 * not answered yet), `up`. Only an `up` link carries calls: from then on the node's clock is known, so every
 * write can be told until when it may start.
 */
export type LinkPhase = "unused" | "waiting" | "dialling" | "greeting" | "up";

/** Why an address could not be reached the last time. */
export interface LinkFailure {
  readonly code: ErrorCode;
  readonly reason: string;
}

/** What an attempt weighs on its link beside its value. */
export const ATTEMPT_BYTES = 512;
/** Extra time for an attempt per byte of its value (1 ms per 32 KiB), and per call on the link before it. */
const ATTEMPT_MS_PER_BYTE = 1 / 32_768;
export const ATTEMPT_MS_PER_CALL_BEFORE = 1;
export const ATTEMPT_MS_TOTAL_MAX = 2_000;

export class NodeLink {
  readonly address: string;
  readonly #timing: ClientTiming;
  phase: LinkPhase = "unused";
  /** Kept whether calls need it or not. */
  isStanding = false;
  /**
   * Unused, waiting: when to dial, at the earliest. Dialling, greeting: when to give up. Up: when to look
   * after it.
   */
  nextMs: number;
  /** Upper bound of the next pause before dialling. */
  backoffMs: number;
  dialledMs = Number.NEGATIVE_INFINITY;
  failedMs = Number.NEGATIVE_INFINITY;
  failure: LinkFailure | undefined;
  lastHeardMs = 0;
  /** When the last heartbeat was sent. */
  pingedMs = Number.NEGATIVE_INFINITY;
  /** When the last call was sent, and when the node last gave this client the right to load a value. */
  usedMs = Number.NEGATIVE_INFINITY;
  lentMs = Number.NEGATIVE_INFINITY;
  /** Nothing is under way, and no answer is expected: silence means nothing. */
  isResting = false;
  /** What the node can do, as it said when the connection opened. */
  capabilities: readonly string[] | "all" = [];

  /** The ring of the latest news, where they did not fit what this client knew (`topology-view.ts`). */
  puzzle: { readonly ringId: RingId; readonly sinceMs: number } | undefined;

  /** False from an unanswered attempt on until anything is heard: tried last meanwhile. */
  isResponsive = true;
  /** Kept from connection to connection: a bad wire outlives them. */
  readonly circuitBreaker = new CircuitBreaker();
  /** Unanswered attempts. */
  inFlight = 0;
  /** What they weigh, expected answers included, and copies besides. */
  bytesInFlight = 0;
  /** Calls that wait here for room. */
  readonly queue = new CallQueue();
  /** How many of them there may be. */
  readonly window = new Window();
  readonly clock = new ClockOffset();
  readonly latency: SlowLatency;
  readonly meanLatency = new MeanLatency();
  readonly answerBytes = new AnswerBytes();
  /** Lacking sets that were named on this connection: by that its node notices when names were lost. */
  namedCount = 0;
  /** The group of reads that is being put together in this step; `undefined` between steps. */
  openGroup: ReadGroup | undefined;

  constructor(address: string, timing: ClientTiming, nowMs: number) {
    this.address = address;
    this.#timing = timing;
    this.nextMs = nowMs;
    this.backoffMs = timing.redialMsMin;
    this.latency = new SlowLatency(timing.attemptMsStart / 4);
  }

  /** The connection is over: the next one begins without what was true of it. */
  disconnected(): void {
    this.isResting = false;
    this.namedCount = 0;
    this.clock.reset();
  }

  /** Whether the node knows what the request needs. */
  can(capability: string | undefined): boolean {
    return capability === undefined || this.capabilities === "all" || this.capabilities.includes(capability);
  }

  /** An attempt here was answered, or given up, after so long. */
  took(ms: number): void {
    this.latency.sample(ms);
    this.meanLatency.sample(ms);
  }

  /** An attempt that weighs so much is sent here. */
  sent(bytes: number, nowMs: number): void {
    this.usedMs = nowMs;
    this.inFlight += 1;
    this.bytesInFlight += bytes;
    this.circuitBreaker.sent(nowMs);
  }

  /** An attempt needs no answer any more: its room is free for others. */
  release(bytes: number): void {
    this.inFlight -= 1;
    this.bytesInFlight -= bytes;
  }

  /**
   * Something is sent here that takes no room in the window and tells nothing of the node's speed: a copy of
   * a set that another node answers for, or a request that waits for other clients.
   */
  sentAside(bytes: number, nowMs: number): void {
    this.usedMs = nowMs;
    this.bytesInFlight += bytes;
  }

  releaseAside(bytes: number): void {
    this.bytesInFlight -= bytes;
  }

  /**
   * An attempt was answered, and is still under way here.
   *
   * @param ownMs how much of the round trip may have been this process's own
   */
  answered(sentMs: number, { monoMs }: Now, ownMs: number): void {
    this.took(monoMs - sentMs);
    this.circuitBreaker.answered(sentMs, monoMs);
    this.window.answered(sentMs, this.inFlight, monoMs, ownMs);
  }

  /** Whether there is room for an attempt that weighs so much. A link always takes one, however large. */
  hasRoom(bytes: number): boolean {
    if (this.inFlight === 0) return true;
    return this.inFlight < this.window.size && this.hasRoomAside(bytes);
  }

  hasRoomAside(bytes: number): boolean {
    return this.bytesInFlight + bytes <= this.#timing.linkBytesMax;
  }

  /** What an attempt at the request weighs here, its expected answer included. */
  weightOf(request: CallRequest): number {
    return request.kind === "get" ? this.answerWeight(request) : ATTEMPT_BYTES + requestBytes(request);
  }

  answerWeight({ want }: GetOptions): number {
    return want === "exists" ? ATTEMPT_BYTES : ATTEMPT_BYTES + Math.ceil(this.answerBytes.bytes);
  }

  /**
   * How long an attempt may take before the next node is asked: not longer for being slow where others are
   * not, but for being far.
   */
  attemptMs(bytes: number, { usualLatencyMs }: { readonly usualLatencyMs: number }): number {
    const { attemptMsMin, attemptMsMax } = this.#timing;
    const fairMs = Math.max(4 * usualLatencyMs, attemptMsMin + 2 * this.window.baseMs);
    const usualMs = Math.min(attemptMsMax, Math.max(attemptMsMin, Math.min(4 * this.latency.ms, fairMs)));
    const loadMs = bytes * ATTEMPT_MS_PER_BYTE + this.inFlight * ATTEMPT_MS_PER_CALL_BEFORE;
    return Math.min(ATTEMPT_MS_TOTAL_MAX, usualMs + loadMs);
  }
}
