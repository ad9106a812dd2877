// A burst is the calls with the default timeout that one turn of the event loop makes, if they are more than
// the windows hold, as in a script's `Promise.all`. It is paced like a bulk call (`paced-calls.ts`), with
// its idle timeout. The calls of a smaller turn keep their own deadlines, also beside a burst.
//
// A turn's first calls start at once. The next one begins the burst, which adopts them and holds the rest.
//
// A lasting overload is a burst in every turn. While load shedding lasts, no burst begins, so the calls of
// further turns are shed like any other. The bursts that have begun finish.

import { queueMicrotask, setImmediate } from "../../io/time/real-timers.ts";
import { requestBytes } from "../core/flow-control/link-load.ts";
import type { Waiter } from "../driver/waiters.ts";
import type { OrderedCall } from "./ordered-call.ts";
import { isWait, PacedCalls, type Pacer } from "./paced-calls.ts";

/** The most calls in a turn that is no burst, and their bytes. A busy web server's turns stay below both. */
const ORDINARY_CALLS_MAX = 256;
const ORDINARY_BYTES_MAX = 8 * 2 ** 20;
/** Beside this many bursts, none begins. That bounds a backlog which grows too slowly to be shed. */
const BURSTS_MAX = 256;

/** The requests that one call makes one after another. Once one is in a burst, the next follows it. */
export interface CallChain {
  last: OrderedCall | undefined;
}

export interface ChainedWaiter extends Waiter {
  readonly chain?: CallChain | undefined;
}

export class Bursts {
  readonly #pacer: Pacer;
  /** The calls of this turn, until they are too many. */
  readonly #first: OrderedCall[] = [];
  #bytes = 0;
  #isLarge = false;
  #sinceMs = 0;
  #burst: PacedCalls | undefined;
  /** For each channel, the burst that has held a message of it. Later messages must not overtake that. */
  readonly #holders = new Map<string, PacedCalls>();

  constructor(pacer: Pacer) {
    this.#pacer = pacer;
  }

  /** Records a new call that has its place in the order. Returns true if a burst will start it later. */
  maybeHold(call: OrderedCall): boolean {
    if (maybeFollow(call)) return false;
    const channel = channelOf(call);
    const before = channel === undefined ? undefined : this.#holders.get(channel);
    const burst = before?.isHolding ? before : call.hasDefaultTimeout ? this.#burstOf(call) : undefined;
    if (burst === undefined) return false;
    // A call on many keys must be wanted as soon as it has entered, and others wait for an urgent one.
    if (call.priority === "urgent" || call.step.kind === "invalidate" || "prefix" in call.step) {
      burst.include(call);
      return false;
    }
    burst.hold(call);
    if (channel !== undefined) this.#holders.set(channel, burst);
    return true;
  }

  #burstOf(call: OrderedCall): PacedCalls | undefined {
    if (!this.#isLarge) this.#count(call);
    if (this.#burst?.isFilling === false) {
      this.#burst.isFilling = true;
      queueMicrotask(this.#start);
    }
    return this.#burst;
  }

  #count(call: OrderedCall): void {
    if (this.#first.length === 0) {
      this.#sinceMs = this.#pacer.ports.driver.nowMs();
      setImmediate(this.#onTurnEnd);
    }
    this.#isLarge = this.#first.length === ORDINARY_CALLS_MAX || this.#bytes > ORDINARY_BYTES_MAX;
    if (this.#isLarge) this.#maybeBegin(call.timeoutMs);
    else this.#first.push(call);
    if (call.step.kind === "write") this.#bytes += requestBytes(call.step);
  }

  #maybeBegin(timeoutMs: number): void {
    const { ports, bursts } = this.#pacer;
    if (bursts.size >= BURSTS_MAX || ports.driver.core.isOverloaded(this.#sinceMs)) return;
    const limits = { timeoutMs, isTotalTimeout: false, isBurst: true };
    this.#burst = new PacedCalls(this.#pacer, limits, this.#sinceMs);
    const open = this.#first.filter(({ isSettled }) => !isSettled);
    for (const call of open) this.#burst.adopt(call);
    ports.driver.makeBulk(open.map(({ callId }) => callId));
  }

  /** Runs when the calling code returns or awaits, so that its time does not count. */
  readonly #start = (): void => this.#burst?.start();

  readonly #onTurnEnd = (): void => {
    this.#burst?.start();
    this.#burst = undefined;
    this.#isLarge = false;
    this.#first.length = this.#bytes = 0;
    if (this.#pacer.held === 0) this.#holders.clear();
  };
}

/** Adds a further request of a call to that call's burst. It does not wait behind the calls that are held. */
function maybeFollow(call: OrderedCall): boolean {
  const { chain }: ChainedWaiter = call.caller;
  if (chain === undefined) return false;
  const burst = chain.last?.set;
  chain.last = call;
  if (!(burst instanceof PacedCalls)) return false;
  // A wait for another client's load must not keep a burst open: bursts that pile up mean an overload.
  if (!(isWait(call) ? burst.isHolding : burst.isOpen)) return false;
  call.hasDefaultTimeout = true;
  burst.include(call);
  return true;
}

function channelOf({ step }: OrderedCall): string | undefined {
  return step.kind === "unordered" && step.request.kind === "post" ? step.request.key : undefined;
}
