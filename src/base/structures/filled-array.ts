// Creates an array whose items are about to be assigned. `new Array(count)` has holes, and if the application
// has frozen `Object.prototype`, V8 takes 120 ns for each assignment to a hole, instead of 3 ns.

const BLANKS: readonly undefined[] = Array.from({ length: 1_024 });

/** Returns `count` times `undefined`. The caller must assign every item. */
export function filledArray<T>(count: number): T[] {
  return (count <= BLANKS.length ? BLANKS.slice(0, count) : new Array(count).fill(undefined)) as T[];
}
