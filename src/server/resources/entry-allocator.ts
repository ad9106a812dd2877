// Allocates memory for entries on demand, and only while the system has some to spare. Node.js crashes if one
// of its own allocations fails, so some memory is kept free for its heap and network buffers. When only that
// reserve is left, the store evicts entries instead of growing.

import type { AllocateMemory } from "../../core/store/segment-pool.ts";
import type { NodeLogger } from "../observability/logger.ts";
import { type MemoryLimit, memoryLimits, tightestLimit } from "./memory-limits.ts";

/** Memory that the store leaves free for Node.js itself, such as its network buffers and garbage. */
const SPARE_BYTES = 64 * 2 ** 20;
/** Minimum interval between low-memory warnings. Without it, the store's retries would log every second. */
const WARN_INTERVAL_MS = 10 * 60_000;

/**
 * The least that a node needs on top of its `memory` option: 128 MiB for a quiet process, plus `SPARE_BYTES`.
 * The manual recommends more, for a busy node whose heap V8 lets grow.
 */
const OVERHEAD_BYTES = 128 * 2 ** 20 + SPARE_BYTES;

/** Warns when a system memory limit is too low for the node's `memory` option. */
export function warnIfMemoryLimitLow(memoryBytes: number, logger: NodeLogger, limits = memoryLimits): void {
  const [smallest] = [...limits()].sort((a, b) => a.bytes - b.bytes);
  const neededBytes = memoryBytes + OVERHEAD_BYTES;
  if (smallest === undefined || smallest.bytes >= neededBytes) return;
  const facts = { memoryBytes, neededBytes, limitBytes: smallest.bytes, limitOf: smallest.of };
  logger.warn(facts, "the memory limit is too low for `memory`: raise the limit, or lower that option");
}

/** Returns the store's allocator, which warns and returns `undefined` if the system is low on memory. */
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
