// Commits the index of a large group (`group-delete.ts`) while other clients keep adding to it. Running the
// script again would take so long that the index would have changed again. Instead the script is ordered
// before the additions, which are applied to its result. Any other change of the index is a conflict.

import { Collection } from "../../core/collections/collection.ts";
import { compareBytes } from "../../core/collections/collection-format.ts";
import { readEach } from "../keyspace/fan-out.ts";
import { release, reserve } from "../keyspace/key-reservations.ts";
import type { Got, Waiter } from "../keyspace/keyspace.ts";
import type { PendingWrite } from "../keyspace/transaction-view.ts";
import { type CommitPorts, type Committed, commitWrites, type Item, itemOf } from "./commit-writes.ts";

/** A round fails only if it outlasts its reservation. After this many, the script runs again. */
const ROUNDS_MAX = 8;

export async function commitRebasing(ports: CommitPorts, items: readonly Item[]): Promise<Committed> {
  const { keyspace } = ports.services;
  let committed = await commitWrites(ports, items);
  for (let round = 0; committed === "changed" && round < ROUNDS_MAX; round++) {
    const reserved = await reserve(
      keyspace,
      items.map(({ key }) => key),
    );
    const rebased = await rebaseAll(ports, items);
    committed = Array.isArray(rebased) ? await commitWrites(ports, rebased) : rebased;
    if (committed !== "written") release(keyspace, reserved);
    if (rebased === "changed") break;
  }
  return committed;
}

async function rebaseAll(
  { services, view }: CommitPorts,
  items: readonly Item[],
): Promise<Item[] | Exclude<Committed, "written">> {
  const rebased: Item[] = [];
  const take = (current: Got, item: Item): undefined => {
    if (current.found !== item.ifVersion > 0) return;
    const { key, value, format, expiresAt, attributes = current.attributes } = item;
    const read = view.asRead(key)!; // a key is read before it is written
    const write = rebase({ value, format, expiresAt }, { read, current });
    if (write) rebased.push(itemOf(key, current.found ? current.version : 0, { ...write, attributes }));
  };
  const get = ({ key }: Item, waiter: Waiter): void => services.keyspace.get(key, "entry", waiter, "quorum");
  return (await readEach(items, get, take)) ?? (rebased.length === items.length ? rebased : "changed");
}

/** Returns `write` plus the members that were added since `read`; `undefined` after any other change. */
export function rebase(
  write: PendingWrite,
  { read, current }: Record<"read" | "current", PendingWrite>,
): PendingWrite | undefined {
  const isSameExpiry = current.expiresAt === read.expiresAt;
  if (read.value === undefined || current.value === undefined) return undefined;
  // An aborted commit changes the versions of its keys, but not their values.
  if (isSameExpiry && current.format === read.format && Buffer.compare(current.value, read.value) === 0)
    return write;
  const [before, after] = [Collection.open(read), Collection.open(current)];
  if (before === undefined || after?.kind !== before.kind || before.kind === "list") return undefined;
  const result = write.value === undefined ? Collection.empty(before.kind) : Collection.open(write);
  if (result?.kind !== before.kind) return undefined;
  // Additions keep the order of the other members.
  let kept = 0;
  for (let rank = 0; rank < after.size; rank++) {
    const [member, payload] = [after.member(rank), after.payload(rank)];
    if (kept < before.size && before.hasAt(kept, member)) {
      if (compareBytes(before.payload(kept++), payload) !== 0) return undefined;
    } else if (!result.put(member, payload)) return undefined;
  }
  if (kept < before.size) return undefined;
  return result.size === 0
    ? write
    : { ...result.encode(), expiresAt: (isSameExpiry ? write : current).expiresAt };
}
