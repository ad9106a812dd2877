// Allocates memory for entries on demand, and only while the system has some to spare. Node.js needs headroom
// for frames, values in transit and its heap, and dies if an allocation fails. When only that headroom is
// left, the store evicts instead.

import type { AllocateMemory } from "../../core/store/segment-pool.ts";
import type { NodeLogger } from "../observability/logger.ts";
import { type MemoryLimit, memoryLimits, tightestLimit } from "./memory-limits.ts";

/** Memory kept free for Node.js itself. Network buffers and uncollected garbage can take half of it. */
const SPARE_BYTES = 64 * 2 ** 20;
/** Minimum interval between warnings; the store retries a refused allocation about every second. */
const WARN_INTERVAL_MS = 10 * 60_000;

/** Memory that a node needs beyond its `memory` option: twice the process's startup size, plus headroom. */
const OVERHEAD_BYTES = 128 * 2 ** 20 + SPARE_BYTES;

/** Warns when a system memory limit is too low for the node's `memory` option. */
export function warnIfMemoryLimitLow(memoryBytes: number, logger: NodeLogger, limits = memoryLimits): void {
  const [smallest] = [...limits()].sort((a, b) => a.bytes - b.bytes);
  const neededBytes = memoryBytes + OVERHEAD_BYTES;
  if (smallest === undefined || smallest.bytes >= neededBytes) return;
  const facts = { memoryBytes, neededBytes, limitBytes: smallest.bytes, limitOf: smallest.of };
  logger.warn(facts, "the memory limit is too low for `memory`: values will be evicted before it is used up");
}

/** Returns the store's allocator, which refuses and warns when the system is short of memory. */
export function entryAllocator(
  logger: NodeLogger,
  nowMs: () => number,
  limits = memoryLimits,
): AllocateMemory {
  let warnedMs = Number.NEGATIVE_INFINITY;
  const refuse = (limit: MemoryLimit | undefined): undefined => {
    if (nowMs() - warnedMs < WARN_INTERVAL_MS) return;
    warnedMs = nowMs();
    logger.warn({ limit }, "no more memory for entries: values are evicted although `memory` is not used up");
  };
  return (bytes) => {
    const tightest = tightestLimit(limits());
    if (tightest !== undefined && tightest.bytes - tightest.usedBytes < bytes + SPARE_BYTES)
      return refuse(tightest);
    try {
      return new ArrayBuffer(bytes);
    } catch {
      return refuse(tightest);
    }
  };
}
