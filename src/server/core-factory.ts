// Builds a node's core (its I/O-free state machine) and its store from the node's options.

import { randomBytes } from "node:crypto";
import type { Hashes } from "../base/hashing/hash.ts";
import { Prng } from "../base/hashing/prng.ts";
import type { ClusterView } from "../core/cluster/cluster-view.ts";
import type { BoundedTable } from "../core/events.ts";
import { NodeCore } from "../core/node-core.ts";
import { type NodeCoreOptions, resolveNodeCoreOptions } from "../core/options.ts";
import { machineZoneOf } from "../core/ring/fault-domains.ts";
import type { Effect, Input, Machine, Now } from "../core/state-machine.ts";
import type { NodeStatus } from "../core/status.ts";
import { ChangeLog } from "../core/store/change-log.ts";
import { SegmentStore } from "../core/store/segment-store.ts";
import { type Store, type StoreWatch, watchBoth } from "../core/store/store.ts";
import { readNow } from "../io/time/clock.ts";
import type { NodeLogger } from "./observability/logger.ts";
import { collectionBytesMaxOf, type ResolvedNodeOptions, storeOptionsOf } from "./options.ts";
import { entryAllocator } from "./resources/entry-allocator.ts";
import type { RestoredStore } from "./restored-store.ts";

/** The core (the node's I/O-free state machine) as the server uses it: {@link NodeCore}, or a test double. */
export interface NodeMachine extends Machine<Input, Effect> {
  readonly clusterId: string;
  readonly isReady: boolean;
  /** The current members and ring. This object changes in place as the state machine processes inputs. */
  readonly view: ClusterView;
  status(now: Now): NodeStatus;
  /** Returns the time in Unix ms, corrected for this node's clock skew against the other nodes. */
  wallMs(now: Now): number;
  getAlone: NodeCore["getAlone"];
  safety: NodeCore["safety"];
  noteOverflow?(table: BoundedTable): void;
  noteDelay?: NodeCore["noteDelay"];
  isLoading?: NodeCore["isLoading"];
  giveBack?(value: Uint8Array): void;
  readonly lineage?: NodeCore["lineage"];
  readonly plannedChange?: NodeCore["plannedChange"];
  readonly subscribers?: NodeCore["subscribers"];
  readonly heaviestClient?: NodeCore["heaviestClient"];
  readonly mayExit?: boolean;
  readonly stopKind?: NodeCore["stopKind"];
  readonly linkGeneration?: number;
  readonly isWarm?: boolean;
  readonly lastRun?: NodeCore["lastRun"];
  noticeIfSuperseded?: NodeCore["noticeIfSuperseded"];
  standing?: NodeCore["standing"];
  wouldJoin?(clusterId: string, now: Now): boolean;
  withholdLocks?(lostMs: number): void;
  isTimeKnown?(now: Now): boolean;
  hasQuorum?(now: Now): boolean;
  isServing?(now: Now): boolean;
}

/** Builds a node's state machine. Tests supply their own function, to use a test double. */
export type CreateCore = (options: NodeCoreOptions, now: Now) => NodeMachine;

export interface CoreSetup {
  readonly options: ResolvedNodeOptions;
  readonly hashes: Hashes;
  readonly logger: NodeLogger;
  /** `undefined` when the node has neither a data folder nor a host that lends it a store. */
  readonly restored: RestoredStore | undefined;
}

/** Returns the state machine's options. A node that creates a cluster gets a new random cluster ID. */
export function coreOptions(
  options: ResolvedNodeOptions,
  address: string,
  generation: number,
): NodeCoreOptions {
  return resolveNodeCoreOptions({
    id: options.name,
    address,
    generation,
    zone: options.zone,
    machineZone: machineZoneOf(address),
    recover: options.recover,
    probationMs: options.probationMs,
    weight: options.weight,
    seeds: options.seeds,
    clusterName: options.cluster,
    clusterId: options.isFounder ? randomBytes(8).toString("hex") : "",
    // No cluster knows a port that the system has just chosen.
    mayHaveCluster: options.isFounderByDefault && options.listen.port !== 0,
    replicas: options.replicas,
    defaultWrite: options.write,
    defaultRead: options.read,
    valueBytesMax: options.valueBytesMax,
    collectionBytesMax: collectionBytesMaxOf(options),
    membership: options.membership,
    replication: options.replication,
  });
}

/** Returns a factory for the node's state machine. It uses the store from a snapshot, if one was loaded. */
export function realCore(
  { options: nodeOptions, hashes, logger, restored }: CoreSetup,
  watch: StoreWatch,
  onStore: (store: Store) => void,
): CreateCore {
  return (options, now) => {
    const memory = entryAllocator(logger, () => readNow().monoMs);
    const prng = new Prng(randomBytes(4).readUInt32LE());
    const changes = new ChangeLog(hashes, prng.uint32() >>> 1);
    const both = watchBoth(watch, changes);
    const store = restored?.store ?? new SegmentStore(storeOptionsOf(nodeOptions), hashes, both, memory);
    restored?.watchWith(both);
    onStore(store);
    const warm =
      nodeOptions.data === undefined && restored?.warm.clusterId === "" ? undefined : restored?.warm;
    return new NodeCore(options, { store, hashes, prng, changes, warm }, now);
  };
}
