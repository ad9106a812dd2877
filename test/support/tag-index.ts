// Writers that keep an index of their entries in one large sorted set, as cache libraries do for a tag. Each
// stores an entry and adds it to the index in one MULTI.

import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { RawRedis } from "./raw-redis.ts";
import { bulkStrings, send } from "./redis-words.ts";

const FILLER = Array.from({ length: 5_000 }, (_, index) => ["0", `filler:${index}`]).flat();
const ADD = `redis.call("zadd", KEYS[1], 1, ARGV[1])
redis.call("zremrangebyscore", KEYS[1], "-inf", -1)
return redis.call("zrange", KEYS[1], -1, -1, "withscores")[2]`;
const WRITTEN = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$1\r\n1\r\n";

export class TagIndex {
  /** Whether each entry's transaction was acknowledged. */
  readonly #entries = new Map<string, boolean>();

  async fill(address: string): Promise<void> {
    expect(await ask(address, ["zadd", "index", ...FILLER])).toBe(`:${FILLER.length / 2}\r\n`);
  }

  /** Stores `count` entries through each address at once, and returns the replies of those that failed. */
  async write(addresses: readonly string[], count: number): Promise<string[]> {
    const failures: string[] = [];
    const writeAt = async (address: string): Promise<void> => {
      for (let left = count; left > 0; left--) {
        const key = `entry:${this.#entries.size}`;
        this.#entries.set(key, false);
        const commands = [["multi"], ["set", key, "1"], ["eval", ADD, "1", "index", key], ["exec"]];
        const reply = await ask(address, ...commands).catch(String);
        this.#entries.set(key, reply === WRITTEN);
        if (reply !== WRITTEN && failures.push(reply)) await sleep(20);
      }
    };
    await Promise.all(addresses.map(writeAt));
    return failures;
  }

  /** Expects the index to name exactly the entries that exist, which include the acknowledged ones. */
  async check(address: string): Promise<void> {
    const stored: string[] = [];
    for (const [key, isAcknowledged] of this.#entries) {
      const exists = await ask(address, ["exists", key]);
      if (isAcknowledged) expect(exists, key).toBe(":1\r\n");
      if (exists === ":1\r\n") stored.push(key);
    }
    expect(bulkStrings(await ask(address, ["zrangebyscore", "index", "1", "1"]))).toEqual(stored.sort());
    expect(await ask(address, ["zcount", "index", "0", "0"])).toBe(`:${FILLER.length / 2}\r\n`);
  }
}

async function ask(address: string, ...commands: readonly (readonly string[])[]): Promise<string> {
  const redis = await RawRedis.open(address);
  return send(redis, ...commands).finally(() => redis.close());
}
