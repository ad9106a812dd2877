// Clients with long timeouts lose their replies and are cut off. When they retry, other writes have
// overflowed the deduplication tables, or transaction records have expired.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { CollectionCallers } from "../callers/collection-callers.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const TIMEOUT_MS = 150_000;
/** Longer than a transaction record is kept. */
const LONG_OUTAGE_MS = 125_000;
const CUT_OFF = ["c1", "collector1", "teller1"];

export const lateRetries: Scenario = {
  name: "late-retries",
  title:
    "Clients retry writes after outages of seconds or minutes, when replicas have forgotten them: none is applied twice.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const replication = { operationsMax: chance.pick([100, 400, 16_384])! };
    const world = make({
      hasNearReaders: false,
      isFull: false,
      network: { delayMs: 5 },
      node: { replication },
    });
    world.bootCluster(chance.pick([3, 4])!);
    for (const name of ["c1", "c2"]) world.startClient(name);
    const weights = { get: 1, set: 1, increment: 2, ownIncrement: 1, change: 2 };
    const workload = world.startWorkload({
      callers: 8,
      keys: 2,
      pauseMs: 30,
      timeoutMs: TIMEOUT_MS,
      weights,
    });
    const collections = new CollectionCallers(world);
    world.startTransfers();
    const transfers = world.transfers!; // just started
    for (const callers of [collections, transfers]) callers.timeoutMs = TIMEOUT_MS;

    for (let round = 0; round < 2; round++) {
      world.healAll();
      world.run(1_500 + chance.below(500));
      commitOnce(world, `once${round}`);
      cutOff(world, chance.pick([0, 0, 1_000, 13_000])!);
      world.run(1_000 + chance.below(3_000));
    }
    for (const callers of [workload, collections, transfers]) callers.stop();
    if (chance.chance(0.5)) world.run(LONG_OUTAGE_MS);
    world.healAll();

    world.await("every edit to settle", () => collections.active === 0, TIMEOUT_MS);
    world.drainWorkloads(TIMEOUT_MS);
    collections.check();
    finish(world);
  },
};

/** Commits a new key. After a conflict the SDK runs a transaction again, so the key must then be absent. */
function commitOnce(world: World, key: string): void {
  const items = [{ key, ifVersion: 0, value: "committed" }];
  const commit = { f: "commit", key: recordKeyOf(key), isWriting: true, items } as const;
  world.clients.get("c1")?.call(commit, TIMEOUT_MS, (result) => {
    const values = world.running.map(({ store }) => store?.peek(slotOfKey(key), key)?.value);
    const isCommitted = values.some((value) => new TextDecoder().decode(value) === "committed");
    if (isCommitted && result.ok && result.outcome === false)
      throw new Violation("applied once", `the transaction on ${key} committed, and reported a conflict`);
  });
}

/** Loses replies, then disconnects the clients. For `outageMs`, the nodes cannot reach each other either. */
function cutOff(world: World, outageMs: number): void {
  const ids = [...world.nodes.keys()];
  world.cut(ids, CUT_OFF, true);
  // Each node reaches only one peer of a trio and hears only the other, which leaves writes on one replica.
  const heals = outageMs === 0 ? [] : ids.map((id, index) => world.cut([id], [ids.at(index - 1)!], true));
  world.run(100);
  world.cut(ids, CUT_OFF);
  if (outageMs > 0) heals.push(world.partition(...ids.map((id) => [id])));
  world.run(outageMs);
  for (const heal of heals) heal();
}
