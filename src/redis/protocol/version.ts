// The Redis version reported to clients and scripts.

/**
 * The Redis version that this server reports. It is 7.4 because redis-py and Jedis refuse client-side caching
 * on older servers. All string and key commands of 7.4 are implemented, with the reply texts of 7.0.
 */
export const REDIS_VERSION = "7.4.0";
