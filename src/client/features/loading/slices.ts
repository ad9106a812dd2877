// Continues the keys of a long list in several turns of the event loop. A client that is blocked for a second
// sends no heartbeat, and loses its load leases.

import { nextTurn } from "../../../io/time/real-timers.ts";

/** Tens of milliseconds of work. Smaller slices would store their rows in more and smaller bulk calls. */
const SLICE_KEYS = 1_024;

/** Calls `settle` for each item, the first slice at once. */
export async function inSlices<T>(
  items: readonly T[],
  settle: (item: T, index: number) => void,
): Promise<void> {
  for (const [index, item] of items.entries()) {
    if (index > 0 && index % SLICE_KEYS === 0) await nextTurn();
    settle(item, index);
  }
}
