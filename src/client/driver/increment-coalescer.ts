// Write coalescing for counters: when synchronous code increments one key several times, the client sends one
// write with the sum. Each caller still gets the result that it would get if the increments ran one by one. A
// thousand increments of one counter cost the cluster little more than one. A counter that holds a fraction
// is rounded once instead of at each step, and the last caller gets exactly the stored value.

import type { CacheError } from "../../base/errors.ts";
import { queueMicrotask } from "../../io/time/real-timers.ts";
import type { CallRequest } from "../core/contract/state-machine-types.ts";
import type { CallResult, Waiter } from "./waiters.ts";

type WriteRequest = Extract<CallRequest, { kind: "write" }>;

export interface IncrementRequest extends WriteRequest {
  readonly change: Extract<WriteRequest["change"], { type: "increment" }>;
}

export type StartCall = (request: WriteRequest, timeoutMs: number, waiter: Waiter) => void;

export class IncrementCoalescer {
  readonly #start: StartCall;
  /** The increments since the last {@link flush}, by key. */
  #groups = new Map<string, Group>();

  constructor(start: StartCall) {
    this.#start = start;
  }

  /** Queues an increment until the next microtask. `waiter` gets the result as if it was sent alone. */
  add(request: IncrementRequest, timeoutMs: number, waiter: Waiter): void {
    if (this.#groups.size === 0) queueMicrotask(() => this.flush());
    const group = this.#groups.get(request.key);
    if (group?.takes(request, timeoutMs) === true) {
      group.add(request.change.by, waiter);
      return;
    }
    if (group !== undefined) this.flush();
    const next = new Group(this.#start, request, timeoutMs);
    next.add(request.change.by, waiter);
    this.#groups.set(request.key, next);
  }

  /** Sends the queued increments. Must be called before any other call starts, to preserve call order. */
  flush(): void {
    if (this.#groups.size === 0) return;
    const groups = this.#groups;
    this.#groups = new Map();
    for (const group of groups.values()) group.start();
  }
}

class Group implements Waiter {
  readonly #start: StartCall;
  readonly #request: IncrementRequest;
  readonly #timeoutMs: number;
  readonly #parts: { readonly by: number; readonly waiter: Waiter }[] = [];
  #sum = 0;

  constructor(start: StartCall, request: IncrementRequest, timeoutMs: number) {
    this.#start = start;
    this.#request = request;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns whether the given increment can be merged into this group's single write. */
  takes({ change, write }: IncrementRequest, timeoutMs: number): boolean {
    const { change: own, write: ownWrite } = this.#request;
    const isAlike =
      change.ttlMs === own.ttlMs &&
      change.isPinned === own.isPinned &&
      change.wantsExpiry === own.wantsExpiry &&
      change.metadata === own.metadata &&
      write === ownWrite &&
      timeoutMs === this.#timeoutMs;
    // Merge increments only if they are integers with the same sign. A sum of fractions would round
    // differently, and a sum of mixed signs could hide an overflow.
    const isExact = Number.isSafeInteger(this.#sum) && Number.isSafeInteger(this.#sum + change.by);
    return isAlike && isExact && this.#sum * change.by >= 0;
  }

  add(by: number, waiter: Waiter): void {
    this.#parts.push({ by, waiter });
    this.#sum += by;
  }

  start(): void {
    const [first] = this.#parts;
    if (this.#parts.length === 1) this.#startOne(first!.by, first!.waiter);
    else this.#startOne(this.#sum, this);
  }

  #startOne(by: number, waiter: Waiter): void {
    const { change } = this.#request;
    const request = by === change.by ? this.#request : { ...this.#request, change: { ...change, by } };
    this.#start(request, this.#timeoutMs, waiter);
  }

  settle(result: CallResult): void {
    if (result instanceof Error) {
      this.#fail(result);
      return;
    }
    const total = result.kind === "written" ? Number(result.outcome) : Number.NaN;
    let later = this.#sum;
    for (const { by, waiter } of this.#parts) {
      later -= by;
      waiter.settle({ ...result, kind: "written", id: 0, outcome: total - later });
    }
  }

  /**
   * Passes the merged write's error to each caller. ERR_NOT_A_NUMBER may mean that the sum overflowed the
   * counter. Some increments might still fit, so in that case each one is resent by itself.
   */
  #fail(error: CacheError): void {
    for (const { by, waiter } of this.#parts) {
      if (error.code === "ERR_NOT_A_NUMBER") this.#startOne(by, waiter);
      else waiter.settle(error);
    }
  }
}
