// Simulates membership alone at any cluster size (`npm run sim -- --nodes 300`). Measures how long an update
// takes to reach every node, the gossip traffic, and whether a healthy node is declared dead. Runs on
// test/sim/full-size/swim-sim.ts.

import { Prng } from "../../../src/base/hashing/prng.ts";
import { roundOf } from "../../../src/core/liveness/heartbeats.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../src/core/options.ts";
import { HEARTBEAT_MS } from "../../../src/core/shared/failover-timing.ts";
import { type SimNode, SwimSim } from "./swim-sim.ts";

const QUIET_MS = 10_000;
const NEWS_MS_MAX = 60_000;
const TROUBLE_MS = 60_000;
/** The pause between two measured membership changes, so that their gossip does not overlap. */
const PAUSE_MS = 500;

/** For each kind of membership change, the ms until all running nodes knew of it, once per run. */
export type NewsTimes = Readonly<Record<NewsKind, readonly number[]>>;

/** The measurements for one cluster size. */
export interface MembershipFigures {
  readonly nodes: number;
  readonly messagesPerNodeSecond: number;
  readonly news: NewsTimes;
  /** How often a healthy member was declared dead, during one minute of each of the {@link TROUBLES}. */
  readonly falseDeaths: readonly number[];
}

/** The membership changes to measure. Each returns a check of whether all running nodes know of it. */
const NEWS = {
  "a join": (sim) => {
    const node = sim.addNode();
    return () => sim.isEverywhere(node, "active");
  },
  "a leave": (sim, chance) => {
    const node = anyOf(sim, chance);
    sim.setSelf(node, { ringState: "left" });
    const isKnown = () => sim.isEverywhere(node, "left");
    return () => isKnown() && end(sim, node);
  },
  "a killed process": (sim, chance) => {
    const node = anyOf(sim, chance);
    sim.crash(node);
    return () => sim.isDeadEverywhere(node);
  },
  // No connection is closed. Each other node notices only when its own heartbeats go unanswered.
  "a loss of power": (sim, chance) => {
    const node = anyOf(sim, chance);
    const { roundMs } = roundOf(sim.up.length, MEMBERSHIP_DEFAULTS.leaseMs);
    sim.crash(node, () => roundMs * chance.float() + 3 * HEARTBEAT_MS);
    return () => sim.isDeadEverywhere(node);
  },
} satisfies Readonly<Record<string, (sim: SwimSim, chance: Prng) => () => boolean>>;

type NewsKind = keyof typeof NEWS;
const NEWS_KINDS = Object.keys(NEWS) as readonly NewsKind[];

/** Faults that must not cause a healthy member to be declared dead. */
const TROUBLES: readonly { readonly title: string; begin(sim: SwimSim, chance: Prng): void }[] = [
  {
    title: "1 % loss and stalls of a second",
    begin(sim, chance) {
      sim.loss = 0.01;
      stallSome(sim, chance, 1_000);
    },
  },
  {
    title: "5 % loss and stalls of a second",
    begin(sim, chance) {
      sim.loss = 0.05;
      stallSome(sim, chance, 1_000);
    },
  },
  {
    title: "a fifth of a core",
    begin(sim, chance) {
      const node = sim.node(chance.below(sim.nodes.length));
      for (let ms = 0; ms < TROUBLE_MS / 2; ms += 100) sim.at(sim.nowMs + ms, () => sim.stall(node, 80));
    },
  },
];

/** Runs the measurements for one seed. Each membership change is repeated `runs` times, with 1 % loss. */
export function measureMembership(nodes: number, seed: number, runs: number): MembershipFigures {
  const sim = new SwimSim({ seed, nodes, tellsLinks: true, isQuick: true });
  sim.runUntilTrue(() => sim.nodes.every(({ membership }) => membership.records().length === nodes), 120_000);
  const sentBefore = sim.nodes.reduce((sum, { sent }) => sum + sent, 0);
  sim.runFor(QUIET_MS);
  const sent = sim.nodes.reduce((sum, node) => sum + node.sent, 0) - sentBefore;

  const falseDeaths = TROUBLES.map(({ begin }, index) => {
    const fromMs = sim.nowMs;
    begin(sim, new Prng(seed).fork(`trouble ${index}`));
    sim.runFor(TROUBLE_MS);
    sim.loss = 0;
    return sim.eventsOf("memberLiveness", fromMs).filter(({ event }) => event.liveness === "dead").length;
  });
  return {
    nodes,
    messagesPerNodeSecond: (sent / nodes / QUIET_MS) * 1000,
    news: measureNews(sim, new Prng(seed).fork("news"), runs),
    falseDeaths,
  };
}

function measureNews(sim: SwimSim, chance: Prng, runs: number): NewsTimes {
  sim.loss = 0.01;
  const size = sim.up.length;
  const times = Object.fromEntries(NEWS_KINDS.map((kind) => [kind, [] as number[]])) as Record<
    NewsKind,
    number[]
  >;
  for (let run = 0; run < runs; run++) {
    for (const kind of NEWS_KINDS) {
      const isKnown = NEWS[kind](sim, chance);
      times[kind].push(sim.runUntilTrue(isKnown, NEWS_MS_MAX) ?? Number.POSITIVE_INFINITY);
      while (sim.up.length < size) sim.addNode();
      sim.runFor(PAUSE_MS);
    }
  }
  return times;
}

/** Picks a random running node that is not a seed node. */
function anyOf(sim: SwimSim, chance: Prng): SimNode {
  return chance.pick(sim.up.slice(2))!;
}

/** Stops the process of a node that has left the cluster. */
function end(sim: SwimSim, node: SimNode): true {
  sim.crash(node);
  return true;
}

/** Stalls a tenth of the members, each about every ten seconds. */
function stallSome(sim: SwimSim, chance: Prng, stallMs: number): void {
  for (const node of sim.nodes) {
    if (!chance.chance(0.1)) continue;
    for (let ms = chance.below(10_000); ms < TROUBLE_MS - 1_000; ms += 5_000 + chance.below(10_000)) {
      sim.at(sim.nowMs + ms, () => sim.stall(node, stallMs));
    }
  }
}

/** Formats the measurements of several seeds as a table. */
export function membershipTable(rows: readonly MembershipFigures[]): string {
  const lines: string[] = [];
  for (const nodes of new Set(rows.map((row) => row.nodes))) {
    const own = rows.filter((row) => row.nodes === nodes);
    const said = Math.max(...own.map((row) => row.messagesPerNodeSecond)).toFixed(1);
    lines.push(`${nodes} members; at rest each sends ${said} messages of gossip a second`);
    for (const kind of NEWS_KINDS) {
      const times = own.flatMap(({ news }) => news[kind]).sort((a, b) => a - b);
      if (times.length === 0) continue;
      const [median, longest] = [times[times.length >> 1]!, times.at(-1)!].map((ms) =>
        (ms / 1000).toFixed(1),
      );
      lines.push(`  ${kind} is known to all after ${median} s, ${longest} s at most in ${times.length} runs`);
    }
    for (const [index, { title }] of TROUBLES.entries()) {
      const deaths = own.reduce((sum, row) => sum + row.falseDeaths[index]!, 0);
      lines.push(`  healthy members said dead in ${own.length} minutes of ${title}: ${deaths}`);
    }
  }
  return lines.join("\n");
}
