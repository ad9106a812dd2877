// The Redis version reported to clients and scripts.

/**
 * Clients choose their commands by this version, and the client-side caches of redis-py and Jedis refuse
 * servers before 7.4. The server has all string and key commands of 7.4, with the reply texts of 7.0.
 */
export const REDIS_VERSION = "7.4.0";
