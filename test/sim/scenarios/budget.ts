// Stores that fill with what cannot be evicted (`src/core/store/unevictable-budget.ts`).

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { LOCK_KEPT_MS, withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { isPrepared } from "../../../src/core/store/entry.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { type Commit, isPinnedKey, PinnedKeys, STAYS_USABLE, STORE_BYTES } from "../callers/pinned-keys.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { SpecialOperation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

/** Nodes write snapshots only when they stop. */
const SMALL_STORES = { storeBytesMax: STORE_BYTES, pins: isPinnedKey, snapshotEveryMs: 1e9 } as const;
const SETTLED_MS_MAX = 60_000;
/** Long keys fill a store with few calls. */
const KEY_BYTES = 900;

export const batchedCommits: Scenario = {
  name: "batched-commits",
  title:
    "Commits of many pinned keys run in batches through crashes, restarts and ring changes: each is whole or absent, and one that cannot fit writes nothing.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ ...SMALL_STORES, network: { delayMs: chance.pick([0.5, 5])! } });
    world.bootCluster(3 + chance.below(2));
    const pinned = new PinnedKeys(world, 2_000 + chance.below(4_000));
    pinned.fill();
    checkRefusedWhole(world, pinned);
    for (let round = 0; round < 4; round++) {
      const keys = chance.shuffled(pinned.keys).slice(0, pinned.keys.length * (0.2 + 0.5 * chance.float()));
      const commit = pinned.commit(chance.pick(world.running)!, keys, chance.chance(0.3));
      world.run((chance.float() * keys.length * world.network.profile.delayMs) / 2);
      chance.pick([crashOne, pauseOne, restartAll, changeRing])!(world, chance);
      world.awaitSettled("the cluster to come to rest", SETTLED_MS_MAX);
      awaitEnded(world, commit);
      pinned.check(commit);
      pinned.checkUsable();
      pinned.fill();
    }
  },
};

/** Rewriting a whole quota needs twice the quota. */
function checkRefusedWhole(world: World, pinned: PinnedKeys): void {
  world.onSent = (message) => {
    if (message.kind === "decide" && isPrepared(message.entry))
      throw new Violation("a commit that cannot fit writes nothing", `${message.entry.key} is prepared`);
  };
  const [fullest] = world.running.toSorted(
    (a, b) => b.status!.store.pinnedBytes! - a.status!.store.pinnedBytes!,
  );
  const commit = pinned.commit(fullest!, pinned.keys, false);
  world.await("the refusal", () => commit.reply !== undefined, 1_000);
  world.onSent = () => {};
}

function awaitEnded(world: World, commit: Commit): void {
  const isLocked = (key: string): boolean =>
    world.running.some(({ store }) => isPrepared(store!.head(slotOfKey(key), key) ?? { expiresAt: 0 }));
  world.runUntil(() => commit.reply !== undefined, 3_000);
  world.await("the write intents to end", () => ![...commit.values.keys()].some(isLocked), 30_000);
  const { reply } = commit;
  world.count(
    `sim: commit ${reply?.kind === "written" ? reply.outcome : reply?.kind === "failed" ? reply.code : "cut short"}`,
  );
}

const LOCK = withMetadata(new Uint8Array(2_000), VALUE_FORMAT.bytes, {
  ...{ staleMs: 0, loadMs: 0, tags: [] },
  isEvictionExempt: true,
});

const FILLERS: Readonly<Record<string, (key: string) => SpecialOperation>> = {
  locks: (key) => ({
    f: "write",
    key,
    change: {
      type: "set",
      value: LOCK,
      format: 0,
      ttlMs: LOCK_KEPT_MS + 1_000,
      condition: "absent",
      ifVersion: 0,
    },
  }),
  records: (key) => ({
    f: "commit",
    key: recordKeyOf(key),
    isWriting: true,
    items: [{ key: key.trim(), ifVersion: 0, value: "1" }],
  }),
  placeholders: (key) => ({ f: "claim", key, waitMs: 0, isEarly: false }),
};

export const fullBudget: Scenario = {
  name: "full-budget",
  title:
    "Locks, commit records, placeholders or the copies of a scale-down fill stores beside pinned keys: sets and deletes go on, and restarts lose nothing.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const filler = [undefined, ...Object.values(FILLERS)][seed % 4];
    const world = make({ ...SMALL_STORES, node: { replicas: filler === undefined ? 2 : 3 } });
    world.bootCluster(filler === undefined ? 4 : 3);
    const pinned = new PinnedKeys(world, 2_000 + chance.below(4_000));
    pinned.fill();
    if (filler === undefined) scaleDown(world, pinned);
    else flood(pinned, filler);
    pinned.checkUsable();
    restartAll(world, chance);
    world.await(
      "the nodes to be ready",
      () => world.statuses.every(({ isReady }) => isReady),
      SETTLED_MS_MAX,
    );
    pinned.check();
    if (filler !== undefined) {
      chance.pick([crashOne, changeRing])!(world, chance);
      world.awaitSettled("the cluster to come to rest", SETTLED_MS_MAX);
    }
    pinned.checkUsable();
    pinned.check();
  },
};

/** Makes calls until one is refused, or they have sent more than the stores have room for. */
function flood(pinned: PinnedKeys, filler: (key: string) => SpecialOperation): void {
  for (let count = 0; count * KEY_BYTES < 0.6 * STORE_BYTES; ) {
    const results = pinned.call(Array.from({ length: 4 }, () => filler(`k${count++}`.padEnd(KEY_BYTES))));
    const failed = results.filter((result) => !result.ok);
    if (failed.some(({ code }) => code !== "ERR_FULL"))
      throw new Violation(STAYS_USABLE, JSON.stringify(failed));
    if (failed.length > 0) return;
  }
}

/** Two of four nodes leave, although the others may have no room. A small commit must still delete. */
function scaleDown(world: World, pinned: PinnedKeys): void {
  for (const id of ["n4", "n3"]) {
    world.node(id).leave();
    if (!world.runUntil(() => !world.node(id).isRunning, 5_000)) world.count("sim: scale-down without room");
  }
  const commit = pinned.commit(world.node("n1"), pinned.keys.slice(0, 2), true);
  awaitEnded(world, commit);
  if (commit.reply?.kind !== "written") throw new Violation(STAYS_USABLE, JSON.stringify(commit.reply));
  pinned.check(commit);
}

function crashOne(world: World, chance: Prng): void {
  const node = chance.pick(world.running)!;
  world.crash(node.id, chance.chance(0.5));
  if (chance.chance(0.5)) node.disk.length = 0;
  world.run(chance.below(3_000));
  world.restart(node.id);
}

function pauseOne(world: World, chance: Prng): void {
  const ms = chance.below(3_000);
  world.pause(chance.pick(world.running)!.id, ms);
  world.run(ms);
}

/** The longer pause outlasts commit records. */
function restartAll(world: World, chance: Prng): void {
  const ids = world.running.map(({ id }) => id);
  for (const id of ids) world.stop(id);
  world.run(chance.pick([10, 150_000])!);
  for (const id of ids) world.startNode(id, { isFounder: false, seeds: ids.map((each) => `${each}:7400`) });
}

function changeRing(world: World, chance: Prng): void {
  if (world.running.length === 3) {
    world.startNode(`n${world.nodes.size + 1}`);
    return;
  }
  const node = chance.pick(world.running)!;
  node.leave();
  world.await(`${node.id} to leave`, () => !node.isRunning, SETTLED_MS_MAX);
}
