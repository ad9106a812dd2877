// Names the commit record of a transaction, and so chooses its lifetime and its owner
// (`core/transactions/record-lifetime.ts`).

import { randomUUID } from "node:crypto";
import { slotOfKey } from "../../base/hashing/hash.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { TransactionItem } from "../../core/messages/values.ts";
import { isEvictionExempt } from "../../core/shared/entry-metadata.ts";
import { recordKeyOf } from "../../core/store/write-intents.ts";
import { briefRecordKeyOf } from "../../core/transactions/record-lifetime.ts";
import type { Services } from "../calls/command-context.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";

/** Records are brief while transactions take more than this share of the node's memory. */
const RECORDS_SHARE_MAX = 0.05;
/** Random names to try for a commit record that this node owns. A node outside the ring finds none. */
const RECORD_NAMES_MAX = 1_000;

export interface RecordPorts {
  readonly services: Pick<Services, "store" | "keyspace">;
  readonly view: Pick<KeyView, "asRead">;
}

/** A new record's key, for a commit of one batch. `items` have their values as they will be stored. */
export function newRecordKey(ports: RecordPorts, items: readonly TransactionItem[]): string {
  return ownRecordKey(
    ports.services.keyspace.view,
    shouldBeBrief(ports, items) ? briefRecordKeyOf : recordKeyOf,
  );
}

/** The record's owner coordinates, so this saves a hop. Participants abort early if it is unreachable. */
export function ownRecordKey(
  { ring, self }: ClusterView,
  keyOf: (id: string, count: number) => string = recordKeyOf,
): string {
  for (let count = 1; ; count++) {
    const key = keyOf(randomUUID(), count);
    if (ring?.ownerOf(slotOfKey(key)) === self || count === RECORD_NAMES_MAX) return key;
  }
}

function shouldBeBrief({ services, view }: RecordPorts, items: readonly TransactionItem[]): boolean {
  const store = services.store();
  if (store === undefined) return false;
  const { transactionBytes, bytesMax } = store.unevictableUsage();
  if (transactionBytes <= bytesMax * RECORDS_SHARE_MAX) return false;
  const isPersistent = (expiresAt: number): boolean => expiresAt === 0 && store.eviction === "volatile";
  const mustBeKept = (item: TransactionItem): boolean => {
    const old = view.asRead(item.key);
    if (old?.found && (old.isEvictionExempt || isPersistent(old.expiresAt))) return true;
    return item.value !== undefined && (isEvictionExempt(item) || isPersistent(item.expiresAt));
  };
  return !items.some(mustBeKept);
}
