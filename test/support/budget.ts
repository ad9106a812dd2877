// How much of a test file runs in each tier. A file that imports this module runs in two: with the small
// budget and without its slow cases in `npm test`, and in full in `npm run test:long`.

/** Whether this is `npm test`. `{ skip: IS_QUICK_TIER }` leaves a slow case to the long tier. */
export const IS_QUICK_TIER: boolean = process.env.TEST_BUDGET === "small";

/** Returns the number of runs, or the depth, for the current tier. `small` defaults to a tenth. */
export function budget(full: number, small: number = Math.ceil(full / 10)): number {
  return IS_QUICK_TIER ? small : full;
}
