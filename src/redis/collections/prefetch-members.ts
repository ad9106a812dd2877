// Fetches the members that a transaction's commands need of large collections, all at once.
// The commands would otherwise take a round trip each, and more of them would end in a conflict.

import { isLookup, type Selection } from "../../core/collections/selection.ts";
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
  const ranks: (readonly [key: string, Selection])[] = [];
  for (const { spec, request } of partial.size === 0 ? [] : commands) {
    const command = COLLECTION_COMMANDS[spec.name];
    if (command === undefined || !spec.hasOneKey) continue;
    const call = new Call(spec, request, view, { callDone: () => {} });
    try {
      const key = call.key(1);
      const need =
        "query" in command
          ? { kind: command.kind, selection: command.query(call)[0] }
          : needOf(command, call, { key, wallMs });
      const collection = partial.get(key)?.collection;
      if (need === undefined || collection === undefined) continue;
      if ("edit" in need) collection.expect(need.edit);
      else if (need.kind === collection.stored.data.header.kind) {
        collection.expect(need.selection);
        if (need.selection.type === "members" && !isLookup(need.selection)) ranks.push([key, need.selection]);
      }
    } catch (error) {
      // The command reports its invalid arguments when it runs.
      if (!(error instanceof CommandError)) throw error;
    }
  }
  await fetchExpected(view);
  if (ranks.length === 0 || view.isTorn || view.failure !== undefined) return;
  // A rank depends on the member's score, which is known only now.
  for (const [key, selection] of ranks) partial.get(key)?.collection.expect(selection);
  await fetchExpected(view);
}

function fetchExpected(view: KeyView): Promise<unknown> {
  return Promise.all(
    [...view.drafts.partial].map(([key, { collection }]) =>
      view.fetchLacking(key, collection.stored.takeLacking()),
    ),
  );
}
