// A circuit breaker for `getOrSet`. When a request has waited in vain for a key's replicas, one background
// read at a time probes them. While they are down, calls for keys with the same replicas run their loader at
// once. The table has at most one entry for each preference list.
//
// Slow is not dead: one timeout proves nothing, unless the cluster reports the replicas missing. Otherwise
// they are down only if the probe times out too, and they have answered no other read meanwhile.

/** Probing ends when no call has asked for this long. The next call then waits for the cache again. */
const IDLE_MS = 10_000;

export interface ReplicaOutagesPorts {
  nowMs(): number;
  /** A name that keys share if they have the same replicas. */
  replicasOf(key: string): string;
  /** Whether the cluster reports too few of the key's replicas alive for a read. */
  areReplicasMissing(key: string): boolean;
  /** Reads the key, and resolves to whether the read has waited in vain. Never rejects. */
  probe(key: string): Promise<boolean>;
}

interface Outage {
  state: "suspected" | "down" | "refuted";
  /** The latest call. Its key is probed next, because only the first key may be stuck. */
  asked: { readonly key: string; readonly atMs: number };
}

export class ReplicaOutages {
  readonly #ports: ReplicaOutagesPorts;
  readonly #outages = new Map<string, Outage>();

  constructor(ports: ReplicaOutagesPorts) {
    this.#ports = ports;
  }

  /** Whether a call for this key should not wait for the cache. */
  isDown(key: string): boolean {
    const outage = this.#outageOf(key);
    if (outage !== undefined) outage.asked = { key, atMs: this.#ports.nowMs() };
    return outage?.state === "down";
  }

  /** Records that the key's replicas have answered a read. */
  answered(key: string): void {
    const outage = this.#outageOf(key);
    if (outage !== undefined) outage.state = "refuted";
  }

  /** Probes the key's replicas until they answer, unless that is in progress. */
  async suspect(key: string): Promise<void> {
    const { replicasOf, areReplicasMissing, probe, nowMs } = this.#ports;
    const name = replicasOf(key);
    if (this.#outages.has(name)) return;
    const state = areReplicasMissing(key) ? "down" : "suspected";
    const outage: Outage = { state, asked: { key, atMs: nowMs() } };
    this.#outages.set(name, outage);
    while (await probe(outage.asked.key)) {
      if (outage.state === "refuted" || nowMs() - outage.asked.atMs >= IDLE_MS) break;
      outage.state = "down";
    }
    this.#outages.delete(name);
  }

  #outageOf(key: string): Outage | undefined {
    return this.#outages.size === 0 ? undefined : this.#outages.get(this.#ports.replicasOf(key));
  }
}
