// Decides whether a node is idle, so that its periodic work can run less often. Most of the CPU time of an
// idle node goes into waking up, not into the work itself.
//
// A node is idle after a long time in which it received only heartbeats and gossip, no member record changed,
// and all members were healthy. Anything else ends the idle state in the same step, and the periodic work is
// then due at its usual interval. Heartbeats keep their interval, and while they all arrive, an idle node
// skips its failure detector's probes.

import type { Input, Now } from "../state-machine.ts";
import type { LiveClusterView } from "./live-cluster-view.ts";

/** A node is idle after this long without work. Longer than any long poll for a lock or load lease. */
export const IDLE_AFTER_MS = 15_000;

export interface IdleDetectorParts {
  readonly cluster: LiveClusterView;
  /** Whether all replicas on this node are in sync and no hints await handoff. */
  isInSync(): boolean;
}

/** Tracks when this node last had work other than heartbeats and gossip. */
export class IdleDetector {
  readonly #parts: IdleDetectorParts;
  #activeMs: number;
  #viewVersion = -1;
  #isIdle = false;

  constructor(parts: IdleDetectorParts, now: Now) {
    this.#parts = parts;
    this.#activeMs = now.monoMs;
  }

  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** Updates the idle state. Call it after the node has handled each input. */
  stepped(input: Input, now: Now): void {
    const isQuiet = input.kind === "tick" || input.kind === "gossip" ? this.#isStable() : isHeartbeat(input);
    if (isQuiet) this.#isIdle = now.monoMs - this.#activeMs >= IDLE_AFTER_MS;
    else this.noteWork(now);
  }

  /** Records that the node has work to do, which ends the idle state. */
  noteWork(now: Now): void {
    this.#activeMs = now.monoMs;
    this.#isIdle = false;
  }

  /** Whether all members are healthy, and their records have not changed since the last call. */
  #isStable(): boolean {
    const { cluster, isInSync } = this.#parts;
    const hasChanged = cluster.viewVersion !== this.#viewVersion;
    this.#viewVersion = cluster.viewVersion;
    if (hasChanged || cluster.own.ringState !== "active" || !isInSync()) return false;
    return cluster.ringMemberIds().every((member) => cluster.isHealthy(member));
  }
}

function isHeartbeat(input: Input): boolean {
  if (input.kind === "peerBatch") return input.messages.every(isPingOrPong);
  if (input.kind === "clientBatch") return input.requests.every(isPingOrPong);
  if (input.kind === "peer") return isPingOrPong(input.message);
  return input.kind === "client" && isPingOrPong(input.request);
}

function isPingOrPong({ kind }: { readonly kind: string }): boolean {
  return kind === "ping" || kind === "pong" || kind === "leasePing" || kind === "leasePong";
}
