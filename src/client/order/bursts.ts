// A burst is the calls with the default timeout that one turn of the event loop makes, if there are many, as
// in a script's `Promise.all`. It is paced like a bulk call (`paced-calls.ts`), and shares its idle timeout.
//
// Its calls start at once, like any other, until they fill its share of the windows, and the rest are held.
// While an earlier burst fills the windows, only its first few start at once.
//
// A lasting overload is a burst in every turn. So the held calls of all but the first few bursts are subject
// to load shedding, and no burst begins until the shedding has ended.

import { queueMicrotask, setImmediate } from "../../io/time/real-timers.ts";
import { costOf, requestBytes } from "../core/flow-control/link-load.ts";
import type { OrderedCall } from "./ordered-call.ts";
import { PacedCalls, type Pacer } from "./paced-calls.ts";

/** Up to this many calls in a turn are no burst. Each then keeps a deadline of its own. */
const ORDINARY_CALLS_MAX = 16;
/** A burst that begins beside this many that hold calls back may be shed. */
const UNSHED_BURSTS_MAX = 8;
/** Beside this many, it holds no call back. That bounds a backlog which grows too slowly to be shed. */
const BURSTS_MAX = 256;

export class Bursts {
  readonly #pacer: Pacer;
  /** The first calls of this turn. */
  readonly #first: OrderedCall[] = [];
  #sinceMs = 0;
  #count = 0;
  #burst: PacedCalls | undefined;
  /** The cost of the further calls that this turn's burst may start at once. */
  #room = 0;
  #isHolding = false;
  /** For each channel, the burst that has held a message of it. Later messages must not overtake that. */
  readonly #holders = new Map<string, PacedCalls>();

  constructor(pacer: Pacer) {
    this.#pacer = pacer;
  }

  /** Records a new call that has its place in the order. Returns true if a burst will start it later. */
  maybeHold(call: OrderedCall): boolean {
    call.isBesideBurst = call.hasDefaultTimeout && this.#pacer.bursts > 0;
    const channel = channelOf(call);
    const before = channel === undefined ? undefined : this.#holders.get(channel);
    const burst = call.hasDefaultTimeout ? this.#burstOf(call) : undefined;
    const holder = before?.isHolding
      ? before
      : burst !== undefined && this.#mustWait(call)
        ? burst
        : undefined;
    if (holder === undefined) burst?.include(call);
    else holder.hold(call);
    if (channel !== undefined && holder !== undefined) this.#holders.set(channel, holder);
    return holder !== undefined;
  }

  #burstOf(call: OrderedCall): PacedCalls | undefined {
    if (++this.#count === 1) {
      this.#sinceMs = this.#pacer.ports.driver.nowMs();
      setImmediate(this.#onTurnEnd);
    }
    if (this.#count <= ORDINARY_CALLS_MAX) this.#first.push(call);
    else if (this.#count === ORDINARY_CALLS_MAX + 1) this.#maybeBegin(call.timeoutMs);
    if (this.#burst?.isFilling === false) {
      this.#burst.isFilling = true;
      queueMicrotask(this.#start);
    }
    return this.#burst;
  }

  #maybeBegin(timeoutMs: number): void {
    const { ports, bursts, share } = this.#pacer;
    if (ports.driver.core.isOverloaded(this.#sinceMs)) return;
    const limits = {
      timeoutMs,
      isTotalTimeout: false,
      isBurst: true,
      isSheddable: bursts >= UNSHED_BURSTS_MAX,
    };
    this.#burst = new PacedCalls(this.#pacer, limits, this.#sinceMs);
    this.#room = bursts === 0 ? share : 0;
    for (const call of this.#first) if (!call.isSettled && call.set === undefined) this.#burst.include(call);
  }

  /** A call on many keys must be wanted as soon as it has entered, and others wait for an urgent one. */
  #mustWait({ step, priority }: OrderedCall): boolean {
    if (priority === "urgent" || step.kind === "invalidate" || "prefix" in step) return false;
    if (this.#isHolding) return true;
    this.#room -= costOf(step.kind === "write" ? requestBytes(step) : 0, step.kind !== "get");
    if (this.#room >= 0) return false;
    this.#isHolding = this.#pacer.bursts < BURSTS_MAX;
    // The turn may last for seconds. By then, nodes could no longer tell a retry from a new write.
    if (this.#isHolding) this.#pacer.ports.driver.flush();
    return this.#isHolding;
  }

  /** Runs when the calling code returns or awaits, so that its time does not count. */
  readonly #start = (): void => this.#burst?.start();

  readonly #onTurnEnd = (): void => {
    this.#burst?.start();
    this.#burst = undefined;
    this.#isHolding = false;
    this.#first.length = this.#count = 0;
    if (this.#pacer.held === 0) this.#holders.clear();
  };
}

function channelOf({ step }: OrderedCall): string | undefined {
  return step.kind === "unordered" && step.request.kind === "post" ? step.request.key : undefined;
}
