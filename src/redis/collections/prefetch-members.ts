// Fetches the members that a transaction's commands name in large collections, with one read for each key.
// The commands would otherwise take a round trip each, and more of them would end in a conflict.

import { Call } from "../calls/command-call.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { CommandError } from "../protocol/errors.ts";
import type { Queued } from "../session/session.ts";
import { COLLECTION_COMMANDS } from "./collection-command-registry.ts";
import { needOf } from "./collection-command-runner.ts";

/** The view must have loaded the keys. A failed read is left in the view. */
export async function prefetchMembers(
  view: KeyView,
  commands: readonly Queued[],
  wallMs: number,
): Promise<void> {
  const { partial } = view.drafts;
  for (const { spec, request } of partial.size === 0 ? [] : commands) {
    const command = COLLECTION_COMMANDS[spec.name];
    if (command === undefined || !spec.hasOneKey) continue;
    const call = new Call(spec, request, view, { callDone: () => {} });
    try {
      const key = call.key(1);
      const need =
        "query" in command ? { selection: command.query(call)[0] } : needOf(command, call, { key, wallMs });
      if (need !== undefined)
        partial.get(key)?.collection.expect("edit" in need ? need.edit : need.selection);
    } catch (error) {
      // The command reports its invalid arguments when it runs.
      if (!(error instanceof CommandError)) throw error;
    }
  }
  await Promise.all(
    [...partial].map(([key, { collection }]) => view.fetchLacking(key, collection.stored.takeLacking())),
  );
}
