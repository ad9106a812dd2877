// Single-flight: one fetch of a value, shared by all callers in this process that want it.

import { listenForAbort } from "../../../io/time/abort-signals.ts";
import type { Copy, LoadPlan } from "./loader-types.ts";

interface Caller {
  readonly plan: LoadPlan;
  resolve(copy: Copy | undefined): void;
  reject(error: unknown): void;
}

export class SingleFlight {
  /** The request of the caller that started the fetch. Only this caller's `load` function runs. */
  readonly plan: LoadPlan;
  /** Aborts when all callers have stopped waiting. */
  readonly abort = new AbortController();
  /** When this flight last sent a request to the cache or started the `load` function. */
  askedMs = 0;
  /** Whether the cache had a fresh value, so that no load was needed. */
  isHit = false;
  /** Whether the key was unchanged during the load. If not, callers that arrived after `askedMs` retry. */
  isCurrent: Promise<boolean> | boolean = false;
  /** Whether this client began to invalidate or clear the key, which may end after the value is stored. */
  isInvalidated = false;
  /** `cache`: asking the cache. `claimed load`: loading with stampede protection. `lone load`: without. */
  phase: "cache" | "claimed load" | "lone load" = "cache";
  /** When all callers but the first stop waiting for the load; `undefined` until a second caller joins. */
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

  /** Adds a caller. Resolves to the value, or to `undefined` when the caller must retry. */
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
    return signal === undefined ? joined : joined.finally(listenForAbort(signal, onAbort));
  }

  resolve(copy: Copy): void {
    for (const caller of this.#end()) caller.resolve(copy);
  }

  reject(error: unknown): void {
    for (const caller of this.#end()) caller.reject(error);
  }

  /** Makes all callers but the first retry on their own. Used when the load is outdated or too slow. */
  dismissOthers(): void {
    this.detach();
    for (const caller of this.#callers) {
      if (caller.plan === this.plan) continue;
      this.#callers.delete(caller);
      caller.resolve(undefined);
    }
    this.#maybeAbort(undefined);
  }

  #maybeAbort(reason: unknown): void {
    if (this.#callers.size > 0) return;
    this.detach();
    this.abort.abort(reason);
  }

  #end(): readonly Caller[] {
    this.detach();
    const callers = [...this.#callers];
    this.#callers.clear();
    return callers;
  }

  /** Lets no further caller join. */
  detach(): void {
    this.#onDetached?.();
    this.#onDetached = undefined;
  }
}
