// Warms up sides until their rates are level. A fixed time does not do: V8 optimizes the code of an increment
// for three times as long as that of a get, and longer still on a slow machine.
//
// The sides take turns here too, and must be measured right afterwards: nodes that had been idle for half a
// minute after their warm-up had half the rate of increments again.

/**
 * The rate is level when that of the last window is at most this factor above that of the window before.
 * A smaller gain cannot be told from the machine's noise.
 */
const GAIN_MAX = 1.05;
const STEPS_PER_WINDOW = 4;
/** After this many steps, the warm-up ends although a rate still rises. */
const STEPS_MAX = 28;

/** For cold code of nodes or Express, whose rate rises in stages with pauses of up to three seconds. */
export const LONG_STEP_MS = 1_000;
/** For a client alone, and for code that another load has just warmed up. */
export const SHORT_STEP_MS = 250;

export interface WarmUp {
  isLevel: boolean;
  failed: number;
  /** The rate in each step. */
  readonly rates: number[];
}

/** Applies one side's load for one step. */
type Step = () => Promise<Readonly<Record<"rate" | "failed", number>>>;

/** Takes a step of each side in turn, until each has been level. Returns the results in the same order. */
export async function warmUp(steps: readonly Step[]): Promise<WarmUp[]> {
  const sides = steps.map((step) => ({ step, result: { isLevel: false, failed: 0, rates: [] } as WarmUp }));
  for (let count = 0; count < STEPS_MAX && sides.some(({ result }) => !result.isLevel); count++) {
    for (const { step, result } of sides) {
      const { rate, failed } = await step();
      result.rates.push(Math.round(rate));
      result.failed += failed;
      result.isLevel ||= isLevel(result.rates);
    }
  }
  return sides.map(({ result }) => result);
}

function isLevel(rates: readonly number[]): boolean {
  if (rates.length < 2 * STEPS_PER_WINDOW) return false;
  const sum = (steps: readonly number[]): number => steps.reduce((total, rate) => total + rate, 0);
  const before = sum(rates.slice(-2 * STEPS_PER_WINDOW, -STEPS_PER_WINDOW));
  return sum(rates.slice(-STEPS_PER_WINDOW)) <= GAIN_MAX * before;
}
