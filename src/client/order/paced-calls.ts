// Pacing of the calls of a bulk call or a burst. They all have their place in the client's order, but are
// held back, so that together they keep a little fewer in flight than the links' windows hold. That leaves
// room for the client's other calls. They start in groups, so that those for one node share a frame.
//
// An explicit timeout covers them all. Otherwise an idle timeout applies: each answer extends the deadline of
// the others, and it does not run while they wait in a queue that moves, or while this process is paused.

import { isLongPoll } from "../core/requests/attempts.ts";
import { BLOCKED_MS } from "../core/requests/queued-calls.ts";
import type { ClientDriver } from "../driver/client-driver.ts";
import type { CallResult } from "../driver/waiters.ts";
import type { CallSet, OrderedCall } from "./ordered-call.ts";
import { isTransient } from "./removal-repeater.ts";

/** The share of the windows that paced calls fill. It must exceed a half, or they would not grow. */
const WINDOWS_SHARE = 3 / 4;
/** Paced calls may have two groups in flight even while no link is up. */
const GROUP_CALLS = 128;
/** Each set may have one group in flight, up to this total, because smaller groups cost more per key. */
const CALLS_MAX = 8_192;
/** The most stalled calls of a burst. Further ones keep their room in its window, which may end the burst. */
const STALLED_MAX = 16_384;
/** The time allowed per paced call of the client, without an explicit timeout. */
const KEY_MS = 100;
const TOTAL_MS_MAX = 600_000;
/** A review visits all sets, so it is done no more often than this. */
const REVIEW_MS = 20;
/** So many bursts at once are no overload, even if each has made the backlog grow. */
const CALM_BURSTS_MAX = 4;

export interface PacingLimits {
  readonly timeoutMs: number;
  /** Whether `timeoutMs` covers all the calls. Otherwise it is an idle timeout. */
  readonly isTotalTimeout: boolean;
  /** A fixed limit on the calls in flight, which then start one by one. */
  readonly callsMax?: number;
  /** Whether the calls are single ones. @default false */
  readonly isBurst?: boolean;
}

export interface PacerPorts {
  readonly driver: ClientDriver;
  /** Starts the calls now, or when their turn comes. */
  launch(calls: readonly OrderedCall[]): void;
  /** Fails a held call instead, if its time is over. Returns whether it did. */
  maybeExpire(call: OrderedCall, nowMs: number): boolean;
  /** Notes an answer to a call of a set. Other calls may wait for the rest. */
  progressed(call: OrderedCall, nowMs: number): void;
}

/** What the paced calls of one client share. Only {@link PacedCalls} changes the counts. */
export class Pacer {
  readonly ports: PacerPorts;
  /** The open sets, and the number of calls that they have held back. */
  readonly sets = new Set<PacedCalls>();
  keys = 0;
  /** The bursts among those sets, oldest first, and the calls that they hold back now. */
  readonly bursts = new Set<PacedCalls>();
  held = 0;
  #reviewedMs = 0;

  constructor(ports: PacerPorts) {
    this.ports = ports;
  }

  /**
   * How many calls each set may have in flight. It has at least one, whose timeout ends it. A burst slows
   * down while calls queue, because its callers may answer each result with several calls that cannot wait.
   */
  shareOf({ isBurst }: PacingLimits): number {
    const { core } = this.ports.driver;
    const window = Math.max(2 * GROUP_CALLS, WINDOWS_SHARE * core.windows) - (isBurst ? core.queued : 0);
    const sets = Math.max(1, this.sets.size);
    return Math.ceil(Math.max(window, Math.min(sets * GROUP_CALLS, CALLS_MAX)) / sets);
  }

  /** How long this process has been paused since the last review, which shows in the core's overdue timer. */
  pausedMs(nowMs: number): number {
    if (nowMs - this.#reviewedMs < BLOCKED_MS) return 0;
    const lateMs = nowMs - Math.max(this.#reviewedMs, this.ports.driver.core.deadline());
    return lateMs < BLOCKED_MS ? 0 : lateMs;
  }

  /** Brings the deadlines of the requests in flight up to date. Call it before one of them can time out. */
  review(): void {
    if (this.sets.size === 0) return;
    const nowMs = this.ports.driver.nowMs();
    if (nowMs < this.#reviewedMs + REVIEW_MS) return;
    const { core } = this.ports.driver;
    const pausedMs = this.pausedMs(nowMs);
    this.#reviewedMs = nowMs;
    for (const set of this.sets) set.review(nowMs, pausedMs);
    if (core.unavailable.size > 0) for (const burst of this.bursts) burst.passStalled(core.unavailable);
    const [oldest] = this.bursts;
    if (oldest !== undefined)
      core.noteBursts(this.bursts.size > CALM_BURSTS_MAX ? oldest.startMs : nowMs, this.held, nowMs);
  }
}

/** A set of calls that share a window and a deadline. */
export class PacedCalls implements CallSet {
  startMs: number;
  /** Whether calls have been added since the last {@link start}. The timeout does not run meanwhile. */
  isFilling = false;
  readonly #pacer: Pacer;
  readonly #limits: PacingLimits;
  /** The calls that were held back. Those before `#next` have been launched. */
  readonly #held: (OrderedCall | undefined)[] = [];
  #next = 0;
  /** The calls that may have a request. Those that have ended are removed in batches. */
  #launched: OrderedCall[] = [];
  #inFlight = 0;
  #stalled = 0;
  #unsettled = 0;
  /** The most calls in flight, as of the last group. */
  #window = 0;
  #isLaunching = false;
  /** Set until all calls have ended. `close` waits for that. */
  #release: (() => void) | undefined;
  #endMs = 0;
  /** When a call was last answered; initially, when the set started. */
  #progressMs = 0;
  /** The deadline that was last given to the requests in flight. */
  #announcedMs: number;

  /** @param sinceMs When the first call was made. */
  constructor(pacer: Pacer, limits: PacingLimits, sinceMs: number) {
    this.startMs = sinceMs;
    this.#announcedMs = sinceMs + limits.timeoutMs;
    this.#pacer = pacer;
    this.#limits = limits;
  }

  /** It allows for a pause that no review has seen yet: the garbage collector can cause one at any point. */
  get deadlineMs(): number {
    const nowMs = this.#pacer.ports.driver.nowMs();
    if (this.isFilling) return nowMs + this.#limits.timeoutMs;
    const progressMs = Math.min(nowMs, this.#progressMs + this.#pacer.pausedMs(nowMs));
    return Math.min(this.#endMs, progressMs + this.#limits.timeoutMs);
  }

  get isOpen(): boolean {
    return this.#unsettled > 0;
  }

  get isHolding(): boolean {
    return this.#next < this.#held.length;
  }

  /** Adds a call that has a place in the order. It starts after {@link start}, or for a later call. */
  hold(call: OrderedCall): void {
    this.#add(call);
    this.#pacer.keys++;
    this.#countHeld(1);
    call.limit ??= this;
    call.pacing = "held";
    this.#held.push(call);
  }

  /** Adds a call that its caller starts. It shares the deadline, and takes no room in the window. */
  include(call: OrderedCall): void {
    this.#add(call);
    this.#launched.push(call);
  }

  /** Adds a call that was made before any that this set holds, and has started. */
  adopt(call: OrderedCall): void {
    this.include(call);
    call.pacing = "launched";
    this.#inFlight++;
  }

  #add(call: OrderedCall): void {
    call.set = this;
    if (this.#unsettled++ > 0) return;
    this.#release = this.#pacer.ports.driver.hold();
    this.#pacer.sets.add(this);
    if (this.#limits.isBurst === true) this.#pacer.bursts.add(this);
  }

  /** Starts the timeout, and the first calls. Making a million calls can take longer than the timeout. */
  start(): void {
    const nowMs = this.#pacer.ports.driver.nowMs();
    this.isFilling = false;
    this.startMs = nowMs;
    this.#endMs = nowMs + this.#limits.timeoutMs;
    this.#allowFor(this.#unsettled);
    this.#progressMs = nowMs;
    this.review(nowMs, 0);
    this.#launch();
  }

  ended(call: OrderedCall, result: CallResult | undefined): void {
    const { ports } = this.#pacer;
    if (call.pacing === "held") this.#countHeld(-1);
    else if (call.pacing === "launched") this.#inFlight--;
    else if (call.pacing === "stalled") this.#stalled--;
    this.#unsettled--;
    if (result !== undefined && isProgress(call, result)) {
      this.#progressMs = ports.driver.nowMs();
      ports.progressed(call, this.#progressMs);
      this.review(this.#progressMs, 0);
    }
    if (this.#unsettled === 0) this.#close();
    else if (this.#hasRoom()) this.#launch();
  }

  /** The requests in flight get the new deadline only once half of their time is over. */
  review(nowMs: number, pausedMs: number): void {
    this.#progressMs = Math.min(nowMs, this.#progressMs + pausedMs);
    if (this.#announcedMs - nowMs > this.#limits.timeoutMs / 2) return;
    const { deadlineMs } = this;
    if (deadlineMs <= this.#announcedMs) return;
    this.#announcedMs = deadlineMs;
    this.#dropEnded();
    const callIds = this.#launched.flatMap((call) => (call.hasDefaultTimeout ? call.callId : []));
    if (callIds.length > 0) this.#pacer.ports.driver.extend(callIds, deadlineMs);
  }

  /** Calls on keys without a quorum give up their room, or they would fail the calls on all other keys. */
  passStalled(unavailable: ReadonlySet<number>): void {
    if (!this.isHolding || this.isFilling) return;
    for (const call of this.#launched) {
      if (call.pacing !== "launched" || call.isSettled || this.#stalled === STALLED_MAX) continue;
      if (!unavailable.has(call.callId) && call.ticket.before?.call.pacing !== "stalled") continue;
      call.pacing = "stalled";
      this.#stalled++;
      this.#inFlight--;
    }
    if (this.#hasRoom()) this.#launch();
  }

  /** With an idle timeout, allows the time for this many calls. */
  #allowFor(count: number): void {
    if (this.#limits.isTotalTimeout) return;
    const endMs = this.startMs + Math.min(TOTAL_MS_MAX, this.#limits.timeoutMs + count * KEY_MS);
    this.#endMs = Math.max(this.#endMs, endMs);
  }

  #launch(): void {
    // Prevent re-entry: a call that fails synchronously gets here again from within the loop below.
    if (this.#isLaunching || !this.isHolding) return;
    this.#isLaunching = true;
    this.#window = this.#limits.callsMax ?? this.#pacer.shareOf(this.#limits);
    this.#allowFor(this.#pacer.keys);
    while (this.isHolding && this.#hasRoom()) {
      if (this.#launched.length > 2 * (this.#window + this.#inFlight + this.#stalled)) this.#dropEnded();
      this.#pacer.ports.launch(this.#takeGroup());
    }
    this.#isLaunching = false;
  }

  #takeGroup(): readonly OrderedCall[] {
    const { ports } = this.#pacer;
    const nowMs = ports.driver.nowMs();
    const group: OrderedCall[] = [];
    while (this.isHolding && this.#inFlight < this.#window) {
      const call = this.#held[this.#next]!; // it has not been launched
      this.#held[this.#next++] = undefined;
      if (call.isSettled) continue;
      // A call that has started early, for a later call of its key, ends by itself.
      if (!call.ticket.isWanted && ports.maybeExpire(call, nowMs)) continue;
      call.pacing = "launched";
      call.caller.launched?.();
      this.#countHeld(-1);
      this.#inFlight++;
      this.#launched.push(call);
      group.push(call);
    }
    return group;
  }

  #hasRoom(): boolean {
    const group = this.#limits.callsMax === undefined ? Math.min(GROUP_CALLS, this.#window / 2) : 1;
    return this.#inFlight + group <= this.#window;
  }

  #countHeld(change: number): void {
    if (this.#limits.isBurst === true) this.#pacer.held += change;
  }

  #dropEnded(): void {
    this.#launched = this.#launched.filter(({ isSettled }) => !isSettled);
  }

  #close(): void {
    this.#pacer.sets.delete(this);
    this.#pacer.bursts.delete(this);
    this.#pacer.keys -= this.#held.length;
    this.#held.length = this.#launched.length = this.#next = 0;
    this.#release?.();
  }
}

function isProgress(call: OrderedCall, result: CallResult): boolean {
  return result instanceof Error ? !isTransient(result) : !isWait(call);
}

/** Whether the call is a long poll, which is answered whether or not anything moves. */
export function isWait({ step }: OrderedCall): boolean {
  return step.kind === "unordered" && isLongPoll(step.request);
}
