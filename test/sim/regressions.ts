// Races that once broke a guarantee and have no scripted test. Each seed must reach the mark in the repaired
// branch (`src/base/marks.ts`), and every mark needs a seed.

import type { Mark } from "../../src/base/marks.ts";

export const REGRESSIONS: Readonly<
  Record<Mark, { readonly scenario: string; readonly seed: number; readonly fault: string }>
> = {
  "reads reported to a pre-copying node": {
    scenario: "platform",
    seed: 6002,
    fault: "a node on probation was not told which keys are read, and evicted a hot one",
  },
  "late write under an early ballot": {
    scenario: "slow-rounds",
    seed: 1,
    fault: "writes expired behind one slow round of their key, and their retries came too late",
  },
  "ring change held back by a stop": {
    scenario: "faulty-steps",
    seed: 270109007,
    fault:
      "all nodes stopped during a ring change, and those still copying lost their sources and their writes",
  },
  "stop waits for a copying member": {
    scenario: "faulty-steps",
    seed: 11,
    fault: "all nodes stopped, and the sources exited before a copying member could finish",
  },
  "stop waits for a joining node": {
    scenario: "zombie",
    seed: 35022,
    fault: "stopping members had no link to the new nodes yet, and exited as if all nodes were stopping",
  },
  "snapshots merged during a stuck copy": {
    scenario: "warm-transfers",
    seed: 6001,
    fault: "warm-up waited for a transaction whose record was in a slot that it would merge only afterwards",
  },
  "eviction waits for snapshots": {
    scenario: "warm-resize",
    seed: 6001,
    fault: "the founder evicted its former members early, and served without the other nodes' snapshots",
  },
  "kept place in a queued member table": {
    scenario: "warm-resize",
    seed: 6001,
    fault: "evicted nodes took their old places from a queued member table, and a slot was emptied",
  },
  "trusted snapshot merged with all members": {
    scenario: "warm-transfers",
    seed: 6001,
    fault:
      "a node returned just after its eviction, and did not ask the member that had held its slots since",
  },
  "former member rejoins as a newcomer": {
    scenario: "restarted-pair",
    seed: 6001,
    fault: "a node that rejoined after its eviction counted as a lost copy, and a slot was emptied",
  },
  "founder outlived a cluster": {
    scenario: "outlived-ring",
    seed: 6001,
    fault: "nodes on probation outlived the only member, and the new cluster granted a held lock at once",
  },
  "namesake at the same address": {
    scenario: "twin",
    seed: 33009,
    fault: "a process whose name and address a later one took went on acknowledging writes",
  },
  "warm-up cancelled by a rejoin": {
    scenario: "evicted-while-copying",
    seed: 1,
    fault: "a node learned of its eviction while it copied slots, found no sources, and emptied the slots",
  },
  "isolation ends without a ring": {
    scenario: "stopped-twin",
    seed: 9900009,
    fault: "a node that woke to find its name taken reported that it had discarded all slots",
  },
  "absence hidden by a full purge log": {
    scenario: "locks",
    seed: 270109574,
    fault:
      "the checker rejected a miss that the manual allows when a purge log is full and a replica is lost",
  },
  "displaced node meets restarted members": {
    scenario: "leftover",
    seed: 43,
    fault: "the restarted members waited for ever for the cluster that a displaced process claimed to know",
  },
  "displaced node finds its namesake awaited": {
    scenario: "leftover",
    seed: 44,
    fault: "a displaced process took the place of a member that was about to restore its snapshot",
  },
};
