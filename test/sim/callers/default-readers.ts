// Adds default reads (`read: "one"`) to every scenario. Some acknowledged writes of plain keys are read back,
// at once or seconds later, through any of the clients that have made calls recently. These reads have their
// own history, so a scenario's checks of its own calls do not see them.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { History, type Recorded } from "../checkers/history.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const READ_CHANCE = 0.3;
const DELAYS_MS = [0, 5, 200, 3_000, 30_000];
const RECENT_CALLS = 20;
const TIMEOUT_MS = 1_000;

/** The state of the cluster when a read began. */
export interface Circumstances {
  /** The key's preference list in the ring of each running node. */
  readonly lists: readonly (readonly string[])[];
  /** A cluster that has given way counts until the winner has heard of all its changes. */
  readonly clusters: number;
}

export class DefaultReaders {
  readonly history = new History();
  readonly circumstances = new Map<Recorded, Circumstances>();
  readonly #world: World;
  readonly #chance: Prng;

  constructor(world: World) {
    this.#world = world;
    this.#chance = prngFor(world.seed, "default readers");
  }

  follow({ operation }: Recorded): void {
    if (!/-r\d+$/.test(operation.key) || operation.f === "get") return;
    if (!this.#chance.chance(READ_CHANCE)) return;
    this.#world.queue.after(this.#chance.float() * this.#chance.pick(DELAYS_MS)!, () =>
      this.#read(operation.key),
    );
  }

  #read(key: string): void {
    const world = this.#world;
    const host = this.#chance.pick(world.history.operations.slice(-RECENT_CALLS))?.host ?? "";
    const client = world.clients.get(host);
    if (client?.isResponsive !== true) return;
    const operation = { f: "get", key, read: "one" } as const;
    const recorded = this.history.begin(host, host, operation, world.nowMs);
    this.circumstances.set(recorded, this.#circumstancesOf(key));
    client.call(operation, TIMEOUT_MS, (settled) => this.history.end(recorded, settled, world.nowMs));
  }

  #circumstancesOf(key: string): Circumstances {
    const { running, rings } = this.#world;
    return {
      lists: running.map(({ ringId }) => rings.replicasOf(ringId, key)),
      clusters: new Set(
        running.flatMap(({ clusterId, isMerging }) => (isMerging ? "loser" : clusterId || [])),
      ).size,
    };
  }
}
