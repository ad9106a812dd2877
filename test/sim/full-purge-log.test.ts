// The limit of the purge log (docs/api/limits.md, "Node memory"). n1 holds a value and is cut off. n3 lacks
// the value, and drops more tombstones of its slot than it can log. If n2 then loses its data, nothing shows
// whether n3 has missed the write, or has dropped the tombstone of a later delete.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { callAll } from "./callers/load.ts";
import { changingMessages } from "./mutants/purge-mutants.ts";
import type { Operation } from "./world/client-adapter.ts";
import { World } from "./world/world.ts";

const KEY = "k-r0";
const SET = { f: "set", value: "acknowledged", write: "quorum", ttlMs: 0, condition: "none" } as const;
/** The scaled-down log holds 256 purges. */
const [FEW, MANY] = [50, 400];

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
  // Repair is held back, so that n3 does not receive the value before its log is full.
  let isRepairHeld = true;
  const createNode = changingMessages((message) => {
    const isRepair =
      message.kind === "pull" || (message.kind === "replicate" && message.purpose !== "client");
    return isRepairHeld && isRepair && world.history.operations.length > 0 ? undefined : message;
  });
  const options = {
    seed: 1,
    isFull: false,
    hasDefaultReaders: false,
    tombstoneShare: 1e-9,
    createNode,
  };
  const world: World = new World({ ...options, hashes: await loadHashes() });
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
    world.run(1_000);
    return heal;
  };
  const others = Array.from({ length: row.purges }, (_, index) => `{${KEY}}${index}`);
  const remove = (key: string): Operation => ({ f: "delete", key, write: "quorum" });
  whileCutOff("n3", [{ ...SET, key: KEY }])();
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
  const [read] = callAll(world, client, [{ f: "get", key: KEY, read: "quorum" }]);

  const isMiss = row.found === "nothing";
  expect([read?.type, read?.value]).toEqual(["ok", isMiss ? undefined : SET.value]);
  if (row.purges === FEW || isMiss) expect(world.unproven.of(KEY).length > 0).toBe(isMiss);
});
