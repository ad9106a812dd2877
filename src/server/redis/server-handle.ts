// The Redis server's client handle in the core. It has its own file so that a node without a Redis server
// loads none of the server's other code.

/** The Redis server's client handle. Handles of links start at 1. */
export const REDIS_HANDLE = 0;
