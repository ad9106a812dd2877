// Tests transactions on real nodes in this process, concurrently with all other kinds of calls.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";

let nodes: readonly EmbeddedNode[];
let one: Cache;
let other: Cache;

beforeAll(async () => {
  nodes = await startThree();
  one = await connect(nodes[0]!.url, { timeout: 5_000 });
  other = await connect(nodes[1]!.url, { timeout: 5_000, near: { memory: "1mb", staleFor: "1m" } });
});

afterAll(async () => {
  await Promise.all([one?.close(), other?.close()]);
  await stopNodes();
});

/** Whether the transaction committed. Under contention, it may fail with ERR_CONFLICT and have no effect. */
function isMade(transaction: Promise<unknown>): Promise<boolean> {
  return transaction.then(
    () => true,
    (error: unknown) => {
      expect(error).toMatchObject({ code: "ERR_CONFLICT" });
      return false;
    },
  );
}

describe("cache.transaction", () => {
  test("makes all of its changes", async () => {
    await one.set("gone", 1);
    await one.set("counter", 5);

    const result = await one.transaction(async (tx) => {
      await tx.set("made", { is: "new" });
      const isDeleted = await tx.delete("gone");
      return [
        isDeleted,
        await tx.delete("never there"),
        await tx.increment("counter", 2),
        await tx.get("made"),
      ];
    });

    expect(result).toEqual([true, false, 7, { is: "new" }]);
    expect(await other.getMany(["made", "gone", "counter"])).toEqual([{ is: "new" }, undefined, 7]);
  });

  test("makes none when its function throws", async () => {
    await one.set("stock", 0);

    const sale = one.transaction(async (tx) => {
      await tx.set("order", 1);
      if ((await tx.increment("stock", -1)) < 0) throw new Error("sold out");
    });

    await expect(sale).rejects.toThrow("sold out");
    expect(await one.getMany(["order", "stock"])).toEqual([undefined, 0]);
  });

  test("shows every reader the same sum during concurrent transfers", async () => {
    const accounts = Array.from({ length: 6 }, (_, index) => `account:${index}`);
    await one.setMany(accounts.map((key) => ({ key, value: 100 })));
    const sums = new Set<number>();
    let [moves, isOver] = [0, false];
    const look = async (cache: Cache) => {
      while (!isOver) {
        const reading = cache.transaction((tx) => Promise.all(accounts.map((key) => tx.get<number>(key))));
        if (await isMade(reading))
          sums.add((await reading).reduce<number>((sum, value) => sum + Number(value), 0));
      }
    };
    const move = async (cache: Cache, by: number) => {
      for (let round = 0; round < 50; round++) {
        const [from, to] = [accounts[(round * by) % 6]!, accounts[(round * by + by) % 6]!];
        const moving = cache.transaction(async (tx) => {
          await tx.increment(from, -by);
          await tx.increment(to, by);
        });
        if (await isMade(moving)) moves++;
      }
    };

    const looking = [look(one), look(other)];
    await Promise.all([move(one, 1), move(other, 2), move(one, 5), move(other, 7)]);
    isOver = true;
    await Promise.all(looking);

    expect([...sums]).toEqual([600]);
    expect(moves).toBeGreaterThan(0);
  });

  test("loses no increment that others make meanwhile", async () => {
    await one.setMany([
      ["shared", 0],
      ["beside", 0],
    ]);

    const increments = Array.from({ length: 50 }, (_, index) => [one, other][index % 2]!.increment("shared"));
    const transactions = Array.from({ length: 20 }, (_, index) =>
      [one, other][index % 2]!.transaction(async (tx) => {
        await tx.increment("shared");
        await tx.increment("beside");
      }),
    );
    const [outcomes] = await Promise.all([Promise.all(transactions.map(isMade)), ...increments]);

    const made = outcomes.filter(Boolean).length;
    expect(made).toBeGreaterThan(0);
    expect(await one.getMany(["shared", "beside"])).toEqual([50 + made, made]);
  });
});
