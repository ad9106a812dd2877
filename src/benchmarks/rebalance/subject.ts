// The system under test in the rebalance benchmark: a cluster whose nodes can be added and removed, and a
// client for it. Implemented for Ringhold and for Redis Cluster.

import type { LoadTarget } from "../traffic/load.ts";

/** How many keys of what size, on how many nodes. */
export interface SubjectOptions {
  readonly nodes: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** Copies of each key; Ringhold's `--replicas`, and masters' replicas plus one for Redis Cluster. */
  readonly copies: number;
  /** Milliseconds a call may take. */
  readonly callTimeoutMs: number;
}

/** The steps of a scenario. `kill` sends a node SIGKILL and waits until its data is re-replicated. */
export const STEPS = ["add", "remove", "kill"] as const;
export type Step = (typeof STEPS)[number];

/** What one step moved, and how long it took. */
export interface Moved {
  /** The node that was added or removed. */
  readonly node: string;
  /** Time before keys start to move: until a new process answers or a dead node's eviction begins; else 0. */
  readonly startMs: number;
  /** Time from then until every key is on all its new replicas. */
  readonly moveMs: number;
  /** Key copies that nodes received, including repeats, and the bytes of their keys and values. */
  readonly keysMoved: number;
  readonly bytesMoved: number;
  /** Key copies that must move according to the rings before and after, and the theoretical minimum. */
  readonly keysPlanned: number;
  readonly keysIdeal: number;
}

/** A cluster under test. */
export interface Subject {
  readonly name: string;
  /** Versions and relevant settings, for the report. */
  readonly description: string;
  /** Copies of each key. */
  readonly copies: number;
  readonly target: LoadTarget;
  /** Whether it can take the step at all. */
  can(step: Step): boolean;
  /** Takes the step and returns when it is over. */
  take(step: Step): Promise<Moved>;
  /** Waits until what a step leaves behind has been cleaned up, such as keys that moved away. Bounded. */
  untilTidy(): Promise<void>;
  /** Stops the client and all servers. Idempotent. */
  stop(): Promise<void>;
}
