// Counts the values of each numbered database (`base/database-keys.ts`), by slot and in total.
//
// A database is flushed by an invalidation rule, and the sweeper removes its entries later. They must stop
// counting at once, so a value counts only if it is newer than its database's last flush.

import { DATABASE_COUNT } from "../../base/database-keys.ts";
import { SLOT_COUNT } from "../../base/ids.ts";

/** Takes 1 MiB, so the record table creates it only for the first key or flush of a database. */
export class DatabaseCounts {
  readonly #bySlot = new Uint32Array(SLOT_COUNT * DATABASE_COUNT);
  readonly #totals = new Float64Array(DATABASE_COUNT);
  /** The version up to which each database is flushed. */
  readonly #flushed = new Float64Array(DATABASE_COUNT);

  /** @param valuesIn The slot's values so far, which are all in database 0. */
  constructor(valuesIn: (slot: number) => number) {
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#change(slot, 0, valuesIn(slot));
  }

  inSlot(slot: number, database: number): number {
    return this.#bySlot[slot * DATABASE_COUNT + database]!;
  }

  total(database: number): number {
    return this.#totals[database]!;
  }

  add(slot: number, database: number, version: number): void {
    if (version > this.#flushed[database]!) this.#change(slot, database, 1);
  }

  subtract(slot: number, database: number, version: number): void {
    if (version > this.#flushed[database]!) this.#change(slot, database, -1);
  }

  dropSlot(slot: number): void {
    for (let database = 0; database < DATABASE_COUNT; database++)
      this.#change(slot, database, -this.inSlot(slot, database));
  }

  /** Stops counting values up to `version`. @param newerIn Counts the database's later values in a slot. */
  flush(database: number, version: number, newerIn: (slot: number) => number): void {
    if (version <= this.#flushed[database]!) return;
    this.#flushed[database] = version;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const before = this.inSlot(slot, database);
      if (before > 0) this.#change(slot, database, newerIn(slot) - before);
    }
  }

  #change(slot: number, database: number, by: number): void {
    this.#bySlot[slot * DATABASE_COUNT + database]! += by;
    this.#totals[database]! += by;
  }
}
