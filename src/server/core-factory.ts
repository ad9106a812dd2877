// Builds a node's core (its I/O-free state machine) and its store from the node's options.

import { randomBytes } from "node:crypto";
import { Prng } from "../base/hashing/prng.ts";
import type { NodeCorePorts } from "../core/node/components.ts";
import { type NodeCoreOptions, resolveNodeCoreOptions } from "../core/options.ts";
import { machineZoneOf } from "../core/ring/fault-domains.ts";
import { ChangeLog } from "../core/store/change-log.ts";
import { type StoreWatch, watchBoth } from "../core/store/store.ts";
import { collectionBytesMaxOf, type ResolvedNodeOptions } from "./options.ts";
import type { RestoredStore, SnapshotsSetup } from "./restored-store.ts";

export interface CoreSetup extends SnapshotsSetup {
  readonly restored: RestoredStore;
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

/** Returns the parts of the node's state machine. The store is that of a snapshot, if one was loaded. */
export function corePorts({ options, hashes, restored }: CoreSetup, watch: StoreWatch): NodeCorePorts {
  const prng = new Prng(randomBytes(4).readUInt32LE());
  const changes = new ChangeLog(hashes, prng.uint32() >>> 1);
  const { store } = restored;
  store.watchWith(watchBoth(watch, changes));
  const warm = options.data === undefined && restored.warm.clusterId === "" ? undefined : restored.warm;
  return { store, hashes, prng, changes, warm };
}
