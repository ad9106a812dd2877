// A platform runs an application with embedded nodes on full stores: it scales between one and eight
// instances, deploys, kills and partitions them, in each mode of `recover`. Every instance has a new name.
//
// 1. Graceful changes fail no call and lose no key.
// 2. No quorum read returns a value that was overwritten or deleted, except during a partition with
//    `recover: always`, where both sides serve. After the merge, this holds for the writes of either side.
// 3. A lock has one holder and rising tokens, in the seeds in which at most one side of a partition serves.
// 4. After each change the cluster returns to service without an operator.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { RECOVER_MODES, type RecoverMode } from "../../../src/core/options.ts";
import { loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded, type Recorded } from "../checkers/history.ts";
import { checkNoStaleReads } from "../checkers/registers.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { Platform } from "../world/platform.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const INSTANCES_MAX = 8;
const CHANGES = 4;
const KEYS = 12;
/** A third of the default, because most of a seed would otherwise be spent waiting for an eviction. */
const DEAD_GRACE_MS = 20_000;
/** The lock lease outlasts a cluster recovery, so a holder still has it after the lock entry is lost. */
const LEASE_MS = 20_000;

/** Restricts the scenario to one kind of change, repeated on a small cluster. */
interface Focus {
  readonly change: string;
  readonly maySplit: boolean;
  /** @default 3 */
  readonly instances?: number;
}

function scenarioOf(name: string, title: string, focus?: Focus): Scenario {
  const modes = RECOVER_MODES.filter(
    (mode) => focus === undefined || (focus.maySplit ? mode === "always" : mode !== "never"),
  );
  return {
    name,
    title,
    run(make, seed) {
      const mode = modes[seed % modes.length]!;
      const world = make({
        isFull: true,
        hasNearReaders: false,
        node: { recover: mode, membership: { deadGraceMs: DEAD_GRACE_MS } },
      });
      new PlatformRun(world, mode, prngFor(seed, "scenario"), focus).run();
    },
  };
}

export const platform = scenarioOf(
  "platform",
  "Instances are scaled, deployed, killed and partitioned: orderly changes lose nothing, no old value is read, and the cache always comes back.",
);

export const lostMajority = scenarioOf(
  "lost-majority",
  "Most instances are killed and replaced: no old value is read, and a lock has one holder.",
  { change: "kill most", maySplit: false },
);

export const blueGreen = scenarioOf(
  "blue-green",
  "Four instances are replaced in one ring change: no call fails, and no key is lost.",
  { change: "blue-green", maySplit: false, instances: 4 },
);

export const splitBrain = scenarioOf(
  "split-brain",
  "Both sides of a partition go on: after they merge, no value that either side overwrote is read.",
  { change: "partition", maySplit: true },
);

class PlatformRun {
  readonly #world: World;
  readonly #mode: RecoverMode;
  readonly #chance: Prng;
  readonly #focus: Focus | undefined;

  readonly #platform: Platform;
  /** Whether both sides of a partition may keep serving requests. */
  readonly #maySplit: boolean;
  readonly #splits: { readonly fromMs: number; readonly untilMs: number }[] = [];

  constructor(world: World, mode: RecoverMode, chance: Prng, focus: Focus | undefined) {
    this.#world = world;
    this.#mode = mode;
    this.#chance = chance;
    this.#platform = new Platform(world);
    this.#focus = focus;
    this.#maySplit = focus?.maySplit ?? (mode === "always" && chance.chance(0.5));
  }

  run(): void {
    const world = this.#world;
    this.#platform.start(
      this.#focus === undefined ? 1 + this.#chance.below(5) : (this.#focus.instances ?? 3),
    );
    this.#platform.awaitService("the first instances");
    if (!this.#maySplit) world.startLockers(LEASE_MS, LEASE_MS);
    for (let count = 0; count < (this.#focus === undefined ? CHANGES : CHANGES / 2); count++) {
      world.run(this.#chance.below(2_000));
      const [name, change] = this.#chance.pick(this.#possibleChanges())!;
      world.count(`sim: ${name}`);
      world.trace("world", () => `${name} with ${this.#platform.instances.join()}`);
      change();
      this.#platform.awaitService(`the cluster after "${name}"`);
    }
    world.run(2_000);
    world.drainWorkloads();
    this.#checkNoOldValues();
  }

  #possibleChanges(): [string, () => void][] {
    const size = this.#platform.instances.length;
    const changes: [string, boolean, () => void][] = [
      ["scale", true, () => this.#orderly(() => this.#scale())],
      ["rolling deploy", size <= 4, () => this.#orderly(() => this.#deploy())],
      ["blue-green", 2 * size <= INSTANCES_MAX, () => this.#orderly(() => this.#blueGreen())],
      ["kill one", size > (this.#mode === "never" ? 2 : 1), () => this.#kill(1)],
      ["kill most", size > 2 && this.#mode !== "never", () => this.#killMost()],
      ["partition", size > 1 && (this.#maySplit || this.#mode !== "always"), () => this.#partition()],
    ];
    return changes
      .filter(([name, isPossible]) => isPossible && name === (this.#focus?.change ?? name))
      .map(([name, , change]) => [name, change]);
  }

  #orderly(change: () => void): void {
    const world = this.#world;
    const before = world.history.operations.length;
    loadKeys(world, this.#platform.anyClient, KEYS);
    change();
    this.#platform.awaitService("an orderly change");
    const lost = readLoadedKeys(world, this.#platform.anyClient, { count: KEYS, read: "quorum" });
    if (lost[0] !== undefined)
      throw new Violation("an orderly stop loses nothing", describeRecorded(lost[0]));
    const isFailed = ({ type, host }: Recorded) => type !== "ok" && type !== "open" && host.startsWith("app");
    const failed = world.history.operations.slice(before).find(isFailed);
    if (failed !== undefined) throw new Violation("an orderly stop fails no call", describeRecorded(failed));
  }

  #scale(): void {
    const instances = this.#chance.shuffled(this.#platform.instances);
    const size = 1 + this.#chance.below(INSTANCES_MAX);
    if (size > instances.length) this.#platform.start(size - instances.length);
    else this.#platform.stop(instances.slice(size), this.#chance.pick([0, 50, 1_000])!);
  }

  /** Replaces the instances one by one, waiting only until each new instance reports that it is ready. */
  #deploy(): void {
    const isSurge = this.#platform.instances.length === 1 || this.#chance.chance(0.5);
    for (const old of this.#platform.instances) {
      if (!isSurge) this.#platform.stop([old]);
      this.#platform.awaitReady(this.#platform.start(1));
      if (isSurge) this.#platform.stop([old]);
    }
  }

  #blueGreen(): void {
    const blue = this.#platform.instances;
    this.#platform.awaitReady(this.#platform.start(blue.length));
    this.#platform.stop(blue);
  }

  #kill(count: number, victims = this.#chance.shuffled(this.#platform.instances).slice(0, count)): void {
    const mustReturn = this.#mode === "never" && this.#losesMajority(victims);
    this.#platform.kill(victims, this.#chance.chance(0.5));
    this.#world.healAll();
    this.#world.run(this.#chance.pick([0, 1_000, 6_000])!);
    if (this.#chance.chance(0.3) || mustReturn) this.#platform.restart(victims);
    else this.#platform.start(count);
  }

  /** Whether the victims are half of the ring or more. Instances on probation are not in the ring. */
  #losesMajority(victims: readonly string[]): boolean {
    const ring = this.#world.statuses[0]!.members.filter(({ slotsOwned }) => slotsOwned > 0);
    return 2 * ring.filter(({ id }) => victims.includes(id)).length >= ring.length;
  }

  /** Kills two or more of the instances, after a partition has left the survivors with outdated values. */
  #killMost(): void {
    const instances = this.#chance.shuffled(this.#platform.instances);
    const victims = instances.slice(0, 2 + this.#chance.below(instances.length - 2));
    this.#platform.partition(victims);
    this.#world.run(500 + this.#chance.below(1_000));
    this.#kill(victims.length, victims);
  }

  /** Cuts off a minority. New instances start on its side, which is no reason for it to go on. */
  #partition(): void {
    const world = this.#world;
    const instances = this.#chance.shuffled(this.#platform.instances);
    const minority = instances.slice(0, 1 + this.#chance.below(Math.floor(instances.length / 2)));
    const others = instances.filter((id) => !minority.includes(id));
    const fromMs = world.nowMs;
    const isReplaced = instances.length + others.length <= INSTANCES_MAX;
    const newcomers = isReplaced ? this.#platform.start(others.length) : [];
    this.#platform.partition([...minority, ...newcomers]);
    world.run(this.#chance.pick([3_000, 14_000])!);
    world.healAll();
    this.#platform.awaitService("the partition to heal");
    if (this.#maySplit) this.#splits.push({ fromMs, untilMs: world.nowMs });
  }

  #checkNoOldValues(): void {
    const isInSplit = ({ callMs, returnMs }: Recorded) =>
      this.#splits.some(({ fromMs, untilMs }) => callMs <= untilMs && returnMs >= fromMs);
    const registers = [...this.#world.history.byKey()].filter(([key]) => key.startsWith("w-r"));
    checkNoStaleReads("no old value is read", new Map(registers), {
      isWriteBinding: () => true,
      isReadBound: (read) =>
        read.value !== undefined && !this.#world.excuses("read unchecked, two clusters", isInSplit(read)),
    });
  }
}
