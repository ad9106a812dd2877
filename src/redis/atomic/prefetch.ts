// Loads a transaction's keys into its view concurrently. Its commands run in turn, and would otherwise take a
// round trip each, during which other clients change the keys that were read first.

import { askAll, failureOf } from "../keyspace/fan-out.ts";
import type { Answer } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { localFailure } from "../protocol/errors.ts";
import { NOT_FOUND } from "../protocol/values.ts";

const TOO_LARGE = localFailure("ERR_TOO_LARGE", "The values are too large to load at once");

/** Returns whether all keys were loaded. Stops at a failure, and once the values exceed `bytesMax`. */
export async function prefetch(view: KeyView, keys: readonly string[], bytesMax: number): Promise<boolean> {
  let bytes = 0;
  const answers = await askAll(
    keys,
    (key, waiter) => {
      const settle = (answer: Answer): void => {
        if (answer.kind === "got") bytes += answer.value.length;
        waiter.settle(bytes > bytesMax ? TOO_LARGE : answer);
      };
      view.load(key, { settle });
    },
    (answer) => (answer.kind === "got" ? NOT_FOUND : answer),
  );
  return failureOf(answers) === undefined;
}
