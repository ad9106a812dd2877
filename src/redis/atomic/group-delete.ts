// Commits a script that deletes more keys than one transaction holds, as when a cache library flushes a tag.
// This is not atomic. Its steps are ordered so that readers may miss early, but no entry outlives the index
// (such as a set of keys) that names it:
//
// 1. Delete the entries: the keys whose values the script has not read. After a failure here the index is
//    intact, so the flush can be repeated.
// 2. Commit the other writes, which include the index, if their keys are unchanged (`index-rebase.ts`).
// 3. Delete the entries again. One that was rewritten during step 1 may have left the index unchanged,
//    because it was already a member, and step 2 has now removed it from there.
//
// No step runs if step 2 would meet a limit (`commit-trial.ts`).

import type { Failure } from "../../core/messages/replies.ts";
import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { askAll, asMaybeApplied, failureOf, retryOnTimeout } from "../keyspace/fan-out.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { KeyView, PendingWrite } from "../keyspace/transaction-view.ts";
import { localFailure } from "../protocol/errors.ts";

/** Attempts at step 2. Each runs the whole script again, so there are fewer than for a small script. */
const COMMITS_MAX = 5;

/** Unlike a `delete`, this does not report whether the key existed, so it needs no Paxos round. */
const TOMBSTONE = {
  type: "put",
  value: undefined,
  format: 0,
  expiresAt: 0,
  condition: "none",
  ifVersion: 0,
} as const;

/** Stands for every successful delete, so that a large group keeps no object for each. */
const WRITTEN = { kind: "written", id: 0, outcome: true } as const;

const INDEX_CHANGED = localFailure(
  "ERR_OVERLOADED",
  "The script deleted its keys, but others that it had read kept changing: run it again",
);

/** A script's writes, divided among the steps. */
export interface GroupDeletePlan {
  /** The keys to delete whatever they hold. */
  readonly entries: readonly string[];
  /** The writes to commit atomically. */
  readonly rest: ReadonlyMap<string, PendingWrite>;
  /** Whether step 1 deletes no entry that the script has fetched, so that the script can run again. */
  readonly isRepeatable: boolean;
}

/** Divides the writes of a view; `undefined` if more than `valuesMax` of them store a value. */
export function planGroupDelete(
  view: KeyView,
  writeSet: GroupDeletePlan["rest"],
  valuesMax: number,
): GroupDeletePlan | undefined {
  const entries = [...view.dropped];
  if (writeSet.size <= TRANSACTION_KEYS_MAX) return { entries, rest: writeSet, isRepeatable: true };
  const deletes = [...writeSet].filter(([, { value }]) => value === undefined).map(([key]) => key);
  if (writeSet.size - deletes.length > valuesMax) return undefined;
  const rest = new Map(writeSet);
  for (const key of deletes) if (view.blindDeletes.has(key) && rest.delete(key)) entries.push(key);
  return { entries, rest, isRepeatable: entries.length === view.dropped.size };
}

/** Runs the steps, and remembers what is deleted across the attempts of one script. */
export class GroupDelete {
  readonly #keyspace: Keyspace;
  readonly #deleted = new Set<string>();
  #commits = 0;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  /** Whether keys may have been deleted. */
  get hasBegun(): boolean {
    return this.#commits > 0;
  }

  /** Returns `changed` if the script must run again. `commitRest` commits `plan.rest`. */
  async run(
    { entries, rest, isRepeatable }: GroupDeletePlan,
    commitRest: () => Promise<"written" | "changed" | Failure>,
  ): Promise<"written" | "changed" | Failure> {
    this.#commits++;
    const failure = await this.#delete(entries.filter((key) => !this.#deleted.has(key)));
    if (failure !== undefined || rest.size === 0) return failure ?? "written";
    for (const key of entries) this.#deleted.add(key);
    const committed = await commitRest();
    if (committed === "changed")
      return isRepeatable && this.#commits < COMMITS_MAX ? "changed" : asMaybeApplied(INDEX_CHANGED);
    const problem = (await this.#delete(entries)) ?? (committed === "written" ? undefined : committed);
    return problem === undefined ? "written" : asMaybeApplied(problem);
  }

  async #delete(keys: readonly string[]): Promise<Failure | undefined> {
    return failureOf(
      await askAll(
        keys,
        retryOnTimeout((key, waiter) => this.#keyspace.write(key, TOMBSTONE, waiter)),
        (answer) => (answer.kind === "written" ? WRITTEN : answer),
      ),
    );
  }
}
