// A circuit breaker for `getOrSet`. When a request has waited in vain for a key's replicas, one background
// read at a time probes them. Meanwhile calls for keys with the same replicas run their loader at once.
// The table has at most one entry for each preference list.

import type { LoaderPorts } from "./loader-types.ts";

/** Calls wait this long for the first probe, so that one lost request sends no hits to the data source. */
const CONFIRM_MS = 100;
/** Probing ends when no call has asked for this long. The next call then waits for the cache again. */
const IDLE_MS = 10_000;

export interface ReplicaOutagesPorts extends Pick<LoaderPorts, "nowMs" | "after"> {
  /** A name that keys share if they have the same replicas. */
  replicasOf(key: string): string;
  /** Reads the key, and resolves to whether the read has waited in vain. Never rejects. */
  probe(key: string): Promise<boolean>;
}

interface Outage {
  readonly isConfirmed: Promise<boolean>;
  askedMs: number;
}

export class ReplicaOutages {
  readonly #ports: ReplicaOutagesPorts;
  readonly #outages = new Map<string, Outage>();

  constructor(ports: ReplicaOutagesPorts) {
    this.#ports = ports;
  }

  /** Resolves to whether the key's replicas are unavailable. `undefined` if they are not suspected. */
  check(key: string): Promise<boolean> | undefined {
    const outage = this.#outages.size === 0 ? undefined : this.#outages.get(this.#ports.replicasOf(key));
    if (outage !== undefined) outage.askedMs = this.#ports.nowMs();
    return outage?.isConfirmed;
  }

  /** Probes the key's replicas until they answer, unless that is in progress. */
  async suspect(key: string): Promise<void> {
    const { replicasOf, probe, nowMs, after } = this.#ports;
    const name = replicasOf(key);
    if (this.#outages.has(name)) return;
    let probing = probe(key);
    const confirmed = new Promise<boolean>((resolve) => after(CONFIRM_MS, () => resolve(true)));
    const outage: Outage = { isConfirmed: Promise.race([probing, confirmed]), askedMs: nowMs() };
    this.#outages.set(name, outage);
    while ((await probing) && nowMs() - outage.askedMs < IDLE_MS) probing = probe(key);
    this.#outages.delete(name);
  }
}
