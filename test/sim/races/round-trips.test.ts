// Redis commands on busy and deleted keys, counted in round trips. Most enter at a node without a copy.

import { expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { send } from "../../support/redis-words.ts";
import { enter } from "../virtual/runtime.ts";
import { setTimeout } from "../virtual/timers.ts";
import { RaceCluster } from "./cluster.ts";

const ROUND_TRIP_MS = 1;
const hashes = await loadHashes();

type Commands = readonly (readonly string[])[];

const times = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index));

async function start() {
  const cluster = await RaceCluster.start({ write: "quorum", replicas: 3, ahead: "r1", seed: 1 }, { hashes });
  const [reader] = cluster.callers;
  // The replicas are close to each other, so a busy key changes during each read.
  cluster.world.network.slowDown(cluster.node("out").id, ROUND_TRIP_MS / 2);
  const tripsOf = async (commands: Commands): Promise<number> => {
    const sinceMs = cluster.world.nowMs;
    expect(await cluster.perform(reader, () => send(reader.connections.out, ...commands))).not.toMatch(/^-/m);
    return (cluster.world.nowMs - sinceMs) / ROUND_TRIP_MS;
  };
  return { cluster, tripsOf, key: `${cluster.nextPrefix()}a` };
}

test("A pipeline of 200 reads of a busy counter, between others, takes no round trip for each", async () => {
  const { cluster, tripsOf, key } = await start();
  let [isOver, writes] = [false, 0];
  for (const { process, connections } of cluster.callers)
    void enter(process, async () => {
      for (; !isOver; writes++) await send(connections.r1, ["incr", key]);
    });
  await cluster.wait(1);

  const trips = await tripsOf(times(400, (index) => ["get", index % 2 === 0 ? key : `other${index}`]));
  const writesBefore = writes;
  await cluster.wait(5);
  isOver = true;

  expect(trips).toBeLessThan(25);
  expect(writes).toBeGreaterThan(writesBefore);
});

test.each([
  ["ZREVRANK", 10, (index: number) => ["zrevrank", `member-${index * 7}`]],
  ["ZCOUNT", 10, (index: number) => ["zcount", String(index), String(index * 7)]],
  ["SPOP", 40, () => ["spop"]],
])("A MULTI of 100 %s on a large collection takes under %i round trips", async (name, tripsMax, wordsOf) => {
  const { tripsOf, key } = await start();
  const members = times(10_000, (index) => [String(index), `member-${index}`]).flat();
  await tripsOf([[name === "SPOP" ? "sadd" : "zadd", key, ...members]]);

  const commands = times(100, (index) => wordsOf(index).toSpliced(1, 0, key));

  expect(await tripsOf([["multi"], ...commands, ["exec"]])).toBeLessThan(tripsMax);
});

test("A MULTI of 100 SPOP on a busy set commits when its round trips outlast a reservation", async () => {
  const { cluster, tripsOf, key } = await start();
  await tripsOf([["sadd", key, ...times(20_000, (index) => `member-${index}`)]]);
  cluster.world.network.slowDown(cluster.node("out").id, 5);
  const [, { process, connections }] = cluster.callers;
  let isOver = false;
  void enter(process, async () => {
    for (let count = 0; !isOver; count++) {
      await send(connections.r1, ["sadd", key, `new-${count}`]);
      await new Promise<void>((resolve) => setTimeout(resolve, 5));
    }
  });

  const trips = await tripsOf([["multi"], ...times(100, () => ["spop", key]), ["exec"]]);
  isOver = true;

  expect(trips * ROUND_TRIP_MS).toBeLessThan(1_000);
});

test("A pipeline of writes takes no longer while the pipelines of other keys conflict", async () => {
  const { cluster, tripsOf, key } = await start();
  const increments = (name: string) => times(10, (index) => ["incr", `${key}${name}${index}`]);
  const quietTrips = await tripsOf(increments("own"));
  const [, near, far] = cluster.callers;
  let isOver = false;
  for (const [process, connection] of [
    [near.process, near.connections.r1],
    [far.process, far.connections.out],
  ] as const)
    void enter(process, async () => {
      while (!isOver) await send(connection, ...increments("shared"));
    });
  await cluster.wait(30);

  const trips = await tripsOf(increments("own"));
  isOver = true;

  expect(trips).toBeLessThan(quietTrips + 1);
});

// Some long pipelines lose to a rival that has never conflicted, and then take the turn of the whole cluster.
test.each([
  [10, 3],
  [60, 6],
])(
  "Two pipelines of %i shared writes take under %i times as long beside 20 pairs on other keys",
  async (length, factor) => {
    const { cluster } = await start();
    const slowestOf = async (pairCount: number): Promise<number> => {
      const prefix = cluster.nextPrefix();
      let slowestMs = 0;
      const run = async (pair: number, side: number): Promise<void> => {
        const connection = cluster.connect(
          cluster.callers[0].process,
          cluster.node(side === 0 ? "r1" : "out"),
        );
        const commands = times(length, (index) => ["incr", `${prefix}${pair}:${index % 10}`]);
        for (let round = 0; round < 3; round++) {
          const sinceMs = cluster.world.nowMs;
          expect(await send(connection, ...commands)).not.toMatch(/^-/m);
          slowestMs = Math.max(slowestMs, cluster.world.nowMs - sinceMs);
          await new Promise<void>((resolve) => setTimeout(resolve, 5));
        }
      };
      await cluster.perform(cluster.callers[0], () =>
        Promise.all(times(2 * pairCount, (index) => run(index >> 1, index & 1))),
      );
      return slowestMs;
    };

    const [aloneMs, besideMs] = [await slowestOf(1), await slowestOf(21)];

    expect(besideMs).toBeLessThan(factor * aloneMs);
  },
);

test.each([1, 2])("A MULTI that only reads takes no second attempt for a key after %i DEL", async (count) => {
  const { cluster, key } = await start();
  const [caller] = cluster.callers;
  const msOf = async (...commands: Commands): Promise<number> => {
    const sinceMs = cluster.world.nowMs;
    await cluster.perform(caller, () => send(caller.connections.replica, ...commands));
    return cluster.world.nowMs - sinceMs;
  };
  const read = [["multi"], ["get", key], ["get", `${key}2`], ["exec"]];
  const unwrittenMs = await msOf(...read);
  for (const words of [["set", key, "v"], ...times(count, () => ["del", key])]) await msOf(words);
  await cluster.wait(5);

  expect(await msOf(...read)).toBeLessThan(1.3 * unwrittenMs);
});
