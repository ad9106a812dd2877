// Tests whole clusters of Membership state machines under faults. Each property is checked for several seeds
// and cluster sizes. A failing test prints its seed: put it into SEEDS to run it alone. The last test shows
// that a seed always produces the same run.

import { describe, expect, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import type { RingId } from "../../../src/base/ids.ts";
import type { MembershipOptions } from "../../../src/core/options.ts";
import { type SimNode, SwimSim, settledSim } from "./swim-sim.ts";

const seedsTo = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

/** Returns the events that must not occur while all nodes live: deaths, evictions and duplicate IDs. */
function wrongs(sim: SwimSim, sinceMs = 0): readonly unknown[] {
  return [
    ...sim.eventsOf("memberLiveness", sinceMs).filter(({ event }) => event.liveness === "dead"),
    ...sim.eventsOf("evicting", sinceMs),
    ...sim.eventsOf("duplicateId", sinceMs),
  ];
}

function suspicions(sim: SwimSim): number {
  return sim.eventsOf("memberLiveness").filter(({ event }) => event.liveness === "suspect").length;
}

/** Returns the ms from the crash of a random node until all other nodes consider it dead. */
function detectionMs(seed: number, nodes: number, tellsLinks: boolean): number {
  const sim = settledSim({ seed, nodes, tellsLinks });
  const chance = new Prng(seed);
  sim.runFor(5_000 + chance.below(5_000));
  const victim = sim.node(chance.below(nodes));
  sim.crash(victim);
  const tookMs = sim.runUntilTrue(() => sim.isDeadEverywhere(victim), 30_000);
  expect(tookMs, `seed ${seed}: not dead everywhere after 30 s`).toBeDefined();
  return tookMs ?? Number.POSITIVE_INFINITY;
}

function expectConverges(sim: SwimSim, withinMs: number): void {
  const tookMs = sim.runUntilTrue(() => sim.isConverged(), withinMs);
  expect(tookMs, `seed ${sim.seed}: views differ ${withinMs} ms after the faults stopped`).toBeDefined();
}

function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

/** Stalls each node for `ms` once in every 10 s, at independent random times. */
function stallAll(sim: SwimSim, ms: number, rounds: number): void {
  const chance = new Prng(sim.seed).fork("stalls");
  for (const node of sim.nodes) {
    for (let round = 0; round < rounds; round++) {
      sim.at(sim.nowMs + round * 10_000 + chance.below(10_000 - ms), () => sim.stall(node, ms));
    }
  }
}

describe("A crashed node", () => {
  test("is dead everywhere within 5 s at 5 nodes, in 50 seeds, found by probes alone", () => {
    const times = seedsTo(50).map((seed) => detectionMs(seed, 5, false));

    expect(Math.max(...times)).toBeLessThan(5_000);
    expect(quantile(times, 0.5)).toBeLessThan(3_200);
  });

  test("is suspected within 300 ms and dead within 3 s at 5 nodes when its links break", () => {
    for (const seed of seedsTo(20)) {
      const sim = settledSim({ seed, nodes: 5, tellsLinks: true });
      const victim = sim.node(seed % 5);
      const killedMs = sim.nowMs;
      sim.crash(victim);

      sim.runFor(3_000);

      const [first] = sim
        .eventsOf("memberLiveness", killedMs)
        .filter(({ event }) => event.member === victim.id && event.liveness === "suspect");
      expect((first?.atMs ?? Number.POSITIVE_INFINITY) - killedMs, `seed ${seed}`).toBeLessThan(300);
      expect(sim.isDeadEverywhere(victim), `seed ${seed}`).toBe(true);
    }
  });

  test("is dead everywhere within 8 s at 10 nodes with 5 % loss", () => {
    for (const seed of seedsTo(10)) {
      const sim = settledSim({ seed, nodes: 10, loss: 0.05 });
      const victim = sim.node(seed % 10);
      sim.crash(victim);

      const tookMs = sim.runUntilTrue(() => sim.isDeadEverywhere(victim), 8_000);

      expect(tookMs, `seed ${seed}`).toBeDefined();
    }
  });

  test("comes back under its id at a new address, keeping its place in the ring, and is alive everywhere", () => {
    for (const seed of seedsTo(10)) {
      const sim = settledSim({ seed, nodes: 5 });
      const node = sim.node(1 + (seed % 4));
      sim.crash(node);
      sim.runFor(seed * 1_000);
      const startedMs = sim.nowMs;

      sim.restart(node, `10.9.9.${seed}:7400`);

      expectConverges(sim, 5_000);
      expect(sim.record(sim.node(0), node)?.address).toBe(`10.9.9.${seed}:7400`);
      sim.runFor(200);
      const states = sim
        .eventsOf("memberRingState", startedMs)
        .filter((item) => item.node !== node.id && item.event.member === node.id)
        .map(({ event }) => event.ringState);
      expect(new Set(states), `seed ${seed}`).toEqual(new Set(["warming", "active"]));
    }
  });
});

describe("A healthy node", () => {
  test.each([5, 10])("is never declared dead at 10 percent loss among %i", (nodes) => {
    let suspected = 0;
    for (const seed of seedsTo(nodes === 5 ? 15 : 8)) {
      const sim = settledSim({ seed, nodes, loss: 0.1 });
      sim.runFor(60_000);
      sim.loss = 0;

      expect(wrongs(sim), `seed ${seed}`).toEqual([]);
      expectConverges(sim, 20_000);
      suspected += suspicions(sim);
    }
    // Make sure that the faults were severe enough to cause suspicions.
    expect(suspected).toBeGreaterThan(0);
  });

  test.each([5, 10])("is never declared dead when all %i stall for 1 s every 10 s", (nodes) => {
    let refuted = 0;
    for (const seed of seedsTo(nodes === 5 ? 10 : 5)) {
      const sim = settledSim({ seed, nodes });
      stallAll(sim, 1_000, 6);
      sim.runFor(62_000);

      expect(wrongs(sim), `seed ${seed}`).toEqual([]);
      expectConverges(sim, 20_000);
      refuted += sim.eventsOf("refuted").length;
    }
    expect(refuted).toBeGreaterThan(0);
  });

  test.each([3, 5, 10])("is never declared dead when one of %i cannot send to another", (nodes) => {
    for (const seed of seedsTo(5)) {
      const sim = settledSim({ seed, nodes });
      sim.cutOneWay(sim.node(seed % nodes), sim.node((seed + 1) % nodes));
      sim.runFor(120_000);

      expect(wrongs(sim), `seed ${seed}`).toEqual([]);
      // The nodes must notice the one-way cut and reconnect, each at most once a second.
      const redials = sim.nodes.reduce((sum, node) => sum + node.redials, 0);
      expect(redials).toBeGreaterThan(0);
      expect(redials).toBeLessThanOrEqual(2 * 120);
    }
  });

  test("is never declared dead when packet loss, stalls and a cut link coincide", () => {
    for (const seed of seedsTo(5)) {
      const sim = settledSim({ seed, nodes: 5, loss: 0.05 });
      stallAll(sim, 500, 6);
      sim.cut([sim.node(0)], [sim.node(1 + (seed % 4))]);
      sim.runFor(62_000);

      expect(wrongs(sim), `seed ${seed}`).toEqual([]);
    }
  });

  test("refutes a false report of its death, which then stops spreading", () => {
    for (const seed of seedsTo(10)) {
      const sim = settledSim({ seed, nodes: 5 });
      const [liar, victim, hearer] = [sim.node(0), sim.node(1), sim.node(2)];
      const record = sim.record(hearer, victim)!;
      const update = { record: { ...record, liveness: "dead" as const }, accuser: liar.id };

      sim.call(hearer, (membership, now, out) =>
        membership.handle(liar.id, liar.address, { kind: "gossip", updates: [update] }, now, out),
      );

      expect(sim.record(hearer, victim)?.liveness).toBe("dead");
      expectConverges(sim, 2_000);
      expect(sim.eventsOf("refuted")).toMatchObject([{ node: victim.id }]);
    }
  });
});

describe("Two halves of a partition", () => {
  const lengths = [5_000, 20_000, 120_000, 600_000];

  test.each(lengths)("of 3 | 3 converge without an eviction when it heals after %i ms", (lengthMs) => {
    for (const seed of seedsTo(lengthMs > 100_000 ? 2 : 5)) {
      const sim = settledSim({ seed, nodes: 6 });
      sim.cut(sim.nodes.slice(0, 3), sim.nodes.slice(3));
      sim.runFor(lengthMs);
      sim.heal();

      expectConverges(sim, 10_000);
      expect(sim.eventsOf("evicting")).toEqual([]);
    }
  });

  test("of 2 | 3 converge without an eviction when it heals within the grace period", () => {
    for (const seed of seedsTo(10)) {
      const sim = settledSim({ seed, nodes: 5 });
      sim.cut(sim.nodes.slice(0, 2), sim.nodes.slice(2));
      sim.runFor(5_000 * seed);
      sim.heal();

      expectConverges(sim, 10_000);
      expect(sim.eventsOf("evicting")).toEqual([]);
    }
  });

  test("converge through a seed even if they were partitioned from the start", () => {
    for (const seed of seedsTo(5)) {
      const sim = new SwimSim({ seed, nodes: 2 });
      const [first, second] = [sim.node(0), sim.node(1)];
      sim.cut([first], [second]);
      const late = sim.addNode();
      sim.cut([second], [late]);
      sim.runFor(20_000);
      expect(sim.record(first, second)).toBeUndefined();
      sim.heal();

      expectConverges(sim, 10_000);
    }
  });
});

describe("Eviction", () => {
  test("removes a dead node once, after the grace period, and reaches every member", () => {
    for (const seed of seedsTo(5)) {
      const sim = settledSim({ seed, nodes: 5, loss: 0.05 });
      const victim = sim.node(seed % 5);
      sim.crash(victim);
      const killedMs = sim.nowMs;

      sim.runFor(60_000);
      expect(sim.eventsOf("evicting")).toEqual([]);
      sim.runFor(40_000);

      const evictions = sim.eventsOf("evicting");
      expect(evictions.map(({ event }) => event.member)).toEqual([victim.id]);
      expect(evictions[0]!.atMs - killedMs).toBeLessThan(90_000);
      expect(sim.isEverywhere(victim, "evicted"), `seed ${seed}`).toBe(true);
    }
  });

  test("removes nodes that crashed together in one batch", () => {
    const sim = settledSim({ seed: 1, nodes: 9 });
    const rack = sim.nodes.slice(6);
    for (const node of rack) sim.crash(node);

    sim.runFor(80_000);

    const evictions = sim.eventsOf("evicting");
    expect(evictions.map(({ event }) => event.member).sort()).toEqual(rack.map(({ id }) => id));
    expect(new Set(evictions.map(({ atMs }) => atMs)).size).toBe(1);
  });

  test("is never started by a minority, and removes at most a third of the ring in ten minutes", () => {
    const sim = settledSim({ seed: 2, nodes: 5 });
    const minority = sim.nodes.slice(0, 2);
    const startMs = sim.nowMs;
    sim.cut(minority, sim.nodes.slice(2));

    sim.runFor(500_000);

    const evictions = sim.eventsOf("evicting");
    const byMinority = evictions.filter(({ node }) => minority.some(({ id }) => id === node));
    expect(byMinority).toEqual([]);
    expect(evictions).toHaveLength(1);
    expect(evictions[0]!.atMs - startMs).toBeGreaterThan(60_000);
  });

  test("of a second node of five waits ten minutes, even if the first was replaced", () => {
    const sim = settledSim({ seed: 4, nodes: 5 });
    sim.crash(sim.node(4));
    sim.runFor(90_000);
    const successor = sim.addNode();
    sim.runFor(5_000);
    sim.setSelf(successor, { ringState: "active" });
    sim.runFor(5_000);
    sim.crash(sim.node(3));

    const evicted = () => new Set(sim.eventsOf("evicting").map(({ event }) => event.member));
    sim.runFor(450_000);
    const early = evicted();
    sim.runFor(200_000);

    const [first, second] = [sim.node(4).id, sim.node(3).id];
    expect(early).toEqual(new Set([first]));
    expect(evicted()).toEqual(new Set([first, second]));
  });

  test("is reported to the evicted node, which can rejoin after a restart", () => {
    const sim = settledSim({ seed: 3, nodes: 5 });
    const victim = sim.node(4);
    sim.cut([victim], sim.nodes.slice(0, 4));
    sim.runFor(90_000);
    sim.heal();

    const learnt = sim.runUntilTrue(() => victim.membership.self.ringState === "evicted", 10_000);
    sim.crash(victim);
    sim.restart(victim);

    expect(learnt).toBeDefined();
    expect(
      sim.runUntilTrue(() => sim.isConverged() && sim.isEverywhere(victim, "active"), 5_000),
    ).toBeDefined();
  });
});

describe("Leaving", () => {
  test("reaches all members at once, is final for that generation, and is not reported as a death", () => {
    for (const seed of seedsTo(5)) {
      const sim = settledSim({ seed, nodes: 5 });
      const leaver = sim.node(seed % 5);
      sim.setSelf(leaver, { ringState: "leaving" });
      sim.runFor(1_000);

      sim.setSelf(leaver, { ringState: "left" });
      const tookMs = sim.runUntilTrue(() => sim.isEverywhere(leaver, "left"), 1_000);
      const leftMs = sim.nowMs;
      sim.setSelf(leaver, { ringState: "active" });
      sim.runFor(5_000);
      sim.crash(leaver);
      sim.runFor(100_000);

      expect(tookMs, `seed ${seed}`).toBeLessThanOrEqual(10);
      expect(sim.isEverywhere(leaver, "left")).toBe(true);
      expect(wrongs(sim, leftMs), `seed ${seed}`).toEqual([]);
    }
  });
});

/** Injects random faults of all kinds for a minute, and then stops them. */
function storm(seed: number): SwimSim {
  const chance = new Prng(seed).fork("storm");
  const nodes = 3 + chance.below(6);
  const sim = settledSim({ seed, nodes, loss: chance.below(3) * 0.05, delayMs: [0.2, 1 + chance.below(60)] });
  const startMs = sim.nowMs;
  const pick = () => sim.node(chance.below(nodes));
  const crash = (node: SimNode, downMs: number) => {
    if (!node.isUp || sim.up.length < nodes) return;
    sim.crash(node);
    // Seed nodes keep their addresses: a node cannot join if all of its seeds have moved.
    const isMoving = chance.chance(0.5) && node !== sim.node(0) && node !== sim.node(1);
    sim.at(sim.nowMs + downMs, () =>
      sim.restart(node, isMoving ? `${node.id}.${node.boots}:7400` : node.address),
    );
  };
  for (let atMs = startMs; atMs < startMs + 60_000; atMs += 500 + chance.below(4_000)) {
    const [a, b, kind, ms] = [pick(), pick(), chance.below(5), chance.below(8_000)];
    sim.at(atMs, () => {
      if (kind === 0) sim.stall(a, ms / 4);
      if (kind === 1 && a !== b) sim.cutOneWay(a, b);
      if (kind === 2 && a !== b) sim.cut([a], [b]);
      if (kind === 3) sim.heal();
      if (kind === 4) crash(a, ms);
    });
  }
  sim.runUntil(startMs + 70_000);
  sim.heal();
  sim.loss = 0;
  return sim;
}

/**
 * Makes all members announce three successive ring IDs. Returns, for each ring, the ms until every member had
 * received every announcement.
 */
function changesOfRing(options: Partial<MembershipOptions>): readonly number[] {
  const sim = new SwimSim({ seed: 1, nodes: 90, loss: 0.01, options });
  const isKnown = (ringId: string) =>
    sim.nodes.every(({ membership }) =>
      membership.records().every(({ settledRingId }) => settledRingId === ringId),
    );
  sim.runUntilTrue(() => sim.nodes.every(({ membership }) => membership.records().length === 90), 60_000);
  return ["1", "2", "3"].map((name) => {
    const ringId = name.padStart(16, "0") as RingId;
    for (const [index, node] of sim.nodes.entries())
      sim.at(sim.nowMs + index * 5, () => {
        sim.rings.set(node.id, ringId);
        sim.setSelf(node, { settledRingId: ringId });
      });
    return sim.runUntilTrue(() => isKnown(ringId), 60_000) ?? Number.POSITIVE_INFINITY;
  });
}

describe("In a cluster of 90, changes of the ring", () => {
  test("are known to all within three seconds", () => {
    expect(Math.max(...changesOfRing({}))).toBeLessThan(3_000);
  });

  test("reach members that missed the gossip within 20 s", () => {
    const took = changesOfRing({ retransmitMult: 3 });

    expect(Math.max(...took)).toBeGreaterThan(2_000);
    expect(Math.max(...took)).toBeLessThan(20_000);
  });
});

describe("A random sequence of faults", () => {
  test("ends with all members alive in one view, and no incarnation raised by another member", () => {
    for (const seed of seedsTo(25)) {
      const sim = storm(seed);

      for (const viewer of sim.up) {
        for (const record of viewer.membership.records()) {
          const own = sim.nodes.find(({ id }) => id === record.id)!.membership.self;
          if (record.generation !== own.generation) continue;
          expect(record.incarnation, `seed ${seed}`).toBeLessThanOrEqual(own.incarnation);
        }
      }
      expectConverges(sim, 25_000);
      expect(sim.eventsOf("evicting"), `seed ${seed}`).toEqual([]);
    }
  });

  test("repeats exactly for the same seed, and differs for another", () => {
    const digests = [1, 2, 3].map((seed) => [storm(seed).digest, storm(seed).digest]);

    for (const [first, second] of digests) expect(second).toBe(first);
    expect(new Set(digests.map(([first]) => first)).size).toBe(3);
  });
});
