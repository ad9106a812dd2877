// The client ID under which the Redis server sends requests to the node's state machine (the core). It has
// its own file so that a node without a Redis server loads none of the server's other code.

/** The client handle reserved for the Redis server. The handles of network connections start at 1. */
export const REDIS_CLIENT_HANDLE = 0;
