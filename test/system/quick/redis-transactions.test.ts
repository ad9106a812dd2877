// Tests multi-key Redis commands and transactions, across several nodes and alongside SDK calls.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { EmbeddedNode } from "../../../src/index.ts";
import type { RawRedis } from "../../support/raw-redis.ts";
import { closeDialled, dial, startThree, stopNodes } from "../../support/redis-nodes.ts";

let nodes: readonly EmbeddedNode[];
let one: RawRedis;
let other: RawRedis;

beforeAll(async () => {
  nodes = await startThree();
  [one, other] = [await dial(nodes[0]!), await dial(nodes[1]!)];
});

afterAll(async () => {
  closeDialled();
  await stopNodes();
});

async function ask(redis: RawRedis, ...lines: readonly string[]): Promise<string> {
  let reply = "";
  for (const line of lines) reply = await redis.ask(line);
  return reply;
}

describe("A transaction of a Redis client", () => {
  test("writes all of its keys, and others see all of it or nothing", async () => {
    await ask(one, "mset a 50 b 50");
    const sums = new Set<number>();
    let isOver = false;
    const looking = (async () => {
      while (!isOver) {
        const reply = await ask(other, "multi", "get a", "get b", "exec");
        sums.add(
          [...reply.matchAll(/\r\n(-?\d+)(?=\r\n)/g)].reduce((sum, [, text]) => sum + Number(text), 0),
        );
      }
    })();

    for (let round = 0; round < 30; round++) await ask(one, "multi", "decr a", "incr b", "exec");
    isOver = true;
    await looking;

    expect(await ask(one, "mget a b")).toBe("*2\r\n$2\r\n20\r\n$2\r\n80\r\n");
    expect([...sums]).toEqual([100]);
  });

  test("is not done when a watched key has changed, whether it writes it or not", async () => {
    await ask(one, "mset w 1 x 1 y 1", "watch w", "multi", "set x 2", "set y 2");
    await ask(other, "set w 2");

    expect(await ask(one, "exec")).toBe("*-1\r\n");
    expect(await ask(one, "mget x y")).toBe("*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    expect(await ask(one, "watch w", "multi", "set x 3", "set y 3", "exec")).toBe("*2\r\n+OK\r\n+OK\r\n");
    expect(await ask(other, "mget x y")).toBe("*2\r\n$1\r\n3\r\n$1\r\n3\r\n");
  });
});

describe("Commands that change several keys or none", () => {
  test("MSETNX sets all of its keys for one of those who try at once", async () => {
    for (let round = 0; round < 10; round++) {
      const replies = await Promise.all([
        ask(one, `msetnx m${round} one n${round} one`),
        ask(other, `msetnx n${round} other m${round} other`),
      ]);
      const [m, n] = await Promise.all(["m", "n"].map((key) => nodes[2]!.cache().get(key + round)));

      expect(replies.toSorted()).toEqual([":0\r\n", ":1\r\n"]);
      expect(m).toBe(n);
    }
  });

  test("RENAME moves a value, and it is never under both names or none", async () => {
    await ask(one, "set here v");
    const found: string[] = [];
    let isOver = false;
    const looking = (async () => {
      while (!isOver) found.push(await ask(other, "multi", "exists here there", "exec"));
    })();

    for (let round = 0; round < 20; round++) await ask(one, "rename here there", "rename there here");
    isOver = true;
    await looking;

    expect(new Set(found)).toEqual(new Set(["*1\r\n:1\r\n"]));
  });
});
