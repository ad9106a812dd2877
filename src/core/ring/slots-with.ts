// Finds slots in a table with one number per slot. Unoptimized code needs several times as long for a filter
// that calls a predicate.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";

/** Returns the slots for which the table holds `value`, ascending. */
export function slotsWith(table: Readonly<Uint8Array | Uint16Array>, value: number): Slot[] {
  const slots: Slot[] = [];
  if (!table.includes(value)) return slots;
  for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) if (table[slot] === value) slots.push(slot);
  return slots;
}
