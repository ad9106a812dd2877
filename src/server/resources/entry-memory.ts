// Memory for entries. A node takes it as entries come, and only while the system has it to spare: Node itself
// needs some at any moment, for frames, for values on their way and for its own heap, and a process that gets
// none ends. Where the rest is for Node, the store evicts.

import type { AllocateMemory } from "../../core/store/segment-pool.ts";
import type { NodeLogger } from "../observability/logger.ts";
import { type MemoryLimit, memoryLimits, tightestLimit } from "./memory-limits.ts";

/**
 * What is left to Node once entries get no more: frames and values that wait for a collection alone can be
 * half of it.
 */
const SPARE_BYTES = 64 * 2 ** 20;
/** A refusal is asked for again every second or so. It is told of no more often than this. */
const TOLD_SPACING_MS = 10 * 60_000;

/**
 * What a node needs beside its entries, whatever their budget is: twice what it has when it starts, and what
 * is to be spare.
 */
const AROUND_BYTES = 128 * 2 ** 20 + SPARE_BYTES;

/** Says so when a budget for entries cannot be used up here. */
export function warnOfMemory(memoryBytes: number, logger: NodeLogger, limits = memoryLimits): void {
  const [smallest] = [...limits()].sort((a, b) => a.bytes - b.bytes);
  const neededBytes = memoryBytes + AROUND_BYTES;
  if (smallest === undefined || smallest.bytes >= neededBytes) return;
  const facts = { memoryBytes, neededBytes, limitBytes: smallest.bytes, limitOf: smallest.of };
  logger.warn(facts, "the memory limit is too low for `memory`: values will be evicted before it is used up");
}

/** Returns where a store takes its memory from. */
export function entryMemory(logger: NodeLogger, nowMs: () => number, limits = memoryLimits): AllocateMemory {
  let toldMs = Number.NEGATIVE_INFINITY;
  const refuse = (limit: MemoryLimit | undefined): undefined => {
    if (nowMs() - toldMs < TOLD_SPACING_MS) return;
    toldMs = nowMs();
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
