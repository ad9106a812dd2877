// The size of a property test or a search. A test file that imports this module runs in two tiers: with the
// small budget in `npm test`, and with the full one in `npm run test:long`.

/** Returns the number of runs, or the depth, for the current tier. `small` defaults to a tenth. */
export function budget(full: number, small: number = Math.ceil(full / 10)): number {
  return process.env.TEST_BUDGET === "small" ? small : full;
}
