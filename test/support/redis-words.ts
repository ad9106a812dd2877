// Redis commands as lists of words, for arguments that a line cannot hold: long keys, and any characters.

import { encode, type RawRedis } from "./raw-redis.ts";

/** Sends the commands in one write, and returns all their replies. */
export async function send(redis: RawRedis, ...commands: readonly (readonly string[])[]): Promise<string> {
  redis.write(Buffer.concat(commands.map((words) => encode(words.map((word) => Buffer.from(word))))));
  let replies = "";
  for (const _ of commands) replies += await redis.reply();
  return replies;
}

/** The bulk strings in replies, decoded as UTF-8. None of them may contain a line break. */
export function bulkStrings(replies: string): string[] {
  return [...replies.matchAll(/\$\d+\r\n([^\r]*)\r\n/g)].map(([, text]) =>
    Buffer.from(text!, "latin1").toString(),
  );
}

/** The distinct keys of a whole SCAN, sorted. */
export async function scanAll(redis: RawRedis, ...options: readonly string[]): Promise<string[]> {
  const keys = new Set<string>();
  let cursor = "0";
  do {
    const reply = await send(redis, ["scan", cursor, ...options]);
    const [next, ...page] = bulkStrings(reply);
    if (next === undefined) throw new Error(reply);
    for (const key of page) keys.add(key);
    cursor = next;
  } while (cursor !== "0");
  return [...keys].sort();
}
