// Commits a script that deletes more keys than one transaction holds, as when a cache library flushes a tag.
// This is not atomic. Its steps are ordered so that readers may miss early, but no entry outlives the index
// (such as a set of keys) that names it:
//
// 1. Delete the entries: the keys whose values the script has not read. After a failure here the index is
//    intact, so the flush can be repeated.
// 2. Commit the other writes, which include the index, if their keys are unchanged (`index-rebase.ts`).
// 3. Delete the entries again. One that was rewritten during step 1 may have left the index unchanged,
//    because it was already a member, and step 2 has now removed it from there.

import { collectionKindOf } from "../../core/collections/collection-format.ts";
import type { Failure } from "../../core/messages/replies.ts";
import type { Change } from "../../core/messages/values.ts";
import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { askAll, asMaybeApplied, failureOf, retryOnTimeout } from "../command-call.ts";
import type { Keyspace } from "../keyspace.ts";
import { localFailure } from "../protocol/errors.ts";
import type { KeyView, PendingWrite } from "./transaction-view.ts";

/** Attempts at step 2. Each runs the whole script again, so there are fewer than for a small script. */
const COMMITS_MAX = 5;

/**
 * The most keys in step 2, and the size of their old values if they are more than a transaction holds. All
 * must be prepared in the second after which replicas abort a commit. Beyond these the script is refused.
 */
const CHECKED_KEYS_MAX = 1_024;
const CHECKED_BYTES_MAX = 16 * 1024 * 1024;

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
  /** Collections that were read and deleted, if too many for `rest`. Each is deleted if it is unchanged. */
  readonly indexes: readonly (readonly [key: string, version: number])[];
  /** The writes to commit atomically. */
  readonly rest: ReadonlyMap<string, PendingWrite>;
  /** Whether step 1 deletes no entry that the script has fetched, so that the script can run again. */
  readonly isRepeatable: boolean;
}

/** Divides the writes of a view; `undefined` if too many need to be atomic. */
export function planGroupDelete(
  view: KeyView,
  writeSet: GroupDeletePlan["rest"],
): GroupDeletePlan | undefined {
  const entries = [...view.dropped];
  if (writeSet.size <= TRANSACTION_KEYS_MAX)
    return { entries, indexes: [], rest: writeSet, isRepeatable: true };
  const deletes = [...writeSet].filter(([, { value }]) => value === undefined).map(([key]) => key);
  if (writeSet.size - deletes.length > TRANSACTION_KEYS_MAX) return undefined;
  const rest = new Map(writeSet);
  for (const key of deletes) if (view.blindDeletes.has(key) && rest.delete(key)) entries.push(key);
  const indexes: [string, number][] = [];
  for (const key of fitsCommit(view, rest) ? [] : deletes) {
    const read = view.asRead(key)!; // a key is read before it is written
    if (collectionKindOf(read) !== undefined && rest.delete(key)) indexes.push([key, read.version]);
  }
  const isRepeatable = entries.length === view.dropped.size;
  return fitsCommit(view, rest) ? { entries, indexes, rest, isRepeatable } : undefined;
}

function fitsCommit(view: KeyView, writes: GroupDeletePlan["rest"]): boolean {
  if (writes.size <= TRANSACTION_KEYS_MAX) return true;
  const bytes = [...writes.keys()].reduce((sum, key) => sum + (view.asRead(key)?.value?.length ?? 0), 0);
  return writes.size <= CHECKED_KEYS_MAX && bytes <= CHECKED_BYTES_MAX;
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
    { entries, indexes, rest, isRepeatable }: GroupDeletePlan,
    commitRest: () => Promise<"written" | "changed" | Failure>,
  ): Promise<"written" | "changed" | Failure> {
    this.#commits++;
    const failure = await this.#delete(entries.filter((key) => !this.#deleted.has(key)));
    if (failure !== undefined || indexes.length + rest.size === 0) return failure ?? "written";
    for (const key of entries) this.#deleted.add(key);
    const committed = rest.size === 0 ? "written" : await commitRest();
    if (committed === "changed")
      return isRepeatable && this.#commits < COMMITS_MAX ? "changed" : asMaybeApplied(INDEX_CHANGED);
    const ofIndexes = committed === "written" ? await this.#deleteUnchanged(indexes) : committed;
    const problem = (await this.#delete(entries)) ?? ofIndexes;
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

  async #deleteUnchanged(indexes: GroupDeletePlan["indexes"]): Promise<Failure | undefined> {
    const answers = await askAll(indexes, ([key, ifVersion], waiter) => {
      const change: Change = { ...TOMBSTONE, condition: "version", ifVersion };
      this.#keyspace.write(key, change, waiter);
    });
    const isChanged = answers.some((answer) => answer.kind === "written" && answer.outcome === false);
    return failureOf(answers) ?? (isChanged ? INDEX_CHANGED : undefined);
  }
}
