// A command that finds its key missing, such as GETDEL, normally sends no write. In the restore window
// (`core/node/recovery/restore-window.ts`) it must, or a late snapshot could bring the key back afterwards.

import type { Failure } from "../../core/messages/replies.ts";
import { TOMBSTONE_IF_MISSING } from "../../core/replica/restore-tombstones.ts";
import { askAll, failureOf } from "../command-call.ts";
import type { Keyspace } from "../keyspace.ts";

/** Gives missing keys a tombstone. Returns whether all are still missing. Changes no value. */
export async function confirmAbsence(
  keyspace: Keyspace,
  keys: readonly string[],
): Promise<boolean | Failure> {
  const failure = failureOf(
    await askAll(keys, (key, waiter) => keyspace.write(key, TOMBSTONE_IF_MISSING, waiter)),
  );
  if (failure !== undefined) return { ...failure, applied: "no" };
  const answers = await askAll(keys, (key, waiter) => keyspace.get(key, "exists", waiter, "quorum"));
  return failureOf(answers) ?? answers.every((answer) => answer.kind === "got" && !answer.found);
}
