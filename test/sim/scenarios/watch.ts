// Clients watch keys on full stores during a series of faults. The watchers are checked after each fault, so
// that a gap reported later cannot excuse an event that was missed earlier.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { NO_NEEDLESS_GAP, VersionLog, Watchers } from "../callers/watchers.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import { type FaultKind, scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { ObservedStore } from "../world/observed-store.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const ROUNDS = 4;
const CLUSTER_FAULTS: readonly FaultKind[] = [
  ...(["crash", "powerOff", "partition", "join", "leave"] as const),
  ...(["pause", "oneWay", "flaky", "slow", "reset"] as const),
];
/** The time a watcher gets to catch up. A lost poll times out after 7 s, and then it must resubscribe. */
const NOTICED_MS_MAX = 12_000;

export const watch: Scenario = {
  name: "watch",
  title:
    "Clients watch keys on full stores during crashes, partitions and ring changes: each change is reported in order for its key, or a gap is.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const versions = new VersionLog();
    class RecordingStore extends ObservedStore {
      override merge(...call: Parameters<ObservedStore["merge"]>): ReturnType<ObservedStore["merge"]> {
        versions.add(call[1], world.nowMs);
        return super.merge(...call);
      }
    }
    const network = { mode: chance.pick(["stream", "datagram"] as const)! };
    const world: World = make({ isFull: true, Store: RecordingStore, hasNearReaders: false, network });
    world.bootCluster(3 + chance.below(3));
    world.startClient("c1");
    world.startWorkload({ name: "w", callers: 1, keys: 2, pauseMs: 200 });
    world.run(1_000);
    const watchers = new Watchers(world, versions);

    watchers.whileWriting(() => world.run(2_000));
    watchers.check(1_000);
    if (watchers.lastGapMs > 0) throw new Violation(NO_NEEDLESS_GAP, `a gap at ${watchers.lastGapMs} ms`);
    for (let round = 0; round < ROUNDS; round++) {
      watchers.whileWriting(() => {
        world.run(300);
        disturb(world, watchers, chance);
        world.awaitSettled("the cluster to recover", 120_000);
        world.run(500);
      });
      watchers.check(NOTICED_MS_MAX);
    }
    watchers.stop();
    finish(world);
  },
};

/** Applies one fault, and returns when it is over. */
function disturb(world: World, watchers: Watchers, chance: Prng): void {
  const node = chance.pick(world.running)!.host;
  const kind = chance.pick(["bypass", "bypass", "watcher", ...CLUSTER_FAULTS] as const)!;
  const ms = 100 + 4_000 * chance.float() ** 2;
  if (kind === "bypass") {
    // The watchers still reach a node that misses writes, too briefly for it to be suspected.
    const others = [...world.running, ...watchers.writers].map(({ host }) => host);
    const heal = world.cut(
      others.filter((host) => host !== node),
      [node],
      true,
    );
    world.run(400 + chance.below(200));
    heal();
  } else if (kind === "watcher") {
    const heal = world.cut(
      watchers.processes.map(({ host }) => host),
      [node],
    );
    world.run(ms);
    heal();
  } else {
    const [pick, other, strength] = [chance.float(), chance.float(), chance.float()];
    const end = scheduleFaults(world, [{ kind, atMs: 0, ms, pick, other, strength }]);
    world.run(ms + 100);
    end();
  }
}
