// Entries that nobody writes again are copied by ring changes, so only their copies can keep them correct.

import { Invalidators } from "../callers/invalidators.ts";
import { callAll } from "../callers/load.ts";
import { findDivergence } from "../checkers/convergence.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation } from "../world/client-adapter.ts";
import { prngFor } from "../world/randomness.ts";

/** Longer than both ring changes usually take. */
const TTL_MS = 20_000;
const KEYS = Array.from({ length: 60 }, (_, index) => `copied-${index % 2 === 0 ? "r" : "t"}${index}`);

export const copiedEntries: Scenario = {
  name: "copied-entries",
  title:
    "A node joins and a dead one is removed, each by a pre-copy from one source: writes that this source missed are kept, and the copies expire and are invalidated.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make({ hasNearReaders: false, node: { membership: { deadGraceMs: 3_000 } } });
    world.bootCluster(3 + chance.below(2));
    const client = world.startClient("c1");
    const invalidators = new Invalidators(world);
    const rows = invalidators.fill(24);
    if (chance.chance(0.3)) invalidators.invalidate(rows.splice(0, 6), client);
    const write = (round: number): void => {
      const keys = KEYS.filter(() => round === 0 || chance.chance(0.3));
      const setOf = (key: string): Operation => {
        const ttlMs = key.includes("-t") ? TTL_MS : 0;
        return { f: "set", key, value: `${key}:${round}`, write: "quorum", ttlMs, condition: "none" };
      };
      callAll(world, client, keys.map(setOf));
    };
    /** One source misses writes while the ring change is planned. */
    const writeWithoutOne = (round: number): void => {
      const behind = chance.pick(world.running)!.id;
      const others = world.running.map(({ id }) => id).filter((id) => id !== behind);
      world.cut([behind], ["c1", ...others]);
      write(round);
      world.healAll();
    };
    write(0);

    writeWithoutOne(1);
    world.startNode("joiner");
    world.awaitSettled("the join", 60_000);
    write(2);
    const count = world.running.length;
    world.crash(chance.pick(world.running)!.id);
    const isRemoved = (): boolean =>
      world.running.every(({ view }) => view?.ring?.members.length === count - 1);
    world.await("the removal of the dead node", isRemoved, 60_000);
    world.awaitSettled("the removal to settle", 60_000);

    invalidators.invalidate(rows.slice(0, 9), client);
    world.run(TTL_MS);
    const diverged = findDivergence(world, KEYS);
    if (diverged.length > 0) throw new Violation("convergence", diverged.join("\n"));
    finish(world);
    invalidators.checkAll();
  },
};
