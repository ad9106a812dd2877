// What the weak modes promise. An `async` write may be lost, or arrive after later writes, just like a write
// whose outcome is unknown. A read of one replica is checked for staleness by `default-reads.ts`.

import type { History, Recorded } from "./history.ts";

export function isAsync({ operation }: Recorded): boolean {
  return "write" in operation && operation.write === "async";
}

/** Rewrites a finished history, so that each call claims only what its mode promises. */
export function applyWeakModes({ operations }: History): void {
  for (const recorded of operations) {
    const { operation, type } = recorded;
    if (type === "ok" && isAsync(recorded) && operation.f !== "clear") recorded.type = "info";
  }
}

export function withoutWeakReads(operations: readonly Recorded[]): Recorded[] {
  return operations.filter(({ operation }) => operation.f !== "get" || operation.read === "quorum");
}
