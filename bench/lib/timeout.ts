// The call timeout of benchmarks that count failed calls.

/** The default of Ringhold's client. ioredis, which has none, gets the same. */
export const TIMEOUT_MS = 1_000;
