// Assertions for bugs. They stay on in production: a node with a broken invariant must stop before it
// corrupts data that other members trust. Never use them to validate input from a peer or a caller.

/** Throws when `condition` is false. For bugs only, never for input. */
export function assert(condition: boolean, expected: string): asserts condition {
  if (!condition) throw new AssertionError(expected);
}

/** Marks the unreachable end of a `switch` over a tagged union. */
export function assertNever(value: never): never {
  throw new AssertionError(`every case of the switch to be handled, received ${JSON.stringify(value)}`);
}

/** Thrown by {@link assert}: a bug in Ringhold, not an operating error. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";

  constructor(expected: string) {
    super(`Assertion failed, expected ${expected}`);
  }
}
