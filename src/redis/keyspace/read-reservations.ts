// Lets a read of several keys finish although they keep changing. It reserves the keys that changed, which
// delays their writes and the commit of every transaction that has one (`core/write/key-queues.ts`).
//
// The read does not wait for a reservation, and a node asks for one of a key at a time. Its other reads gain
// from that one, whereas a queue of reservations would starve the writers.

import { READ_RESERVATION_MS } from "../../core/messages/special-values.ts";
import { RESERVATION_MS_MAX } from "../../core/write/key-queues.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { RESERVED_KEYS_MAX, release } from "./key-reservations.ts";
import type { Keyspace } from "./keyspace.ts";

interface Reservation {
  /** When it ends by itself; `Infinity` until it is granted. */
  untilMs: number;
  isWanted: boolean;
}

/** The reservations of one node's reads. The number of running commands bounds them. */
export class ReadReservations {
  readonly #keyspace: Keyspace;
  readonly #byKey = new Map<string, Reservation>();

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  /** Reserves the first few keys, unless they are reserved. Call the result when the read has ended. */
  add(keys: readonly string[]): () => void {
    const nowMs = monotonicMs();
    const ends = keys
      .slice(0, RESERVED_KEYS_MAX)
      .filter((key) => (this.#byKey.get(key)?.untilMs ?? nowMs) <= nowMs)
      .map((key) => this.#reserve(key));
    return () => {
      for (const end of ends) end();
    };
  }

  #reserve(key: string): () => void {
    const reservation: Reservation = { untilMs: Number.POSITIVE_INFINITY, isWanted: true };
    const maybeRelease = (): void => {
      const isAnswered = reservation.untilMs !== Number.POSITIVE_INFINITY;
      if (reservation.isWanted || !isAnswered || this.#byKey.get(key) !== reservation) return;
      this.#byKey.delete(key);
      release(this.#keyspace, [key]);
    };
    const settle = (): void => {
      reservation.untilMs = monotonicMs() + RESERVATION_MS_MAX;
      maybeRelease();
    };
    this.#byKey.set(key, reservation);
    this.#keyspace.write(key, { type: "reserve", holdMs: READ_RESERVATION_MS }, { settle });
    return () => {
      reservation.isWanted = false;
      maybeRelease();
    };
  }
}
