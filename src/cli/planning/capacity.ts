// How many nodes a cache needs, and of what size: from what the store takes for an entry, and what a call
// costs the nodes. Pure.

import { type Entry, VALUE_FORMAT } from "../../core/messages/values.ts";
import { RING_MEMBERS_MAX } from "../../core/ring/ring.ts";
import { entrySize, INLINE_BYTES_MAX } from "../../core/store/record.ts";
import type { StoreStats } from "../../core/store/store.ts";

/** Processor time that one call takes of all nodes together, in microseconds. */
export interface CallCosts {
  readonly readMicros: number;
  readonly writeMicros: number;
}

export interface Demand {
  readonly keys: number;
  /** Of one key and one value, on average. */
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** So many nodes may fail at once, and every call still finds a majority. */
  readonly survive: number;
  /** The most that one node is to keep. */
  readonly memoryBytesMax: number;
  readonly costs: CallCosts;
}

/** What one node needs when all are there but those that may fail. */
export interface Capacity {
  readonly nodes: number;
  readonly replicas: number;
  /** What decides how many nodes there have to be. */
  readonly because: "copies" | "memory" | "calls";
  /** Of the store, for one copy of an entry. */
  readonly entryBytes: number;
  /** For `--memory`. */
  readonly memoryBytes: number;
  /** For the whole process. */
  readonly processBytes: number;
  /** Of one core, for calls. */
  readonly coreShare: number;
  readonly inBytesPerSecond: number;
  readonly outBytesPerSecond: number;
}

/** A node has one thread for calls; the rest of it is for peaks, copies and garbage collection. */
const CORE_SHARE_MAX = 0.6;
/** For full slots of the ring (4 %), deleted keys, and free segments. */
const MEMORY_SPARE = 1.15;
const MEMORY_STEP = 64 * 1024 * 1024;
/** As `docs/operations.md` says. */
const PROCESS_BYTES = 192 * 1024 * 1024;
/** An entry's place in the index: 8 bytes in a table that is two thirds full. */
const INDEX_BYTES = 12;
/**
 * What a request or an answer has on the wire beside its key and value, TCP's part included: measured with 32
 * callers. A lone one has more.
 */
const MESSAGE_BYTES = 25;

/** An entry as clients write it. What it says does not change its size, but for key and value. */
const ANY_ENTRY: Entry = {
  ...{ key: "", version: 1, origin: 1, expiresAt: 1 },
  ...{ format: VALUE_FORMAT.msgpack, value: undefined, opClient: 1, opSeq: 1, opAttempt: 1 },
};

/** See the top of the file. `undefined` when no ring is large enough. */
export function planCapacity(demand: Demand): Capacity | undefined {
  const { keys, keyBytes, valueBytes, readsPerSecond, writesPerSecond, survive, costs } = demand;
  const replicas = 2 * survive + 1;
  const entryBytes = storedBytes(keyBytes, valueBytes);
  const cores = (readsPerSecond * costs.readMicros + writesPerSecond * costs.writeMicros) / 1e6;
  /** With so many nodes gone the others have all that there is. */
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
  // A write comes in once, and goes to the other replicas, which say that they have it.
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

/** What one node of a running cluster says of its memory. */
export type Filling = Pick<StoreStats, "entries" | "bytes" | "bytesMax">;

export interface Room {
  /** Used of all nodes' budgets, 0 to 1. */
  readonly usedShare: number;
  /** Keys there, and how many more like them there can be before values are evicted. */
  readonly keys: number;
  readonly moreKeys: number;
}

/** Below it what the store takes for a key is mostly room for others. */
const USED_SHARE_MIN = 0.01;

/** What is left of a running cluster. `undefined` while it holds too little to go by. */
export function roomIn(nodes: readonly Filling[], replicas: number): Room | undefined {
  const total = (read: (node: Filling) => number) => nodes.reduce((sum, node) => sum + read(node), 0);
  const copies = total(({ entries }) => entries);
  const [bytes, bytesMax] = [total((node) => node.bytes), total((node) => node.bytesMax)];
  if (copies === 0 || bytes < bytesMax * USED_SHARE_MIN) return undefined;
  const each = Math.min(replicas, nodes.length);
  const moreCopies = Math.max(0, bytesMax - bytes) / (bytes / copies);
  return {
    usedShare: bytes / bytesMax,
    keys: Math.round(copies / each),
    moreKeys: Math.floor(moreCopies / each),
  };
}

/** What the store takes for one entry that expires. */
function storedBytes(keyBytes: number, valueBytes: number): number {
  const inlineBytes = Math.min(valueBytes, INLINE_BYTES_MAX);
  const placement = { dueMs: 1, chunkCount: 0, keyBytes: Math.ceil(keyBytes), inlineBytes };
  // The pieces of a larger value cost less than a thousandth of it.
  return entrySize(ANY_ENTRY, placement) + valueBytes - inlineBytes + INDEX_BYTES;
}
