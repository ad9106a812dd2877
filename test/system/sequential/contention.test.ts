// Tests many callers that contend for one lock or key, values from other writers, and closing the client. The
// nodes are real and run in this process.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../src/index.ts";
import { closeDialled, dial, startThree, stopNodes } from "../../support/redis-nodes.ts";
import { countRequests } from "../../support/request-count.ts";

let nodes: readonly EmbeddedNode[];

beforeAll(async () => {
  nodes = await startThree();
});

afterAll(async () => {
  closeDialled();
  await stopNodes();
});

async function client(): Promise<Cache> {
  const cache = await connect(nodes[0]!.url, { timeout: 5_000 });
  onTestFinished(() => cache.close());
  return cache;
}

describe("cache.lock", () => {
  test.each([1, 50])(
    "serves 1,000 waiters of %d clients in order, with 5 requests each at most",
    async (count) => {
      const clients = await Promise.all(Array.from({ length: count }, client));
      const name = `burst of ${count}`;
      const first = await clients[0]!.lock(name);
      const before = await countRequests(nodes);
      const served: number[] = [];

      const waiters = Array.from({ length: 1_000 }, async (_, index) => {
        await using _lock = await clients[index % count]!.lock(name, { wait: "2m" });
        served.push(index);
      });
      // This read follows each client's lock request on the same connection, so the waiters are now queued.
      await Promise.all(clients.map((cache) => cache.has(`lock:${name}`)));
      await first.release();
      await Promise.all(waiters);

      expect(served).toEqual(waiters.map((_, index) => index));
      expect((await countRequests(nodes)) - before).toBeLessThanOrEqual(5_000);
    },
    120_000,
  );

  test("takes a foreign value under its key for a holder, and leaves it alone", async () => {
    const [cache, redis] = [await client(), await dial(nodes[0]!)];
    await redis.ask("SET lock:text some-token");
    await cache.setMany({ "lock:null": null, "lock:object": { holder: "x", waiting: 5 }, "lock:number": 1 });

    for (const name of ["text", "null", "object", "number"]) {
      for (const wait of [0, 20])
        await expect(cache.lock(name, { wait })).rejects.toMatchObject({
          code: "ERR_LOCKED",
          message: expect.stringContaining("not a lock"),
        });
      expect(await cache.election(name).leader()).toBeUndefined();
    }
    const waiting = cache.lock("text", { wait: "20s" });

    expect(await cache.take("lock:text")).toBe("some-token");
    expect((await waiting).token).toBeGreaterThan(0);
  });

  test("is released by close, which also ends the waiters", async () => {
    const [closing, next] = [await client(), await client()];
    const held = await closing.lock("closed");
    const waiters = Promise.allSettled([
      closing.lock("closed", { wait: "1m" }),
      closing.election("closed").campaign(),
    ]);

    await closing.close();

    expect(held.signal.reason).toMatchObject({ message: expect.stringContaining("released") });
    expect(await waiters).toMatchObject([
      { reason: { code: "ERR_CLOSED" } },
      { reason: { code: "ERR_CLOSED" } },
    ]);
    await held.release();
    expect((await next.lock("closed")).token).toBeGreaterThan(held.token);
  });
});

describe("cache.transaction", () => {
  test("runs each of 250 on one key twice at most", async () => {
    const cache = await client();
    let runs = 0;

    await Promise.all(
      Array.from({ length: 250 }, () =>
        cache.transaction((tx) => {
          runs++;
          return tx.increment("contended");
        }),
      ),
    );

    expect(await cache.get("contended")).toBe(250);
    // Allow a few extra runs, because the client repeats a commit when a node stalls.
    expect(runs).toBeLessThan(2.1 * 250);
  }, 60_000);

  test("is not held up for ever by one whose function hangs", async () => {
    const cache = await client();
    let finish!: () => void;
    const hang = new Promise<void>((resolve) => {
      finish = resolve;
    });
    let runs = 0;
    const hung = cache.transaction(async (tx) => {
      await tx.increment("hung");
      await (++runs === 1 ? cache.increment("hung") : hang);
    });
    await expect.poll(() => runs).toBe(2);

    expect(await cache.transaction((tx) => tx.increment("hung"))).toBe(2);
    finish();
    await hung;
  });

  test("refuses values that are too large together, at once", async () => {
    const cache = await client();

    const large = cache.transaction(async (tx) => {
      for (let index = 0; index < 17; index++) await tx.set(`large ${index}`, new Uint8Array(1_000_000));
    });

    await expect(large).rejects.toMatchObject({ code: "ERR_TOO_LARGE", applied: "no" });
  });

  test("is finished by close", async () => {
    const cache = await client();
    const running = cache.transaction(async (tx) => (await tx.increment("a")) + (await tx.increment("b")));

    await cache.close();

    expect(await running).toBe(2);
  });
});
