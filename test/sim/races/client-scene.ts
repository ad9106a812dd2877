// Three nodes and two SDK clients on virtual time, for tests of what one client's calls do to each other.

import type { Cache } from "../../../src/client/cache.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { SimulatedApplication } from "../virtual/application.ts";
import { advance, complete, seedRandomness } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { World, type WorldOptions } from "../world/world.ts";

export type Scene = Awaited<ReturnType<typeof startScene>>;

export async function startScene({
  seed = 1,
  nodes = 3,
  ...more
}: Partial<WorldOptions> & { readonly nodes?: number } = {}) {
  seedRandomness(prngFor(seed, "library"));
  const world = new World({ seed, hashes: await loadHashes(), codec: WIRE_CODEC, isFull: false, ...more });
  world.bootCluster(nodes);
  const clientOf = (name: string) => {
    const application = new SimulatedApplication(name, world);
    const cache = application.connect();
    return <T>(work: (cache: Cache) => Promise<T>) => complete(application, () => work(cache));
  };
  const [own, other] = [clientOf("own"), clientOf("other")];
  const wait = (ms: number) => advance(world.queue, ms);
  await wait(500);
  const msOf = async (work: () => Promise<unknown>) => {
    const startMs = world.nowMs;
    await work();
    return world.nowMs - startMs;
  };
  const ids = world.running.map(({ id }) => id);
  return { world, own, other, wait, msOf, cutOwn: () => world.cut(["own"], ids) };
}
