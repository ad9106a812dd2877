// The verdict of a chaos run. A slow machine can miss a latency goal, but must not break a promise.

import type { ScenarioResult } from "./scenarios.ts";

/** Lists the broken promises, and apart from them the missed latency goals. */
export function verdictLines(results: readonly Pick<ScenarioResult, "scenario" | "checks">[]): string[] {
  const missed = (wantsGoals: boolean): string =>
    results
      .flatMap(({ scenario, checks }) =>
        checks
          .filter(({ isKept, isLatencyGoal = false }) => !isKept && isLatencyGoal === wantsGoals)
          .map(({ what }) => `${scenario} (${what})`),
      )
      .join(", ");
  const [promises, goals] = [missed(false), missed(true)];
  return [
    promises === "" ? "Every promise was kept." : `Broken promises: ${promises}.`,
    goals === ""
      ? "Every latency goal was met."
      : `Missed latency goals, which depend on the machine: ${goals}.`,
  ];
}

/** Whether every promise was kept and, with `isStrict`, every latency goal was met. */
export function hasPassed(
  results: readonly Pick<ScenarioResult, "checks">[],
  { isStrict }: { readonly isStrict: boolean },
): boolean {
  return results
    .flatMap(({ checks }) => checks)
    .every(({ isKept, isLatencyGoal }) => isKept || (isLatencyGoal === true && !isStrict));
}
