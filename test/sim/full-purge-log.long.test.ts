// The limit of the purge log (docs/api/limits.md, "Node memory"). n1 holds a value and is cut off. n3 lacks
// the value, and drops more tombstones of its slot than it can log. If n2 then loses its data, nothing shows
// whether n3 has missed the write, or has dropped the tombstone of a later delete.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { callAll } from "./callers/load.ts";
import { changingMessages } from "./mutants/purge-mutants.ts";
import type { Operation } from "./world/client-adapter.ts";
import type { ClientProcess } from "./world/client-process.ts";
import { World } from "./world/world.ts";

const KEY = "k-r0";
const SET = { f: "set", value: "acknowledged", write: "quorum", ttlMs: 0, condition: "none" } as const;
/** The scaled-down log holds 256 purges. */
const [FEW, MANY] = [50, 400];

type Row = { purges: number; losesHolder: boolean; isDeleted: boolean };

/** Plays the sequence above with the entry that `write` stores, until five seconds after the last fault. */
async function play(row: Row, write: (world: World, client: ClientProcess) => void) {
  // Repair is held back, so that n3 does not receive the value before its log is full.
  let isRepairHeld = false;
  const createNode = changingMessages((message) => {
    const isRepair =
      message.kind === "pull" || (message.kind === "replicate" && message.purpose !== "client");
    return isRepairHeld && isRepair ? undefined : message;
  });
  const options = {
    seed: 1,
    isFull: false,
    hasDefaultReaders: false,
    tombstoneShare: 1e-9,
    createNode,
  };
  const world = new World({ ...options, hashes: await loadHashes() });
  world.bootCluster(3);
  const client = world.startClient("c1");
  const whileCutOff = (id: string, ...batches: Operation[][]) => {
    const heal = world.partition(
      [id],
      ["n1", "n2", "n3", "c1"].filter((host) => host !== id),
    );
    world.run(3_000);
    for (const batch of batches)
      expect(callAll(world, client, batch).filter(({ type }) => type !== "ok")).toEqual([]);
    if (batches.length > 0) world.run(1_000);
    return heal;
  };
  const others = Array.from({ length: row.purges }, (_, index) => `{${KEY}}${index}`);
  const remove = (key: string): Operation => ({ f: "delete", key, write: "quorum" });
  const healFirst = whileCutOff("n3");
  isRepairHeld = true;
  write(world, client);
  world.run(1_000);
  healFirst();
  const heal = whileCutOff(
    "n1",
    row.isDeleted ? [remove(KEY)] : [],
    others.map((key) => ({ ...SET, key })),
    others.map(remove),
  );

  // n1 reconnects to n2 before it can ask n3.
  const healLast = world.cut(["n1"], ["n3"]);
  heal();
  world.run(2_000);
  if (row.losesHolder) world.crash("n2");
  healLast();
  isRepairHeld = false;
  if (row.losesHolder) world.restart("n2");
  world.run(5_000);
  return { world, client };
}

test.each([
  { found: "the value", when: "the log is not full", purges: FEW, losesHolder: true, isDeleted: false },
  { found: "the value", when: "a quorum holds it", purges: MANY, losesHolder: false, isDeleted: false },
  {
    found: "nothing",
    when: "the full log has dropped its delete",
    purges: MANY,
    losesHolder: true,
    isDeleted: true,
  },
  {
    found: "nothing",
    when: "the log is full and a holder is lost",
    purges: MANY,
    losesHolder: true,
    isDeleted: false,
  },
])("a quorum get of a key that a replica lacks returns $found when $when", async (row) => {
  const { world, client } = await play(row, (world, client) =>
    expect(callAll(world, client, [{ ...SET, key: KEY }])).toMatchObject([{ type: "ok" }]),
  );

  const [read] = callAll(world, client, [{ f: "get", key: KEY, read: "quorum" }]);

  const isMiss = row.found === "nothing";
  expect([read?.type, read?.value]).toEqual(["ok", isMiss ? undefined : SET.value]);
  if (row.purges === FEW || isMiss) expect(world.unproven.of(KEY).length > 0).toBe(isMiss);
});

test.each([
  ["is held", false],
  ["was released", true],
])(
  "taking a lock fails until its lease is over when no replica can tell that it %s",
  async (_, isDeleted) => {
    const take = (world: World, client: ClientProcess) => {
      const state = { holder: "a", leaseMs: 60_000, beat: 1, beatAt: 0, token: 0, as: "", waiting: [] };
      let answer: unknown;
      client.call({ f: "lock", key: KEY, request: { kind: "write", state, version: 0 } }, 3_000, (result) => {
        answer = result;
      });
      world.await("the lock's answer", () => answer !== undefined, 6_000);
      return answer;
    };
    const GRANTED = { ok: true, lock: { isStored: true } };

    const { world, client } = await play({ purges: MANY, losesHolder: true, isDeleted }, (world, client) =>
      expect(take(world, client)).toMatchObject(GRANTED),
    );

    expect(take(world, client)).toMatchObject({ ok: false });
    world.run(60_000);
    expect(take(world, client)).toMatchObject(GRANTED);
  },
);
