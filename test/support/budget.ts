// How much of a test file runs: `npm test` gives it the small budget and skips its slow cases. Every other
// command runs it in full.

/** Whether this is `npm test`. `{ skip: IS_QUICK_TIER }` leaves a slow case to the long tier. */
export const IS_QUICK_TIER: boolean = process.env.TEST_BUDGET === "small";

/** Returns the number of runs, or the depth, for the current tier. `small` defaults to a tenth. */
export function budget(full: number, small: number = Math.ceil(full / 10)): number {
  return IS_QUICK_TIER ? small : full;
}

/** Returns the cases for the current tier: `npm test` runs only the first, which should be a cheap one. */
export function firstIfQuick<T>(cases: readonly T[]): readonly T[] {
  return IS_QUICK_TIER ? cases.slice(0, 1) : cases;
}
