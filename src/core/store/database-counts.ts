// Counts the values in each Redis numbered database (`base/keys/redis-key-encoding.ts`), by hash slot and in
// total.
//
// Flushing a database only records a version, and its entries are removed later in the background. The counts
// must drop at once, so they include only values newer than the database's last flush.

import { SLOT_COUNT } from "../../base/ids.ts";
import { DATABASE_COUNT } from "../../base/keys/redis-key-encoding.ts";

/** Value counts per numbered database. They take 1 MiB, so they are created only when first needed. */
export class DatabaseCounts {
  readonly #bySlot = new Uint32Array(SLOT_COUNT * DATABASE_COUNT);
  readonly #totals = new Float64Array(DATABASE_COUNT);
  /** For each database, the version of its last flush. Older values are not counted. */
  readonly #flushed = new Float64Array(DATABASE_COUNT);

  /** @param valuesIn Returns how many values a hash slot already has. They all belong to database 0. */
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

  /** Recounts a database flushed at `version`. `newerIn` counts a slot's values newer than `version`. */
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
