// The table of replicas and write modes in docs/guarantees.md, at its limits and one failure beyond them.
//
// 1. As many replicas of a slot are down as the mode allows: every kind of write and read succeeds.
// 2. One more is down: no write is acknowledged, however often the client retries it.
// 3. As many lose their data as the mode allows, namely those that have the last writes: nothing is lost.
// 4. One more loses its data: the cluster serves again, and returns no value from before those writes.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { NO_PAYLOAD, packRecords } from "../../../src/core/collections/collection-format.ts";
import type { WriteMode } from "../../../src/core/messages/values.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { callAll } from "../callers/load.ts";
import { restoreService } from "../checkers/judge.ts";
import { checkNoStaleReads } from "../checkers/registers.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { Operation, Settled, SpecialOperation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import { drawSettings, type Settings, toleranceOf, withSettings } from "../world/settings.ts";
import type { World } from "../world/world.ts";

/** The keys share this tag, and so their replicas. */
const TAG = "{t}";
const KEYS = 6;
const TIMEOUT_MS = 1_000;
const SET = { f: "set", ttlMs: 0, condition: "none" } as const;

type Call = Operation | SpecialOperation;

export const TOLERANCE_SCENARIOS: readonly Scenario[] = (["async", "quorum", "all"] as const).map(
  (write) => ({
    name: `write-${write}`,
    title: `With 1 to 7 replicas, "${write}" writes continue and survive through exactly the failures that the manual lists.`,
    run(make, seed) {
      const settings = { ...drawSettings(seed), write, isMixed: false };
      const chance = prngFor(seed, "scenario");
      const world = withSettings(make, settings)({ isFull: false, hasDefaultReaders: false });
      world.bootCluster(settings.replicas + chance.below(3));
      const trial = new Trial(world, chance, settings);
      const { down, lost } = toleranceOf(settings.replicas, write);

      trial.writeWhileDown(down);
      trial.writeWhileDown(down + 1);
      trial.loseCopies(lost);
      trial.loseCopies(lost + 1);
    },
  }),
);

class Trial {
  readonly #world: World;
  readonly #chance: Prng;
  readonly #settings: Settings;
  readonly #client: ClientProcess;
  #round = 0;

  constructor(world: World, chance: Prng, settings: Settings) {
    this.#world = world;
    this.#chance = chance;
    this.#settings = settings;
    this.#client = world.startClient("c1");
  }

  writeWhileDown(count: number): void {
    const world = this.#world;
    const { replicas, write } = this.#settings;
    const prefix = `${TAG}${++this.#round}`;
    this.#call(["delete", "touch"].map((name) => ({ ...SET, key: prefix + name, value: "1", write: "all" })));
    world.run(500);
    const victims = this.#replicas().slice(0, count);
    const resume = this.#takeDown(victims);
    const mustSucceed = count <= toleranceOf(replicas, write).down;
    // Each silent replica costs a client one failover until it is known to be down.
    world.run(mustSucceed && count > 1 ? 3_500 : this.#chance.pick([0, 200, 3_500])!);

    const calls = [...plainWrites(prefix, write), ...(write === "async" ? [] : quorumWrites(prefix, write))];
    // The second pass repeats the calls, as an application would, and finds less to change.
    const passes = mustSucceed
      ? [calls, ...reads(`${prefix}touch`, write).map((read) => [read])]
      : [calls, calls, removals(write)];
    const unapplied = new Set(calls.filter(({ f }) => f === "set" || f === "increment"));
    for (const pass of passes) {
      for (const [call, result] of this.#call(pass)) {
        if (result.ok || result.applied === "maybe") unapplied.delete(call);
        const isAcknowledged = result.ok && (call.f === "delete" || isEffective(result));
        // A commit that fails over reports a conflict, and the SDK then runs the transaction again.
        if (mustSucceed ? isAcknowledged || (result.ok && call.f === "commit") : !isAcknowledged) continue;
        const text = `${call.f} ${call.key} with [${victims}] of ${replicas} replicas down: ${JSON.stringify(result)}`;
        throw new Violation(mustSucceed ? "availability" : "acknowledged means stored", text);
      }
      for (const { key } of unapplied) {
        if (world.running.some(({ store }) => store?.peek(slotOfKey(key), key)?.value !== undefined))
          throw new Violation("no phantom", `${key} is stored, although its write failed with applied: "no"`);
      }
    }
    resume();
    world.run(3_000);
    restoreService(world);
  }

  loseCopies(count: number): void {
    const world = this.#world;
    const { replicas, write } = this.#settings;
    const { down, lost } = toleranceOf(replicas, write);
    const keys = Array.from({ length: KEYS }, (_, index) => `${TAG}${++this.#round}-r${index}`);
    callAll(
      world,
      this.#client,
      keys.map((key) => ({ ...SET, key, value: "old", write: "all" })),
    );
    const list = this.#replicas();
    const resume = this.#cutOff(list.slice(replicas - down));
    const changes = keys.map(
      (key, index): Operation =>
        index % 2 === 0 ? { ...SET, key, value: "new", write } : { f: "delete", key, write },
    );
    callAll(world, this.#client, changes);

    const victims = list.slice(0, count);
    // Without a node to join, the restarted ones would have to found a cluster, as in `full-restart`.
    if (victims.length === world.running.length) return;
    const silent = victims.filter(() => this.#chance.chance(0.5));
    for (const id of victims) world.crash(id, silent.includes(id));
    resume();
    // Survivors without a majority may recover after 8 s, which empties the cache.
    const mayWaitLong = count > lost || 2 * count < world.nodes.size || this.#settings.recover === "never";
    const downMs = this.#chance.pick([50, 2_000, mayWaitLong ? 12_000 : 0])!;
    // Recovery rule 4: a silent majority could have gone on, so the survivors' copies are not trusted.
    const mustKeep = count <= lost && !(downMs > 5_000 && 2 * silent.length > world.nodes.size);
    world.run(downMs);
    for (const id of victims) world.restart(id);
    world.run(1_000);
    restoreService(world);

    const byKey = new Map([...world.history.byKey()].filter(([key]) => keys.includes(key)));
    checkNoStaleReads(mustKeep ? "no acknowledged write lost" : "no old value is read", byKey, {
      isWriteBinding: () => count <= lost || write !== "async",
      isReadBound: ({ value }) => mustKeep || value !== undefined,
    });
  }

  #replicas(): string[] {
    const { rings, running } = this.#world;
    return this.#chance.shuffled(rings.replicasOf(running[0]!.ringId, TAG));
  }

  /** Pauses the nodes or cuts them off, and returns a function that ends this. */
  #takeDown(ids: readonly string[]): () => void {
    if (this.#chance.chance(0.5)) return this.#cutOff(ids);
    for (const id of ids) this.#world.node(id).pause();
    return () => {
      for (const id of ids) this.#world.node(id).resume();
    };
  }

  #cutOff(ids: readonly string[]): () => void {
    const { nodes, clients } = this.#world;
    const others = [...nodes.keys(), ...clients.keys()].filter((host) => !ids.includes(host));
    return this.#world.partition(others, ...ids.map((id) => [id]));
  }

  #call(calls: readonly Call[]): ReadonlyMap<Call, Settled> {
    const results = new Map<Call, Settled>();
    for (const call of calls) this.#client.call(call, TIMEOUT_MS, (result) => results.set(call, result));
    this.#world.await("the calls to settle", () => results.size === calls.length, 2 * TIMEOUT_MS);
    return results;
  }
}

function isEffective({ outcome, lock }: Extract<Settled, { ok: true }>): boolean {
  return lock?.kind === "written" ? lock.isStored : outcome !== false;
}

function plainWrites(prefix: string, write: WriteMode): Call[] {
  return [
    { ...SET, key: `${prefix}set`, value: "1", write },
    { ...SET, key: `${prefix}absent`, value: "1", condition: "absent", write },
    { f: "increment", key: `${prefix}counter`, by: 1, write },
    { f: "touch", key: `${prefix}touch`, ttlMs: 600_000, write },
    { f: "delete", key: `${prefix}delete`, write },
  ];
}

/** The writes that need a quorum even in mode `async`. */
function quorumWrites(prefix: string, write: WriteMode): Call[] {
  const members = packRecords("set", [[Uint8Array.of(1), NO_PAYLOAD]]);
  const change = { type: "edit", operation: "put", members, by: 0, ttlMs: 0, metadata: undefined } as const;
  const items = [{ key: `${prefix}account`, ifVersion: 0, value: "1" }];
  const state = { holder: "c1", leaseMs: 10_000, beat: 1, beatAt: 0, token: 0, as: "", waiting: [] };
  return [
    { f: "write", key: `${prefix}members`, change, write },
    { f: "commit", key: recordKeyOf(prefix.slice(TAG.length)), isWriting: true, items },
    { f: "lock", key: `${prefix}lock`, request: { kind: "write", state, version: 0 } },
  ];
}

function reads(key: string, write: WriteMode): Call[] {
  const one = { f: "get", key, read: "one" } as const;
  return [
    one,
    { ...one, readFrom: "any" },
    ...(write === "async" ? [] : [{ ...one, read: "quorum" } as const]),
  ];
}

function removals(write: WriteMode): Call[] {
  return [
    { f: "invalidate", key: "tag" },
    { f: "clear", key: "", write },
  ];
}
