// Swarm testing (Groce et al. 2012): each seed selects its own subset of the fault types.

import type { Scenario } from "../runner/run-seed.ts";
import {
  drawChangesPlan,
  drawClearingPlan,
  drawDensePlan,
  drawForgetfulPlan,
  drawLargeSlotPlan,
  drawLoadingPlan,
  drawLocksPlan,
  drawPlan,
  drawPressurePlan,
  drawSettingsPlan,
  drawTransfersPlan,
  runPlan,
} from "../runner/swarm-plan.ts";

export const swarm: Scenario = {
  name: "swarm",
  title:
    "Each seed draws which faults exist and how often: every promise holds, and the cluster comes to rest when they stop.",
  run(make, seed) {
    runPlan(make, drawPlan(seed));
  },
};

export const settings: Scenario = {
  name: "settings",
  title:
    "A swarm that also draws the replica count, the modes, `recover` and `eviction`: each keeps what it promises.",
  run(make, seed) {
    runPlan(make, drawSettingsPlan(seed));
  },
};

export const calmSettings: Scenario = {
  name: "calm-settings",
  title: "Without faults, no call fails in any of those settings.",
  run(make, seed) {
    const plan = drawSettingsPlan(seed);
    const workload = { ...plan.workload, deaths: 0, timeoutMs: 1_000 };
    runPlan(make, { ...plan, workload, network: {}, faults: [], durationMs: 3_000, mustServe: true });
  },
};

export const dense: Scenario = {
  name: "dense",
  title: "The same for a short time under a dense load: many operations of one key at any instant.",
  run(make, seed) {
    runPlan(make, drawDensePlan(seed));
  },
};

export const pressure: Scenario = {
  name: "pressure",
  title:
    "A swarm whose stores are far too small: misses are no loss, but nothing that was overwritten or deleted comes back.",
  run(make, seed) {
    runPlan(make, drawPressurePlan(seed));
  },
};

export const forgetful: Scenario = {
  name: "forgetful",
  title:
    "A dense swarm on one slot whose tombstones are dropped at once: what was there may be missed, and nothing that was deleted comes back.",
  run(make, seed) {
    runPlan(make, drawForgetfulPlan(seed));
  },
};

export const largeSlot: Scenario = {
  name: "large-slot",
  title: "A dense swarm on one large slot, which changes while it is copied, compared and listed in steps.",
  run(make, seed) {
    runPlan(make, drawLargeSlotPlan(seed));
  },
};

export const changes: Scenario = {
  name: "changes",
  title:
    "A dense swarm of increments, conditions, deletes and touches of a few keys: all that happens to a key has one order.",
  run(make, seed) {
    runPlan(make, drawChangesPlan(seed));
  },
};

export const largeValues: Scenario = {
  name: "large-values",
  title:
    "Reads, touches and conditional sets that send only the heads of large values are linearizable in a dense swarm.",
  run(make, seed) {
    const plan = drawChangesPlan(seed);
    runPlan(make, { ...plan, workload: { ...plan.workload, hasLargeValues: true } });
  },
};

export const transfers: Scenario = {
  name: "transfers",
  title:
    "A swarm of transactions on a few keys, with plain reads and writes of them: everybody sees all of one or nothing, in one order.",
  run(make, seed) {
    runPlan(make, drawTransfersPlan(seed));
  },
};

export const locks: Scenario = {
  name: "locks",
  title:
    "A swarm of programs that take locks, stand still with them and die with them: each lock has one holder, and its tokens rise.",
  run(make, seed) {
    runPlan(make, drawLocksPlan(seed));
  },
};

export const clearing: Scenario = {
  name: "clearing",
  title:
    "A dense swarm in which everything is removed now and then: it is gone at once, and what is written later is not.",
  run(make, seed) {
    runPlan(make, drawClearingPlan(seed));
  },
};

export const loading: Scenario = {
  name: "loading",
  title:
    "A swarm that loads through the cache: what was read from the source before a change is never found after it.",
  run(make, seed) {
    runPlan(make, drawLoadingPlan(seed));
  },
};
