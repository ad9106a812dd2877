// Every scenario by name, for the tests and the command line.

import type { Scenario } from "../runner/run-seed.ts";
import { AVAILABILITY_SCENARIOS } from "./availability.ts";
import { allDisplaced, backupDrill, leftover } from "./backups.ts";
import { loss, stalls } from "./bad-links.ts";
import { batchedCommits, fullBudget } from "./budget.ts";
import { calm } from "./calm.ts";
import { clockOffset, clockOfPair } from "./clocks.ts";
import { collections, collectionTransactions, largeCollections } from "./collections.ts";
import { copiedEntries } from "./copied-entries.ts";
import { asyncCrash, behind, clearedLocks, crash, fullRestart, heldLocks, rollingCrash } from "./crashes.ts";
import { deaths } from "./deaths.ts";
import { eviction } from "./eviction.ts";
import { asyncOrder, readTakeover } from "./first-replica.ts";
import { formation } from "./formation.ts";
import { fullCrash } from "./full-crash.ts";
import { gray } from "./gray.ts";
import { hotKeys } from "./hot-keys.ts";
import { INVALIDATION_SCENARIOS } from "./invalidation.ts";
import { lateRetries } from "./late-retries.ts";
import { LATE_SNAPSHOT_SCENARIOS } from "./late-snapshots.ts";
import { LEASE_RACES } from "./lease-races.ts";
import { cutOffWhileJoining, evictedWhileCopying, joinAndLeave, stoppedTwin, twin } from "./membership.ts";
import { nearest } from "./nearest.ts";
import { droppedTombstones, endlessLoad, oldSnapshots } from "./old-snapshots.ts";
import { evictedOverwrite, overlap } from "./overlap.ts";
import { evictedPair, longCut, oneWay, partition } from "./partitions.ts";
import { pause } from "./pauses.ts";
import { blueGreen, lostMajority, platform, splitBrain } from "./platform.ts";
import { rateLimits } from "./rate-limits.ts";
import { READ_LEASE_SCENARIOS } from "./read-lease.ts";
import { RECONNECT_SCENARIOS } from "./reconnects.ts";
import { RECOVERY_SCENARIOS } from "./recovery.ts";
import { replacement, surge } from "./replacement.ts";
import { ringChanges } from "./ring-changes.ts";
import { faultySteps, ringSteps } from "./ring-steps.ts";
import { rollingUpgrade } from "./rolling-upgrade.ts";
import { asleep, sleep } from "./sleep.ts";
import { slowRemovals, slowRounds } from "./slow-rounds.ts";
import {
  calmSettings,
  changes,
  clearing,
  dense,
  forgetful,
  largeSlot,
  largeValues,
  loading,
  locks,
  pressure,
  settings,
  swarm,
  transfers,
} from "./swarm.ts";
import { TOLERANCE_SCENARIOS } from "./tolerance.ts";
import { uneven } from "./uneven.ts";
import { warm, warmOneByOne, warmResize, warmTransfers } from "./warm.ts";
import { watch } from "./watch.ts";

export const SCENARIOS: readonly Scenario[] = [
  calm,
  ...AVAILABILITY_SCENARIOS,
  ...RECONNECT_SCENARIOS,
  eviction,
  deaths,
  formation,
  partition,
  longCut,
  evictedPair,
  oneWay,
  loss,
  stalls,
  gray,
  crash,
  behind,
  overlap,
  evictedOverwrite,
  heldLocks,
  clearedLocks,
  hotKeys,
  slowRounds,
  slowRemovals,
  lateRetries,
  rollingCrash,
  fullRestart,
  warm,
  fullCrash,
  warmTransfers,
  warmResize,
  warmOneByOne,
  oldSnapshots,
  droppedTombstones,
  copiedEntries,
  endlessLoad,
  ...LATE_SNAPSHOT_SCENARIOS,
  asyncCrash,
  asyncOrder,
  readTakeover,
  ...READ_LEASE_SCENARIOS,
  ...LEASE_RACES,
  pause,
  asleep,
  sleep,
  joinAndLeave,
  evictedWhileCopying,
  cutOffWhileJoining,
  ringChanges,
  ringSteps,
  faultySteps,
  uneven,
  twin,
  stoppedTwin,
  allDisplaced,
  leftover,
  backupDrill,
  replacement,
  surge,
  platform,
  lostMajority,
  splitBrain,
  blueGreen,
  ...RECOVERY_SCENARIOS,
  nearest,
  watch,
  rollingUpgrade,
  clockOffset,
  clockOfPair,
  swarm,
  settings,
  calmSettings,
  ...TOLERANCE_SCENARIOS,
  dense,
  pressure,
  forgetful,
  largeSlot,
  clearing,
  changes,
  largeValues,
  collections,
  largeCollections,
  collectionTransactions,
  rateLimits,
  loading,
  ...INVALIDATION_SCENARIOS,
  transfers,
  locks,
  batchedCommits,
  fullBudget,
];

/** Returns the scenario with this name. @throws {Error} listing the valid names, if there is none */
export function scenarioNamed(name: string): Scenario {
  const scenario = SCENARIOS.find((each) => each.name === name);
  if (scenario === undefined) {
    throw new Error(`No scenario ${name}; there are ${SCENARIOS.map((each) => each.name).join(", ")}`);
  }
  return scenario;
}
