// Runs one scenario with one seed. `runSeed` runs it twice and requires equal fingerprints.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { checkDefaultReads } from "../checkers/default-reads.ts";
import { UNDECIDED, Violation } from "../checkers/violation.ts";
import { World, type WorldOptions } from "../world/world.ts";

/** Creates the simulated cluster of a run, with the options that the scenario needs. */
export type WorldMaker = (options?: Partial<WorldOptions>) => World;

export interface Scenario {
  readonly name: string;
  /** One sentence: what happens and what must hold. */
  readonly title: string;
  /** Runs the scenario. @throws {Violation} when an invariant is violated */
  run(make: WorldMaker, seed: number): void;
}

export interface RunResult {
  readonly seed: number;
  readonly scenario: string;
  readonly digest: string;
  readonly events: number;
  readonly simulatedMs: number;
  readonly violation: Violation | undefined;
  readonly operations: { readonly ok: number; readonly fail: number; readonly info: number };
  readonly eventCounts: ReadonlyMap<string, number>;
}

export interface RunOptions {
  readonly hashes: Hashes;
  /** Options that override the scenario's own, such as a deliberately broken node or tracing. */
  readonly overrides?: Partial<WorldOptions>;
}

/**
 * Runs a scenario once. An invariant violation is returned in the result. Any other exception is a bug in the
 * simulator or the core.
 */
export function runOnce(seed: number, scenario: Scenario, options: RunOptions): RunResult {
  let world: World | undefined;
  let violation: Violation | undefined;
  const make: WorldMaker = (wanted = {}) => {
    world = new World({ seed, hashes: options.hashes, ...wanted, ...options.overrides });
    return world;
  };
  try {
    scenario.run(make, seed);
    if (world !== undefined) checkEveryRun(world);
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  }
  const operations = { ok: 0, fail: 0, info: 0 };
  for (const { type } of world?.history.operations ?? []) if (type !== "open") operations[type]++;
  return {
    seed,
    scenario: scenario.name,
    digest: world?.digest.hex() ?? "",
    events: world?.queue.count ?? 0,
    simulatedMs: world?.nowMs ?? 0,
    violation,
    operations,
    eventCounts: world?.eventCounts ?? new Map(),
  };
}

/** A search may reach its step limit on this many keys of a run. More would leave the run unchecked. */
const UNDECIDED_MAX = 1;

function checkEveryRun(world: World): void {
  checkDefaultReads(world);
  const undecided = world.eventCounts.get(UNDECIDED) ?? 0;
  if (undecided > UNDECIDED_MAX)
    throw new Violation("histories are checked", `${undecided} linearizability searches were undecided`);
}

/** Runs a scenario twice with one seed. A different fingerprint is itself a violation. */
export function runSeed(seed: number, scenario: Scenario, options: RunOptions): RunResult {
  const first = runOnce(seed, scenario, options);
  if (first.violation !== undefined) return first;
  const second = runOnce(seed, scenario, options);
  if (second.digest === first.digest && second.violation === undefined) return first;
  const violation = new Violation(
    "determinism",
    `two runs differ: ${first.digest} after ${first.events} events, ${second.digest} after ${second.events} ${second.violation?.message ?? ""}`,
  );
  return { ...first, violation };
}

/** Describes a failed run: its seed, the violated invariant, the event number and a command to repeat it. */
export function describeFailure({ seed, scenario, violation }: RunResult): string {
  if (violation === undefined) return "";
  return `seed ${seed} of ${scenario} breaks "${violation.invariant}" at event ${violation.event}
${violation.message}
repeat: npm run sim -- --seed ${seed} --scenario ${scenario}`;
}

/** Throws the description of the failure, if there is one: for tests. */
export function expectHolds(result: RunResult): void {
  if (result.violation !== undefined) throw new Error(describeFailure(result));
}
