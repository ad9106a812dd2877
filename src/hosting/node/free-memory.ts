// Whether a successor fits into memory beside its host.

import { memoryLimits } from "../../server/resources/memory-limits.ts";

/** A store stops growing when less than its reserve and one more arena is free. */
export const RESERVE_BYTES = 80 * 2 ** 20;

/** Whether the container and the machine have room for another node's process of this size. */
export function hasRoomForProcess(size: number): boolean {
  const shared = memoryLimits().filter(({ of }) => of !== "data segment" && of !== "address space");
  return shared.every(({ bytes, usedBytes }) => bytes - usedBytes >= size + RESERVE_BYTES);
}
