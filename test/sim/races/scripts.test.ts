// Races that have broken a guarantee, each with the deliveries that did. A change of protocol can make a
// script miss its race, so the long tier also explores other orders of each.

import { expect, test } from "vitest";
import { SHARED_LANE } from "../../../src/core/cluster/version-lanes.ts";
import { NodeCore } from "../../../src/core/node-core.ts";
import { FIRST_REPLICA_MS, SILENCE_MS } from "../../../src/core/shared/failover-timing.ts";
import type { Input, Now } from "../../../src/core/state-machine.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { budget, firstIfQuick, IS_QUICK_TIER } from "../../support/budget.ts";
import { startScene } from "./client-scene.ts";
import { RaceCluster } from "./cluster.ts";
import { Explorer } from "./explorer.ts";
import { type Race, runRace } from "./race.ts";

const USUAL = {
  write: "quorum",
  replicas: 3,
  ahead: "r1",
  seed: 1,
  kind: "counter",
  start: "present",
} as const;
const explorer = new Explorer({ hashes: await loadHashes() });

const SCRIPTS: [title: string, race: Partial<Race> & Pick<Race, "calls" | "at">, script: string][] = [
  [
    "SET is read back when the first replica has promised a touch a higher ballot",
    { calls: ["set $key $value", "touch"], at: ["replica", "r1"] },
    "A > r2 set, B > r1 touch, r2 > r1 replicate, r2 > r3 replicate, r3 > r2 stored",
  ],
  [
    "invalidateTags returns after a SET XX that has read the tagged value",
    { calls: ["set $key $value exat $atS xx", "invalidateTags"], at: ["r1", "out"], start: "tagged" },
    `B > out invalidateUpTo, out > r2 query, out > r3 query, out > r1 query,
     r2 > out reply, r3 > out reply, r1 > out reply, out > B version,
     B > out invalidateTags, A > r1 set, r1 > r2 decide`,
  ],
  [
    "A read after invalidateTags misses for good when a transaction has prepared the key",
    {
      calls: ["multi mset $key $value $other $value", "invalidateTags"],
      at: ["replica", "r1"],
      start: "tagged",
    },
    "",
  ],
  [
    "EXPIRE to all replicas returns at once when one gets its promise before the SET",
    { calls: ["set $key $value", "expire $key $s"], at: ["replica", "out"], start: "absent", write: "all" },
    `A > r2 set, B > out expire, r2 > r1 replicate, out > r1 touch, r1 > r2 stored,
     r1 > r2 decide, r1 > r3 decide`,
  ],
  [
    "RENAME leaves no value when clear() empties the target's slot first",
    { calls: ["rename $key $other", "flush by clear()"], at: ["replica", "r1"] },
    `A > r2 rename, r2 > r1 query, r2 > r3 query, r1 > r2 reply, r3 > r2 reply, r2 > out query, r2 > r1 query,
     out > r2 reply`,
  ],
  [
    "RENAME finds its key when it has read a delete that a later set overtakes",
    {
      calls: ["rename $key $other", "delete", "set without options"],
      at: ["replica", "replica", "replica"],
      ahead: "none",
      start: "tagged",
      follows: 0,
    },
    `B > r3 delete, r3 > r1 forward, r1 > r3 decide, A > r2 rename, r2 > r1 query, r2 > r3 query, r3 > r2 reply,
     r2 > r1 read, r2 > r3 read, r3 > r2 reply, r2 > A reply, A > r1 get, A > r2 set, r1 > A got,
     r2 > r1 replicate, r2 > r3 replicate, r3 > r2 stored`,
  ],
  [
    "COPY leaves no value when FLUSHALL passes between its read and its write",
    { calls: ["copy $key $other", "flushall"], at: ["replica", "r1"] },
    "",
  ],
  [
    "An async increment counts when it has queued behind the prepare of a RENAME",
    { calls: ["increment", "rename $key $other"], at: ["r1", "replica"], write: "async" },
    "",
  ],
  [
    "SET to all replicas returns at once when the others hold a transaction's intent",
    {
      calls: ["set $key $value", "rename $key $other"],
      at: ["replica", "replica"],
      start: "tagged",
      write: "all",
      ahead: "out",
    },
    `A > r2 set, r2 > r1 replicate, B > r3 rename, r1 > r2 stored, r3 > r1 query, r3 > r2 query, r1 > r3 reply,
     r3 > r1 read, r3 > r2 read, r1 > r3 reply, r3 > out read, r3 > r1 read, r3 > r2 read, out > r3 reply,
     r1 > r3 reply, r3 > out prepare, r3 > r1 prepare, out > r1 decide, out > r2 decide, r1 > r2 decide,
     r1 > r3 decide`,
  ],
  [
    "MULTI commits when another transaction on its keys is slow to decide",
    {
      calls: ["multi mset $key $value $other $value", "multi msetnx $key $value $other $value"],
      ...{ at: ["r1", "replica"], start: "absent", ahead: "out" },
    },
    "",
  ],
  [
    "SET to five replicas returns at once when only one of them holds a transaction's intent",
    {
      calls: ["multi rename $key $other", "set $key $value"],
      ...{ at: ["out", "replica"], start: "tagged", write: "all", replicas: 5 },
    },
    `A > out, out > r1, out > r2, out > r3, out > r4, out > r5, out > A, r1 > out, r2 > out, r3 > out,
     r4 > out, r5 > out, out > r5, out > r2, out > r3, out > r4, r5 > out, r2 > out, r3 > out, r4 > out,
     out > r5, r5 > r1, r5 > out, r5 > r2, r5 > r3, r5 > r4, r1 > r2, r1 > r3, r1 > r4, r1 > r5`,
  ],
  [
    "A read after a transaction returns no older value when clear() has removed its record on another node",
    {
      calls: ["flush by clear()", "transaction increment"],
      ...{ at: ["out", "out"], start: "tagged", replicas: 1, seed: 2 },
    },
    `B > out get, A > out announce, out > r1, out > r1, out > out1, r1 > out, r1 > out, out1 > out, out > B,
     out > r1, out > out1, out > A, B > out commit, A > out clear, out > r1 prepare, out > out1, out > r1,
     out > out1, out > r1, r1 > out prepared, out1 > out, r1 > out, out1 > out, out > out1, out1 > out,
     r1 > out, out > B committed, out > out1, B > r1 get`,
  ],
  [
    "An async SETNX is read back when getOrSet claims the key at another replica",
    {
      calls: ["setnx $key $value", "getOrSet"],
      ...{ at: ["r1", "replica"], kind: "text", start: "absent", write: "async", ahead: "out" },
    },
    `B > r3 get, r3 > r1, r1 > r3, r3 > r1, r1 > r3, r3 > B miss, A > r1 setnx, B > r3 claim, r3 > r2 query,
     r2 > r3, r3 > r2 promise, r2 > r3, r3 > r2 decide, r2 > r3`,
  ],
  [
    "A set with keepTtl is applied once when the tag that it adds is invalidated on the only replica that has it",
    { calls: ["invalidateTags", "set keepTtl"], at: ["replica", "out"], start: "expiring", seed: 2 },
    `B > out get, A > r2 invalidateUpTo, out > r1, out > r2, out > r3, r2 > out, r2 > r1, r2 > r3, r1 > out,
     r2 > out, r3 > out, out > r2, r1 > r2, r3 > r2, out > B, r2 > A, B > out put, out > r1 put`,
  ],
  [
    "A transaction's value stays when its new tag was invalidated before a read that found the old value",
    {
      calls: ["invalidateTags", "transaction set"],
      ...{ at: ["replica", "replica"], kind: "sortedSet", start: "expiring", replicas: 5, seed: 13 },
    },
    "",
  ],
  [
    "SET is read back when the first replica refuses it for a transaction that then commits",
    { calls: ["set $key $value", "transaction set"], at: ["replica", "r1", "replica"] },
    `B > r1, B > out, r1 > r2, r1 > r3, out > r2, r2 > r1, r3 > r1, r2 > out, r1 > B, out > B, B > out,
     out > r2, r2 > out, A > r2, out > r1, r1 > out, out > r1, r1 > r2, r1 > r3, r1 > out, r3 > r1,
     r1 > out, out > r3, r3 > out, out > r2, out > r3, out > B, B > r1, r1 > out, r2 > r3, r2 > r1,
     r2 > r1, r1 > r3, r3 > r2, r1 > r2, r3 > r1, r2 > r1`,
  ],
  [
    "An async SETEX outlasts a transaction when both follow a version from the future",
    {
      write: "async",
      replicas: 5,
      ahead: "out",
      clock: "future entry",
      seed: 47,
      calls: ["invalidateTags", "transaction increment", "setex $key $s $value"],
      at: ["replica", "replica", "r1"],
    },
    `B > r5, r5 > r1, r5 > r2, r5 > r3, r5 > r4, r1 > r5, r2 > r5, r3 > r5, r4 > r5, r5 > B, B > r5,
     r5 > out, out > r1, r1 > r2, r1 > r3, r1 > r4, r1 > r5, r2 > r1, r2 > r1, r3 > r1, r3 > r1`,
  ],
  [
    "RENAME finds a key that SET has replaced just before its old tag is invalidated",
    {
      ahead: "none",
      seed: 65,
      calls: ["set $key $value", "rename $key $other", "invalidateTags"],
      start: "tagged",
      at: ["out", "replica", "out"],
      follows: 0,
    },
    `B > r3, r3 > r1, A > out, out > r1, r1 > r2, r2 > r1, r1 > out, out > A, A > out, A > r1, out > r1,
     out > r2, out > r3, r1 > A, r1 > out, r2 > out, r3 > out, out > A, A > out, out > r1, out > r2,
     out > r3`,
  ],
  [
    "A transaction's new tag is invalidated for good when its intent is still on its way",
    {
      replicas: 5,
      seed: 13,
      kind: "sortedSet",
      start: "expiring",
      calls: ["invalidateTags", "transaction set"],
      at: ["replica", "replica"],
    },
    `B > r5, A > r2, r5 > r1, r5 > r2, r5 > r3, r5 > r4, r5 > out, r5 > r4, r5 > r3, r5 > r1, r2 > r4,
     r2 > r1, r2 > r5, r2 > r3, r1 > r5, r2 > r5, r3 > r5, r4 > r5, out > r5, r4 > r5, r3 > r5, r1 > r5,
     r5 > B, r5 > B, B > r5, r2 > out, r4 > r2, r1 > r2, r5 > r2, r5 > r2, r2 > r1, r2 > out, r1 > r2,
     r1 > r3, r1 > r4, r1 > r5, out > r4, out > r3, out > r5, out > r1, r2 > r1, r3 > r1, r4 > r1, r5 > r1,
     r4 > out, r3 > r2, out > r2, r2 > A, A > r2, r2 > r4, r2 > r1, r2 > r5, r2 > r3, r2 > out, r4 > r2,
     r5 > r2, r3 > r2, out > r2, r3 > out, r5 > out, r1 > out, r1 > r2, r1 > r2, r2 > A, A > r1`,
  ],
  [
    "invalidateTags returns after a plain set that adds the tag",
    { calls: ["invalidateTags", "set", "quorum read"], at: ["out", "r1", "replica"] },
    `B > r1, A > out, C > r2, r1 > r2, r1 > r3, out > r3, out > r1, r2 > r1, out > r2, r3 > out, r1 > out,
     r2 > out, out > A, A > out, out > r3, out > r1`,
  ],
  [
    "MULTI increments the value of its own SET when a client sets the key in the same millisecond",
    {
      seed: 3,
      ahead: "none",
      calls: ["set", "set $key $value", "multi incr $key"],
      at: ["r1", "replica", "replica"],
      follows: 1,
    },
    "B > r3, r3 > r1, r3 > r2, A > r3, r1 > r3, r2 > r3, r3 > B",
  ],
  [
    "Transactions commit when the first replica's clock is two seconds ahead",
    {
      clock: "r1 fast",
      calls: ["transaction set", "multi mset $key $value $other $value"],
      at: ["r1", "replica"],
    },
    "",
  ],
  [
    "RENAME keeps a new value after a clear of an entry from the future",
    { clock: "future clear", calls: ["rename $key $other", "touch"], at: ["r1", "replica"] },
    "",
  ],
  [
    "A set that adds a tag returns true when a quorum read adopts its invalidated proposal",
    { calls: ["invalidateTags", "set ifPresent", "quorum read"], at: ["out", "r1", "replica"] },
    `B > r1, r1 > r2, A > out, out > r2, out > r3, out > r1, r2 > out, r3 > out, r1 > out, out > A,
     A > out, out > r2, out > r3, out > r1`,
  ],
  [
    "RENAME leaves no value beside clear() when its source has a version from the future",
    { clock: "future entry", calls: ["rename $key $other", "flush by clear()"], at: ["replica", "r1"] },
    "",
  ],
  [
    "A view's clear() removes a value to which a write adds a tag that was just invalidated",
    {
      calls: ["invalidateTags", "set keepTtl", "clear"],
      at: ["replica", "r1", "replica"],
      ...{ write: "all", replicas: 5, ahead: "none", clock: "future entry", seed: 10103, kind: "set" },
    },
    "A > r2, r2 > r5, r2 > r3, r2 > out, r2 > r1, r2 > r4",
  ],
  [
    "A transaction to all replicas commits when a new replica gets its intent before the copy of the old value",
    {
      calls: ["transaction set", "set $key $value"],
      ...{ at: ["replica", "replica"], kind: "text", start: "absent", write: "all", seed: 3 },
      event: { kind: "leave", step: 22 },
    },
    "",
  ],
];

test.each(firstIfQuick(SCRIPTS))("%s", async (_, given, script) => {
  const race = { ...USUAL, ...given };

  const fault = (await explorer.replay(race, script)) ?? (await explorer.explore(race, budget(200, 0)));

  expect(fault && (await explorer.describe(fault))).toBeUndefined();
});

test.each([1, 3])(
  "FLUSHDB succeeds when it begins before a join is complete, with %i replicas",
  { skip: IS_QUICK_TIER },
  async (replicas) => {
    const event = { kind: "join", step: 0 } as const;
    const race: Race = { ...USUAL, replicas, event, calls: ["set", "flushdb"], at: ["r1", "r1"] };

    expect(await explorer.replay(race, "")).toBeUndefined();
  },
);

test("MULTI sees an async write that the key's first replica takes as it leaves", {
  skip: IS_QUICK_TIER,
}, async () => {
  const calls = ["multi move $key 1; select 1; del $key; select 0", "set ifPresent"] as const;
  const race: Race = {
    ...{ ...USUAL, write: "async", ahead: "out", start: "tagged", calls, at: ["replica", "out"] },
    event: { kind: "leave", step: 6 },
  };

  expect(await explorer.explore(race, 3)).toBeUndefined();
});

test.each<[string, Partial<Race> & Pick<Race, "calls" | "at" | "event">]>([
  [
    "COPY keeps an async set of its source that the first replica takes as it leaves",
    {
      ...{ write: "async", ahead: "out", calls: ["set", "multi copy $key $other replace"] },
      ...{ at: ["replica", "r1"], event: { kind: "leave", step: 13 } },
    },
  ],
  [
    "A get after getOrSet succeeds when the loaded value cannot be stored on all replicas",
    {
      ...{ write: "all", start: "absent", calls: ["getOrSet", "touch"] },
      ...{ at: ["r1", "out"], event: { kind: "crash r2", step: 0 } },
    },
  ],
])("%s", { skip: IS_QUICK_TIER }, async (_, given) => {
  const fault = await explorer.replay({ ...USUAL, seed: 3, kind: "text", ...given }, "");

  expect(fault && (await explorer.describe(fault, false))).toBeUndefined();
});

test("An async set returns at once when a view's clear() covers it on a first replica that is joining", {
  skip: IS_QUICK_TIER,
}, async () => {
  const race: Race = {
    ...{ ...USUAL, write: "async", seed: 3, kind: "text", start: "absent", calls: ["clear", "set"] },
    ...{ at: ["replica", "out"], event: { kind: "join", step: 3 } },
  };
  const cluster = await RaceCluster.start(race, { hashes: await loadHashes() });

  const { calls } = await runRace(cluster, race, { script: [] });

  expect(calls[1]!.result.text).toBe("true");
  expect(calls[1]!.tookMs).toBeLessThan(SILENCE_MS);
  expect(await explorer.replay(race, "")).toBeUndefined();
});

test.each(["crash", "pause"] as const)(
  "A conditional set adds an invalidated tag after a %s of the node that began a view's clear()",
  { skip: IS_QUICK_TIER },
  async (fault) => {
    const { world, own } = await startScene();
    world.connections.maybeHold = ({ target, messages }) => {
      if (!messages.some(({ kind }) => kind === "invalidated")) return false;
      world.connections.maybeHold = () => false;
      world.queue.after(0, () => (fault === "crash" ? world.crash(target) : world.pause(target, 5_000)));
      return false;
    };
    await own((cache) => cache.view("v:").clear());
    await own((cache) => cache.set("v:k", "old"));
    await own((cache) => cache.invalidateTags("t"));

    const isSet = await own((cache) => cache.set("v:k", "new", { tags: ["t"], ifPresent: true }));

    expect([isSet, await own((cache) => cache.get("v:k"))]).toEqual([true, "new"]);
  },
);

test("An async delete that has to read the other replicas does not remove a set that it has missed", {
  skip: IS_QUICK_TIER,
}, async () => {
  const calls = ["mset $key $value $other $value", "delete"];
  const race: Race = {
    ...{ ...USUAL, write: "async", ahead: "none", clock: "future clear", seed: 5213, kind: "text" },
    ...{ start: "absent", calls, at: ["out", "r1"] },
  };

  expect(await explorer.replay(race, "")).toBeUndefined();
});

test("A view's clear() removes a write that the key's only replica takes as it leaves", {
  skip: IS_QUICK_TIER,
}, async () => {
  const race: Race = {
    ...{ ...USUAL, replicas: 1, seed: 3, kind: "sortedSet", start: "expiring" },
    ...{ calls: ["sortedSet.add", "clear"], at: ["r1", "r1"], event: { kind: "leave", step: 6 } },
  };

  expect(await explorer.replay(race, "A > r1 edit")).toBeUndefined();
});

test("getOrSet stores its value just after invalidateTags at a node whose clock is ahead", {
  skip: IS_QUICK_TIER,
}, async () => {
  const race: Race = {
    ...{ ...USUAL, ahead: "out", kind: "text", start: "tagged" },
    ...{ calls: ["invalidateTags", "getOrSet"], at: ["out", "out"] },
  };

  expect(await explorer.explore(race, 3)).toBeUndefined();
});

class DeafCoordinator extends NodeCore {
  override step(input: Input, now: Now) {
    if (input.kind !== "peer" || input.message.kind !== "replicated") return super.step(input, now);
    return super.step({ ...input, message: { ...input.message, status: "stored" } }, now);
  }
}

test("The explorer finds a fault, and a script that repeats it, when refusals count as acknowledgements", {
  skip: IS_QUICK_TIER,
}, async () => {
  const broken = new Explorer({
    hashes: await loadHashes(),
    createNode: (...given) => new DeafCoordinator(...given),
  });
  const race: Race = { ...USUAL, calls: ["increment", "set $key $value"], at: ["r1", "replica"] };

  const fault = await broken.explore(race, 200);
  const text = await broken.describe(fault!);

  expect(text).toContain("then the oldest frame first");
  expect(await broken.replay(race, text)).toBeDefined();
  expect(await explorer.replay(race, text)).toBeUndefined();
});

class LanelessNode extends NodeCore {
  override step(input: Input, now: Now) {
    return super
      .step(input, now)
      .map((effect) =>
        effect.kind === "reply" && effect.message.kind === "pong"
          ? { ...effect, message: { ...effect.message, lane: SHARED_LANE } }
          : effect,
      );
  }
}

test("MULTI tells two clients' sets of one millisecond apart, but not if the clients share a lane", {
  skip: IS_QUICK_TIER,
}, async () => {
  const broken = new Explorer({
    hashes: await loadHashes(),
    createNode: (...given) => new LanelessNode(...given),
  });
  const calls = ["set", "set without options", "multi incr $key"];
  const race: Race = { ...USUAL, ahead: "none", calls, at: ["r1", "r1", "replica"] };
  const script = "A > r1, A > r3, B > r2, C > r2, r2 > r1, r1 > r3, r3 > r1";

  expect(await broken.replay(race, script)).toMatchObject({ fault: "no serial order" });
  expect(await explorer.replay(race, script)).toBeUndefined();
});

test("SET is read back when a paused first replica refuses it for a touch", async () => {
  const cluster = await RaceCluster.start(USUAL, { hashes: await loadHashes() });
  const [caller] = cluster.callers;
  const [cache, port] = [caller.caches.r1, caller.connections.replica];
  const key = `${cluster.nextPrefix()}a`;
  await cluster.perform(caller, () => cache.set(key, "old", { write: "all" }));
  // Otherwise the SET follows the last write to the first replica.
  await cluster.wait(1_000);
  cluster.pause("r1", FIRST_REPLICA_MS + 10);

  const [, value] = await cluster.perform(caller, () =>
    Promise.all([cache.touch(key, "1h"), port.ask(`set ${key} new`).then(() => cache.get(key))]),
  );

  expect(value).toBe("new");
});

test("getOrSet stores its value when the client reaches only a node without a copy", async () => {
  const cluster = await RaceCluster.start(USUAL, { hashes: await loadHashes() });
  const [caller] = cluster.callers;
  const key = `${cluster.nextPrefix()}a`;
  const load = (value: string) =>
    cluster.perform(caller, () =>
      caller.caches.out.getOrSet(key, () => value, { ttl: 500, staleFor: 60_000 }),
    );
  const values: string[] = [];

  for (const value of ["first", "second", "third"]) {
    await load(value);
    await cluster.wait(50);
    values.push(await load("loaded again"));
    await cluster.wait(1_000);
  }

  expect(values).toEqual(["first", "second", "third"]);
});
