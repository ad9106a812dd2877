// The steps and checks that the recovery scenarios share. Users have sessions, half of them log out during an
// incident, and afterwards the sessions are read. No check is relaxed because a recovery has happened.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { callAll, loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded, type Recorded } from "../checkers/history.ts";
import { checkNoStaleReads } from "../checkers/registers.ts";
import { Violation } from "../checkers/violation.ts";
import type { Operation } from "../world/client-adapter.ts";
import { Platform, type PlatformOptions } from "../world/platform.ts";
import type { World } from "../world/world.ts";

const SESSIONS = 24;
/** The lease outlasts a recovery, so a holder still has its lock after the lock's entry is lost. */
const LEASE_MS = 20_000;

export class Incident {
  readonly world: World;
  readonly chance: Prng;
  readonly platform: Platform;
  /** The slots in which a logout was attempted. The other sessions were never changed. */
  readonly #touched = new Set<number>();

  constructor(world: World, chance: Prng, options: PlatformOptions) {
    this.world = world;
    this.chance = chance;
    this.platform = new Platform(world, options);
  }

  /** Waits for the started instances to form a cluster, stores the sessions, and starts the lock users. */
  begin({ hasLockers = true } = {}): string[] {
    this.platform.awaitService("the first instances");
    loadKeys(this.world, this.platform.anyClient, SESSIONS, "all");
    if (hasLockers) this.world.startLockers(LEASE_MS, LEASE_MS);
    this.pass(2_000);
    return this.chance.shuffled(this.platform.instances);
  }

  /** Lets between half of `ms` and all of it pass. */
  pass(ms: number): void {
    this.world.run(ms / 2 + this.chance.below(ms / 2));
  }

  /** Deletes every other session through this instance. A delete may fail. */
  logOut(id: string): void {
    const deletes = Array.from({ length: SESSIONS / 2 }, (_, index): Operation => {
      return { f: "delete", key: `keep-r${2 * index}`, write: "quorum" };
    });
    for (const { key } of deletes) this.#touched.add(slotOfKey(key));
    callAll(this.world, this.world.clients.get(`app-${id}`)!, deletes);
  }

  /** Runs `change`, and checks that no call of these instances fails meanwhile. */
  withoutFailedCalls(ids: readonly string[], change: () => void): void {
    const { operations } = this.world.history;
    const before = operations.length;
    change();
    const isFailed = ({ type, host }: Recorded) =>
      type !== "ok" && type !== "open" && ids.some((id) => host === `app-${id}`);
    const failed = operations.slice(before).find(isFailed);
    if (failed !== undefined) throw new Violation("a healthy side fails no call", describeRecorded(failed));
  }

  /** Heals the network, waits for one cluster, and checks every read of the run. */
  end({ keepsSessions, withinMs }: { readonly keepsSessions: boolean; readonly withinMs?: number }): void {
    const { world, platform } = this;
    world.healAll();
    platform.awaitService("one cluster after the incident", withinMs);
    world.drainWorkloads();
    const misses = readLoadedKeys(world, platform.anyClient, { count: SESSIONS, read: "quorum" });
    const failed = misses.find(({ type }) => type !== "ok");
    if (failed !== undefined) throw new Violation("liveness", describeRecorded(failed));
    const registers = [...world.history.byKey()].filter(([key]) => /^(?:w|keep)-r/.test(key));
    checkNoStaleReads("no old value is read", new Map(registers), {
      isWriteBinding: () => true,
      isReadBound: ({ value }) => value !== undefined,
    });
    const lost = misses.find(({ operation }) => !this.#touched.has(slotOfKey(operation.key)));
    if (keepsSessions && lost !== undefined)
      throw new Violation("a healthy side keeps its data", describeRecorded(lost));
  }
}
