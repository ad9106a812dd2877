// Resource limits for scripts.

/** Memory limit of the Lua VM, including everything that scripts keep in it. */
export const SCRIPT_BYTES_MAX = 64 * 1024 * 1024;
/** Limit on the Lua instructions of one script. Reaching it takes a few tenths of a second. */
export const SCRIPT_STEPS_MAX = 50_000_000;
/** Limit on the distinct keys of one script. Commands beyond it fail. */
export const SCRIPT_KEYS_MAX = 262_144;
/** Maximum `redis.log` messages per script run. Further messages are dropped. */
export const LOGGED_MAX = 16;
/** A longer `redis.log` message is truncated. */
export const LOGGED_BYTES_MAX = 1_000;

/** The error text for a script that was stopped at a limit. It begins like Redis' text for SCRIPT KILL. */
export function killedAt(limit: string): string {
  return `Script killed: it exceeded the limit of ${limit}. Split its work among several calls.`;
}
