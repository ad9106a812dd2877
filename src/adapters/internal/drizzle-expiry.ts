// The `config` that Drizzle passes with a query that it caches.

/** A query's expiry: a duration or a Unix time, in seconds (`ex`, `exat`) or milliseconds (`px`, `pxat`). */
export interface QueryExpiry {
  readonly ex?: number;
  readonly px?: number;
  readonly exat?: number;
  readonly pxat?: number;
}
