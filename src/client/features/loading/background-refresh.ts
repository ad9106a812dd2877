// Stale-while-revalidate: loads that replace a value in the background, while callers are served the old one.

import { CacheError } from "../../../base/errors.ts";
import type { Claimed } from "../../core/contract/state-machine-types.ts";
import { claimOnce, waitLimitOf } from "./load-lease.ts";
import { type LoadRunner, REST_MS } from "./load-runner.ts";
import type { Grace, LoaderPorts, LoadPlan } from "./loader-types.ts";

/** The delay between serving a stale value and checking whether the value has been refreshed. */
const RECHECK_MS = 600;

export class BackgroundRefresh {
  readonly #ports: LoaderPorts;
  readonly #runner: LoadRunner;
  /** The keys for which `#claimAndRenew` or `#renewAlone` is running. */
  readonly #started = new Set<string>();
  readonly #rechecked = new Set<string>();
  readonly #running = new Set<AbortController>();

  constructor(ports: LoaderPorts, runner: LoadRunner) {
    this.#ports = ports;
    this.#runner = runner;
  }

  /**
   * Refreshes a still fresh value early, or one that the near cache serves in an outage. Does nothing if a
   * refresh of the key is in progress.
   */
  start(plan: LoadPlan): void {
    if (plan.grace === undefined) this.#claimAndRenew(plan, { isEarly: true });
    else this.#renewAlone(plan, plan.grace);
  }

  /** Call after serving a stale value. Reloads it if the node granted the load lease, else retries later. */
  served(plan: LoadPlan, claimed: Claimed): void {
    if (claimed.status !== "yours") this.#recheck(plan);
    else
      this.#inBackground(plan, async () => {
        if (!(await this.#renew(plan, claimed))) this.#recheck(plan);
      });
  }

  /** Aborts the signals of the background refreshes that are still running. */
  abort(reason: unknown): void {
    for (const abort of this.#running) abort.abort(reason);
  }

  #recheck(plan: LoadPlan): void {
    const { key } = plan;
    // A process that is frozen after its calls could take the load lease without anything waiting for it.
    if (this.#rechecked.has(key) || plan.waitUntil !== undefined) return;
    this.#rechecked.add(key);
    this.#ports.later(RECHECK_MS, () => {
      this.#rechecked.delete(key);
      this.#claimAndRenew(plan, { isEarly: false });
    });
  }

  #claimAndRenew(plan: LoadPlan, { isEarly }: { readonly isEarly: boolean }): void {
    const { key } = plan;
    if (this.#started.has(key)) return;
    this.#started.add(key);
    this.#inBackground(plan, async () => {
      try {
        const claimed = await claimOnce(this.#ports, plan, { isEarly, waitMs: 0 });
        if (claimed instanceof CacheError || claimed.status !== "yours") return;
        // Refresh only a value that still exists. If it has disappeared, the next `getOrSet` will load it.
        if (claimed.found) await this.#renew(plan, claimed);
        else await this.#runner.release(claimed, 0);
      } finally {
        this.#started.delete(key);
      }
    });
  }

  #renewAlone(plan: LoadPlan, grace: Grace): void {
    const { key } = plan;
    const held = this.#started.has(key) ? undefined : grace.find(key);
    if (held === undefined) return;
    this.#started.add(key);
    const abort = new AbortController();
    this.#running.add(abort);
    this.#inBackground(plan, () =>
      new Promise<void>((resolve, reject) => {
        const cancel = this.#ports.later(waitLimitOf(plan), resolve);
        const load = this.#runner.alone(plan, abort, this.#ports.copyOf(held));
        void load.then(() => resolve(), reject).finally(cancel);
      }).finally(() => {
        this.#running.delete(abort);
        this.#ports.later(REST_MS, () => this.#started.delete(key));
      }),
    );
  }

  #inBackground(plan: LoadPlan, work: () => Promise<void>): void {
    const done = this.#ports.inFlight.track(work()).catch((error: unknown) => plan.onError(error, plan.key));
    plan.waitUntil?.(done, plan.key);
  }

  /** Reloads and stores the value; resolves to whether it was loaded. Gives up after `waitLimitOf(plan)`. */
  #renew(plan: LoadPlan, claimed: Claimed): Promise<boolean> {
    const abort = new AbortController();
    this.#running.add(abort);
    const renewal = new Promise<boolean>((resolve) => {
      const load = this.#runner.claimed(plan, abort, claimed);
      const cancel = this.#ports.later(waitLimitOf(plan), () => {
        load.abandon();
        resolve(false);
      });
      const failed = (error: unknown): boolean => {
        plan.onError(error, plan.key);
        return false;
      };
      const isLoaded = load.result.then(() => true, failed).finally(cancel);
      void load.finished().then(() => resolve(isLoaded));
    });
    return renewal.finally(() => this.#running.delete(abort));
  }
}
