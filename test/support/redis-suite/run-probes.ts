// Runs scripts on a Redis server and returns every byte of their replies.

import { encode, RawRedis } from "../raw-redis.ts";

/** A script with its RESP2 reply, and its RESP3 reply if that differs. */
export type ProbeResult = readonly [script: string, resp2: string, resp3?: string];

const END = "end of probe";

/** Returns one result per script, in order. If a script gets two replies, its result contains both. */
export async function runProbes(address: string, scripts: readonly string[]): Promise<ProbeResult[]> {
  const [resp2, resp3] = [await RawRedis.open(address), await RawRedis.open(address)];
  try {
    await resp3.ask("hello 3");
    const results: ProbeResult[] = [];
    for (const script of scripts) {
      const [second, third] = [await evaluate(resp2, script), await evaluate(resp3, script)];
      results.push(second === third ? [script, second] : [script, second, third]);
    }
    return results;
  } finally {
    resp2.close();
    resp3.close();
  }
}

async function evaluate(redis: RawRedis, script: string): Promise<string> {
  const request = encode(["eval", script, "0"].map((word) => Buffer.from(word)));
  redis.write(Buffer.concat([request, Buffer.from(`echo "${END}"\r\n`)]));
  let replies = "";
  for (let reply = await redis.reply(); !reply.includes(END); reply = await redis.reply()) {
    if (reply === "") throw new Error(`The server closed the connection at: ${script}`);
    replies += reply;
  }
  // Strip the script's SHA-1 from errors, to keep the recorded replies short.
  return replies.replace(/ script: [0-9a-f]{40},/, " script: SHA,");
}
