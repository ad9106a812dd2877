// Capacity planning: computes the number and size of nodes from the memory per entry and the CPU time per
// call. Pure.

import { SLOT_COUNT } from "../../base/ids.ts";
import { type Entry, VALUE_FORMAT } from "../../core/messages/values.ts";
import { RING_MEMBERS_MAX } from "../../core/ring/ring.ts";
import { type MemberMemory, type UsableCapacity, usableCapacity } from "../../core/ring/usable-capacity.ts";
import { entrySize, INLINE_BYTES_MAX } from "../../core/store/record-layout.ts";
import type { StoreStats } from "../../core/store/store.ts";

/** CPU time of one call, summed over all nodes, in microseconds. */
export interface CallCosts {
  readonly readMicros: number;
  readonly writeMicros: number;
}

export interface Demand {
  readonly keys: number;
  /** `keyBytes` and `valueBytes` are averages. */
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** Number of simultaneous node failures after which every call must still reach a quorum. */
  readonly survive: number;
  /** Upper limit for one node's memory budget. */
  readonly memoryBytesMax: number;
  readonly costs: CallCosts;
}

/** The planned cluster size, and the resources that each node needs while `Demand.survive` nodes are down. */
export interface Capacity {
  readonly nodes: number;
  readonly replicas: number;
  /** The constraint that determines the number of nodes. */
  readonly because: "copies" | "memory" | "calls";
  /** Bytes that one replica of an entry takes in a node's store. */
  readonly entryBytes: number;
  /** The value to pass as each node's `--memory`. */
  readonly memoryBytes: number;
  /** Total memory of one node process: `memoryBytes` plus runtime overhead. */
  readonly processBytes: number;
  /** Fraction of one CPU core that each node spends on client calls. */
  readonly coreShare: number;
  readonly inBytesPerSecond: number;
  readonly outBytesPerSecond: number;
}

/** The fraction of one core that a node may spend on client calls. The rest is for peaks, repair and GC. */
const CORE_SHARE_MAX = 0.6;
/** Memory is planned 15 % larger, for uneven key distribution (4 %), tombstones and unused store space. */
const MEMORY_SPARE = 1.15;
const MEMORY_STEP = 64 * 1024 * 1024;
/** Memory that a node process needs in addition to its store; see docs/operations.md. */
const PROCESS_BYTES = 320 * 1024 * 1024;
/** Hash index memory per entry: an 8-byte bucket in a table that is two thirds full. */
const INDEX_BYTES = 12;
/**
 * Bytes that a request or reply adds to its key and value on the network, including TCP headers. Measured
 * with 32 concurrent callers; the overhead is higher with a single caller.
 */
const MESSAGE_BYTES = 25;

/** A dummy entry, used only to compute the per-entry storage overhead with `entrySize`. */
const ANY_ENTRY: Entry = {
  ...{ key: "", version: 1, origin: 1, expiresAt: 1 },
  ...{ format: VALUE_FORMAT.msgpack, value: undefined, opClient: 1, opSeq: 1, opAttempt: 1 },
};

/** Returns the smallest cluster that meets the demand; `undefined` if it needs more nodes than allowed. */
export function planCapacity(demand: Demand): Capacity | undefined {
  const { keys, keyBytes, valueBytes, readsPerSecond, writesPerSecond, survive, costs } = demand;
  const replicas = 2 * survive + 1;
  const entryBytes = storedBytes(keyBytes, valueBytes);
  const cores = (readsPerSecond * costs.readMicros + writesPerSecond * costs.writeMicros) / 1e6;
  /** Memory per node in a cluster of this size, so that all data still fits after `survive` nodes fail. */
  const memoryWith = (nodes: number) => {
    const left = nodes - survive;
    const bytes = (keys * entryBytes * MEMORY_SPARE * Math.min(replicas, left)) / left;
    return Math.max(1, Math.ceil(bytes / MEMORY_STEP)) * MEMORY_STEP;
  };
  const forCalls = Math.ceil(cores / CORE_SHARE_MAX) + survive;
  let nodes = Math.max(replicas, forCalls);
  while (memoryWith(nodes) > demand.memoryBytesMax && nodes <= RING_MEMBERS_MAX) nodes++;
  if (nodes > RING_MEMBERS_MAX) return undefined;
  const left = nodes - survive;
  const written = keyBytes + valueBytes + MESSAGE_BYTES;
  // Replication traffic: each write goes to the other replicas, which acknowledge it.
  const between = writesPerSecond * (replicas - 1) * (written + MESSAGE_BYTES);
  return {
    ...{ nodes, replicas, entryBytes },
    because: nodes > Math.max(replicas, forCalls) ? "memory" : forCalls > replicas ? "calls" : "copies",
    memoryBytes: memoryWith(nodes),
    processBytes: memoryWith(nodes) + PROCESS_BYTES,
    coreShare: cores / left,
    inBytesPerSecond:
      (readsPerSecond * (keyBytes + MESSAGE_BYTES) + writesPerSecond * written + between) / left,
    outBytesPerSecond:
      (readsPerSecond * (valueBytes + MESSAGE_BYTES) + writesPerSecond * MESSAGE_BYTES + between) / left,
  };
}

export type MemoryUsage = MemberMemory & Pick<StoreStats, "entries" | "bytes">;

export interface FreeCapacity {
  /** Fraction of the cluster's total memory budget that is in use, 0 to 1. */
  readonly usedShare: number;
  /** The number of keys stored now. */
  readonly keys: number;
  /** How many more keys of the same average size fit without eviction. */
  readonly moreKeys: number;
  readonly capacity: UsableCapacity;
}

/** Free capacity is estimated only above this memory usage. Below it, fixed overhead distorts the result. */
const USED_SHARE_MIN = 0.01;

/** Estimates a cluster's free capacity; `undefined` if it has no entries or uses under 1 % of its memory. */
export function estimateFreeCapacity(nodes: readonly MemoryUsage[]): FreeCapacity | undefined {
  const total = (read: (node: MemoryUsage) => number) => nodes.reduce((sum, node) => sum + read(node), 0);
  const copies = total(({ entries }) => entries);
  const [bytes, bytesMax] = [total((node) => node.bytes), total((node) => node.memoryBytes ?? 0)];
  const capacity = usableCapacity(nodes);
  if (capacity === undefined || copies === 0 || bytes < bytesMax * USED_SHARE_MIN) return undefined;
  const keys = Math.round((copies * SLOT_COUNT) / total((node) => node.slotsReplicated));
  const moreKeys = Math.max(0, Math.floor((capacity.bytes * copies) / bytes) - keys);
  return { usedShare: bytes / bytesMax, keys, moreKeys, capacity };
}

/** Returns the bytes of memory that a node needs to store one entry that has a TTL. */
function storedBytes(keyBytes: number, valueBytes: number): number {
  const inlineBytes = Math.min(valueBytes, INLINE_BYTES_MAX);
  const placement = { dueMs: 1, chunkCount: 0, keyBytes: Math.ceil(keyBytes), inlineBytes };
  // A large value is stored in chunks. Their overhead is below 0.1 %, and is ignored.
  return entrySize(ANY_ENTRY, placement) + valueBytes - inlineBytes + INDEX_BYTES;
}
