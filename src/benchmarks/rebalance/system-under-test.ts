// The system under test in the rebalance benchmark: a cluster whose nodes can be added and removed, and a
// client for it. Implemented for Ringhold and for Redis Cluster.

import type { LoadTarget } from "../load/client-interface.ts";

export interface SubjectOptions {
  readonly nodes: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** Replication factor: `--replicas` for Ringhold; for Redis Cluster, the replicas per master plus one. */
  readonly copies: number;
  /** The number of zones, to which the nodes are dealt in turn. Ringhold only. @default none */
  readonly zones?: number | undefined;
  readonly callTimeoutMs: number;
  /** If set, each node has this much memory and snapshots, and the cache is kept full. Ringhold only. */
  readonly fullBytes?: number | undefined;
}

/**
 * `replace` adds as many nodes as there are, and then removes all old ones. `kill` sends a node SIGKILL and
 * waits until its data is re-replicated. `restart` stops a node gracefully and starts it again.
 */
export type Step = `${"add" | "remove"}${"" | `:${number}`}` | "replace" | "kill" | "restart";

/** The data moved by one step (such as adding nodes), and how long the move took. */
export interface Moved {
  /** Time from the step's start until keys begin to move: a new node's start-up, or a dead node's timeout. */
  readonly startMs: number;
  /** Time from the start of the move until every key is on all its new replicas. */
  readonly moveMs: number;
  /** `keysMoved` counts the entries that nodes received, including resends. `bytesMoved` is their size. */
  readonly keysMoved: number;
  readonly bytesMoved: number;
  /** Key replicas to move: `keysPlanned` under the new slot assignment, `keysIdeal` at the minimum. */
  readonly keysPlanned: number;
  readonly keysIdeal: number;
}

/** A cluster under test. */
export interface Subject {
  readonly name: string;
  /** Versions and relevant settings, for the report. */
  readonly description: string;
  /** The replication factor. */
  readonly copies: number;
  readonly target: LoadTarget;
  /** Takes the step, and resolves when rebalancing has finished. */
  take(step: Step): Promise<Moved>;
  /** Says how far the current step is, such as `40 % copied`. */
  progress(): Promise<string>;
  /** Waits, with a time limit, until nodes have dropped the keys that the last step moved away. */
  untilMovedKeysDropped?(): Promise<void>;
  /** Stops the client and all servers. Idempotent. */
  stop(): Promise<void>;
}
