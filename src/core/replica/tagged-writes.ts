// The latest tagged writes that this replica has stored. An invalidation can turn a value into a tombstone
// before a majority has it. If the write added the tag, that tombstone replaces a value that is still valid,
// so whichever proposer adopts it must count the write as applied, just before the invalidation. The
// tombstone names no write, so Paxos promises take the names from here, and the write-back records them on a
// majority.

import { RecentMap } from "../../base/structures/recent-map.ts";
import { DECIDED_OPERATIONS_MAX } from "../messages/limits.ts";
import type { DecidedOperation } from "../messages/replicas.ts";
import { NO_CLIENT } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import type { Store } from "../store/store.ts";
import { rememberedOfAny } from "./compute-write-effect.ts";
import { tagsIn } from "./derived-writes.ts";

/** Between this many writes and twice as many are kept. A write needs its entry for a few round trips. */
const WRITES_MAX = 4_096;
const NONE: readonly DecidedOperation[] = [];

interface Written {
  readonly version: number;
  readonly writes: readonly DecidedOperation[];
}

export class TaggedWrites {
  readonly #store: Pick<Store, "hashOf">;
  /** By the key's hash. */
  readonly #written = new RecentMap<number, Written>(WRITES_MAX);

  constructor(store: Pick<Store, "hashOf">) {
    this.#store = store;
  }

  /** Notes a tagged value, or the write-back of its tombstone. `listed` are the writes that came with it. */
  stored(entry: Entry, listed: readonly DecidedOperation[] = NONE): void {
    const writes = entry.opClient === NO_CLIENT ? listed : taggedWritesIn(entry, listed);
    if (writes.length === 0) return;
    this.#written.set(this.#store.hashOf(entry.key), { version: entry.version, writes }, writes.length);
  }

  /** The writes that a tombstone without a writer stands for. */
  behind({ key, version }: Pick<Entry, "key" | "version">): readonly DecidedOperation[] {
    const written = this.#written.get(this.#store.hashOf(key));
    return written?.version === version ? written.writes : NONE;
  }
}

/** The write that made a tagged value, and those of its batch. Empty for any other entry. */
export function taggedWritesIn(
  entry: Entry,
  batch: readonly DecidedOperation[],
): readonly DecidedOperation[] {
  const { opClient, opSeq, opAttempt: attempt } = entry;
  if (tagsIn(entry).length === 0 || opClient === NO_CLIENT) return NONE;
  const own = { opClient, opSeq, attempt, number: rememberedOfAny(entry) };
  return batch.length === 0 ? [own] : [own, ...batch].slice(0, DECIDED_OPERATIONS_MAX);
}
