// What the program around a node can set beyond the node's options, and what a stopped node leaves to it.

import type { NodeCore } from "../core/node-core.ts";
import type { StopKind } from "../core/shared/warm-start.ts";
import type { Store } from "../core/store/store.ts";
import type { SnapshotHead } from "../disk/snapshot-metadata.ts";
import type { NodeLogger } from "./observability/logger.ts";
import type { Inherited, RestoredStore } from "./restored-store.ts";

export interface NodeHosting {
  /** The port of a relay before the Redis port, which a test cluster puts in the slot map. */
  readonly advertisedRedisPort?: number | undefined;
  /** Returns the logger for a node of this name, in place of the options' one. */
  readonly loggerOf?: ((name: string) => NodeLogger) | undefined;
  /** Resolves the names of seeds. @default the system's resolver */
  readonly lookUp?: ((host: string) => Promise<readonly string[]>) | undefined;
  /** The store to run on, which outlives the node. It is emptied first, unless `inherited` is set. */
  readonly store?: RestoredStore | undefined;
  /** What `store` holds: the final state of an earlier node, which is newer than any in the data folder. */
  readonly inherited?: Inherited | undefined;
  /** Whether the process may exit while the node runs. Only for a node without peers. */
  readonly isUnref?: boolean | undefined;
  /** Set if the node shares an application's event loop. Called once if that loop delays replication. */
  readonly onBusyLoop?: ((message: string) => void) | undefined;
  /** Builds the node's state machine. Tests replace it. */
  readonly createCore?: (...parts: ConstructorParameters<typeof NodeCore>) => NodeCore;
}

/** What a stopped node would write to its final snapshot. */
export interface FinalState {
  readonly store: Store;
  readonly head: SnapshotHead;
  readonly stop: StopKind | undefined;
}
