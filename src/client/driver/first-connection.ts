// A client's first connection to the cluster: waits until the client is ready or, with the option `lazy`,
// connects in the background. Also reports credentials that the nodes have refused from the start.

import { adviceForProgram, START_ADVICE } from "../../base/connection/connection-error-advice.ts";
import { CacheError } from "../../base/errors.ts";
import { readNow } from "../../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import type { ClientCore } from "../core/client-core.ts";
import { NO_ANSWER_YET } from "../core/links/connection-pool.ts";
import { describeFailures } from "../core/requests/call.ts";
import { amended } from "./call-errors.ts";
import type { ResolvedClientOptions } from "./client-settings.ts";

export interface FirstConnectionPorts {
  /** Runs the timers of the client's state machine, which makes it start connecting. */
  tick(): void;
  /** Whether the client has closed. */
  isOver(): boolean;
}

export class FirstConnection {
  readonly #core: ClientCore;
  readonly #options: ResolvedClientOptions;
  readonly #ports: FirstConnectionPorts;
  #hasWarned = false;
  #firstRingMs = Number.NEGATIVE_INFINITY;
  #onChange: (() => void) | undefined;

  constructor(core: ClientCore, options: ResolvedClientOptions, ports: FirstConnectionPorts) {
    this.#core = core;
    this.#options = options;
    this.#ports = ports;
  }

  /**
   * Starts connecting. Resolves to `true` once the ring is known and a node accepts calls; to `false` as soon
   * as every seed has refused permanently, or after `timeoutMs`. The driver keeps trying either way.
   */
  async ready(timeoutMs: number): Promise<boolean> {
    let timer: NodeJS.Timeout | undefined;
    const isReady = await new Promise<boolean>((resolve) => {
      timer = setTimeout(() => resolve(false), timeoutMs);
      this.#onChange = () => {
        if (this.#core.view.ring !== undefined && this.#core.connected.length > 0) resolve(true);
        else if (this.#ports.isOver() || this.#hasFailed()) resolve(false);
      };
      this.#ports.tick();
    });
    clearTimeout(timer);
    this.#onChange = undefined;
    return isReady;
  }

  /** Waits for a further `connectTimeout` if a node answers without a ring, because it is starting. */
  async awaitStart(): Promise<boolean> {
    return this.#core.connected.length > 0 && this.ready(this.#options.connectTimeoutMs);
  }

  /** Whether all seeds refused this client. With the option `lazy`, any failure of a seed counts. */
  #hasFailed(): boolean {
    const { connected, failures } = this.#core;
    if (connected.length > 0 || failures.length === 0) return false;
    if (failures.every(({ code }) => code === "ERR_UNAUTHORIZED" || code === "ERR_PROTOCOL")) return true;
    return this.#options.isLazy && failures.every(({ reason }) => reason !== NO_ANSWER_YET);
  }

  connectInBackground(): void {
    void this.ready(this.#options.connectTimeoutMs).then(() => this.refusal());
  }

  /**
   * Returns ERR_UNAUTHORIZED if the nodes have refused this client from the start. The first time it also
   * emits a process warning, because `getOrSet` falls back to loading and would hide the error.
   */
  refusal(): CacheError | undefined {
    if (this.#firstRingMs >= 0 || !this.#core.failures.some(({ code }) => code === "ERR_UNAUTHORIZED"))
      return undefined;
    const error = connectError(this.#core);
    if (!this.#hasWarned) process.emitWarning(error.message, { type: "RingholdWarning", code: error.code });
    this.#hasWarned = true;
    return error;
  }

  /** When the client first learned the cluster's topology, on the monotonic clock; `-Infinity` until then. */
  get firstRingMs(): number {
    return this.#firstRingMs;
  }

  /** Records when the client first learned the cluster's topology. Called on every topology change. */
  noteRing(): void {
    if (this.#firstRingMs < 0) this.#firstRingMs = readNow().monoMs;
  }

  /** Resolves a pending {@link FirstConnection.ready} if connecting has now succeeded or failed. */
  check(): void {
    this.#onChange?.();
  }
}

/** Builds the error of a failed `connect`, which names each seed and why it could not be used. */
export function connectError({ connected, failures: unreachable }: ClientCore): CacheError {
  const reason = "connected, but it is not part of a ring yet";
  const waiting = connected.map((address) => ({ address, code: "ERR_UNREACHABLE", reason }));
  const refusals = unreachable.map((failure) => ({ ...failure, reason: adviceForProgram(failure.reason) }));
  const failures = [...waiting, ...refusals];
  const codes = failures.map(({ code }) => code);
  const isRefused = codes.includes("ERR_UNAUTHORIZED");
  const isForeign = codes.length > 0 && codes.every((code) => code === "ERR_PROTOCOL");
  return new CacheError(
    isRefused ? "ERR_UNAUTHORIZED" : isForeign ? "ERR_PROTOCOL" : "ERR_UNREACHABLE",
    `Cannot connect to the cluster (${describeFailures(failures)})`,
    { details: { seeds: failures } },
  );
}

/** If every seed's port is closed, adds advice on starting a cluster to the connection error. */
export function withStartAdvice(error: CacheError, { connected, failures }: ClientCore): CacheError {
  const areAllClosed = failures.length > 0 && failures.every(({ reason }) => reason.includes("ECONNREFUSED"));
  return areAllClosed && connected.length === 0
    ? amended(error, { message: error.message + START_ADVICE })
    : error;
}
