// Gives Valkey's writes the promise of Ringhold's: they return once a second copy has them. This is the
// cheapest way for a client: the writes of one turn of the event loop share a pipeline and one `WAIT`.

import type { Redis } from "ioredis6";
import type { Send } from "../../../src/benchmarks/load/client-interface.ts";

interface Write {
  readonly command: Parameters<Send>[0];
  resolve(reply: unknown): void;
  reject(error: unknown): void;
}

/** @param redis A connection for these writes alone, because `WAIT` blocks it. */
export function replicatedWrites(redis: Pick<Redis, "pipeline">): Send {
  const waiting: Write[] = [];
  const flush = async (): Promise<void> => {
    const writes = waiting.splice(0);
    const commands = [...writes.map(({ command }) => [...command]), ["wait", 1, 0]];
    // A pipeline reports its errors in its replies, and only a transaction has none.
    const replies = (await redis.pipeline(commands).exec())!;
    for (const [index, { resolve, reject }] of writes.entries()) {
      const [error, reply] = replies[index]!;
      const failure = error ?? replies.at(-1)![0];
      if (failure === null) resolve(reply);
      else reject(failure);
    }
  };
  return (command) =>
    new Promise((resolve, reject) => {
      if (waiting.push({ command, resolve, reject }) === 1) setImmediate(flush);
    });
}
