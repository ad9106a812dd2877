// Single-flight: one fetch of a value, shared by all callers in this process that want it.

import { shareSignal } from "../../io/shared-signal.ts";
import type { Copy, LoadPlan } from "./ports.ts";

interface Caller {
  readonly plan: LoadPlan;
  resolve(copy: Copy | undefined): void;
  reject(error: unknown): void;
}

export class Flight {
  /** Of the caller that began it, whose function is run. */
  readonly plan: LoadPlan;
  /** Aborts when the last caller has left. */
  readonly abort = new AbortController();
  /** When the cache, or the source, was last asked for the value. */
  askedMs = 0;
  /** Whether the value was in the cache, and fresh. */
  isHit = false;
  /** Whether the value was still current when it arrived. */
  isCurrent: Promise<boolean> | boolean = false;
  /** What the flight waits for. A load is `claimed` when this client holds the load lease. */
  phase: "cache" | "claimed load" | "lone load" = "cache";
  /** From then on the other callers stop waiting for the load; `undefined` while there are none. */
  sharedUntilMs: number | undefined;
  readonly #callers = new Set<Caller>();
  #onDetached: (() => void) | undefined;

  /** @param onDetached Called once, when no further caller may join. */
  constructor(plan: LoadPlan, onDetached: () => void) {
    this.plan = plan;
    this.#onDetached = onDetached;
  }

  get isDetached(): boolean {
    return this.#onDetached === undefined;
  }

  /** Resolves to the value, or to `undefined` when the caller is to begin again. */
  join(plan: LoadPlan, signal: AbortSignal | undefined): Promise<Copy | undefined> {
    let onAbort = (): void => {};
    const joined = new Promise<Copy | undefined>((resolve, reject) => {
      const caller = { plan, resolve, reject };
      this.#callers.add(caller);
      onAbort = () => {
        reject(signal?.reason);
        if (this.#callers.delete(caller)) this.#maybeAbort(signal?.reason);
      };
    });
    if (signal === undefined) return joined;
    shareSignal(signal).addEventListener("abort", onAbort, { once: true });
    return joined.finally(() => signal.removeEventListener("abort", onAbort));
  }

  resolve(copy: Copy): void {
    for (const caller of this.#end()) caller.resolve(copy);
  }

  reject(error: unknown): void {
    for (const caller of this.#end()) caller.reject(error);
  }

  /** The load is outdated or overdue: every caller except the one that started it retries. */
  dismissOthers(): void {
    this.#detach();
    for (const caller of this.#callers) {
      if (caller.plan === this.plan) continue;
      this.#callers.delete(caller);
      caller.resolve(undefined);
    }
    this.#maybeAbort(undefined);
  }

  #maybeAbort(reason: unknown): void {
    if (this.#callers.size > 0) return;
    this.#detach();
    this.abort.abort(reason);
  }

  #end(): readonly Caller[] {
    this.#detach();
    const callers = [...this.#callers];
    this.#callers.clear();
    return callers;
  }

  #detach(): void {
    this.#onDetached?.();
    this.#onDetached = undefined;
  }
}
