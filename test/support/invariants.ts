// Makes a broken invariant of the protocols throw. Vitest's setup and the simulator import this.

import { AssertionError } from "../../src/base/assert.ts";
import { listenToInvariants } from "../../src/base/invariants.ts";

listenToInvariants((expected) => {
  throw new AssertionError(expected);
});
