// A command that finds its key missing, such as GETDEL, normally sends no write. In the restore window
// (`core/recovery/restore-window.ts`) it must, or a late snapshot could bring the key back afterwards.
// A delete always must, because `getOrSet` may hold a stale value under the key, or be loading one.

import type { Failure } from "../../core/messages/replies.ts";
import { DELETE_IF_ABSENT } from "../../core/messages/values.ts";
import { TOMBSTONE_IF_MISSING } from "../../core/replica/restore-tombstones.ts";
import { FOUND_NOTHING } from "../../core/store/entry.ts";
import { askAll, failureOf } from "../keyspace/fan-out.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

/** Deletes keys that read as missing. Returns whether all still were. Changes no live value. */
export async function deleteAbsent(keyspace: Keyspace, keys: readonly string[]): Promise<boolean | Failure> {
  const change = { ...DELETE_IF_ABSENT, format: FOUND_NOTHING };
  const answers = await askAll(keys, (key, waiter) => keyspace.write(key, change, waiter));
  const failure = failureOf(answers);
  if (failure !== undefined) return { ...failure, applied: "no" };
  return answers.every((answer) => answer.kind === "written" && answer.outcome === true);
}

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
