// Loads a transaction's keys into its view concurrently. Its commands run in turn, and would otherwise take a
// round trip each, during which other clients change the keys that were read first.

import type { Failure } from "../../core/messages/replies.ts";
import { readEach } from "../keyspace/fan-out.ts";
import type { Got } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { localFailure } from "../protocol/errors.ts";

const TOO_LARGE = localFailure("ERR_TOO_LARGE", "The values are too large to load at once");

/** Returns whether all keys were loaded. Stops at a failure, and once the values exceed `bytesMax`. */
export async function prefetch(view: KeyView, keys: readonly string[], bytesMax: number): Promise<boolean> {
  let bytes = 0;
  const take = ({ value }: Got): Failure | undefined => {
    bytes += value.length;
    return bytes > bytesMax ? TOO_LARGE : undefined;
  };
  return (await readEach(keys, (key, waiter) => view.load(key, waiter), take)) === undefined;
}
