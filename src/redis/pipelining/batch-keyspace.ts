// The keyspace of a batch's transaction. Unlike a MULTI, a pipeline must not show its reads as writes, so the
// commit only checks them, behind a read fence (`core/transactions/read-fences.ts`).

import { stampOf } from "../../core/cluster/hybrid-clock.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import type { Change, ReadMode, TransactionItem } from "../../core/messages/values.ts";
import { missNeedsTombstone } from "../../core/replica/restore-tombstones.ts";
import { FENCED_SUFFIX } from "../../core/transactions/read-fences.ts";
import { ownRecordKey } from "../atomic/record-keys.ts";
import { RECENT_MS } from "../atomic/snapshot-read.ts";
import type { Services } from "../calls/command-context.ts";
import { GuardedKeyspace } from "../failover/guarded-keyspace.ts";
import { type Keyspace, selectionIn, type Waiter, type Wanted } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { type Batch, COMMAND_BYTES_MAX } from "./backlog.ts";

export class BatchKeyspace implements Keyspace {
  readonly isPrivateView = false;
  /** The view of the current attempt. */
  view: KeyView | undefined;
  readonly #services: Services;
  readonly #batches: readonly Batch[];
  readonly #guarded: GuardedKeyspace;

  constructor(services: Services, batches: readonly Batch[]) {
    this.#services = services;
    this.#batches = batches;
    // A write has a guard of its own.
    const guards = batches.map(({ steps }) => steps[0]!.call.keyspace as GuardedKeyspace);
    this.#guarded = new GuardedKeyspace(services.keyspace, {
      ...{ stalls: guards[0]!.stalls, gate: guards[0]!.gate },
      isAbandoned: () => guards.some((guard) => guard.isAbandoned()),
    });
  }

  /** The commit checks every read, so a default read takes this node's own copy, however old. */
  get(key: string, want: Wanted, waiter: Waiter, read?: ReadMode): void {
    const guess = read === undefined ? this.#services.keyspace.peek(key, selectionIn(want)) : undefined;
    // A large value must wait for room (`read-allowance.ts`).
    if (guess !== undefined && guess.value.length <= COMMAND_BYTES_MAX) waiter.settle(guess);
    else this.#guarded.get(key, want, { isUncounted: true, settle: (answer) => waiter.settle(answer) }, read);
  }

  write(key: string, change: Change, waiter: Waiter): void {
    const { view } = this.#services.keyspace;
    const hasReads = change.type === "commit" && change.items.some(({ isRead }) => isRead);
    if (!hasReads || !view.allSpeak(PROTOCOL_3)) {
      this.#guarded.write(key, change, waiter);
      return;
    }
    const items = change.items.map((item) =>
      item.isRead && item.condition === "absent" ? this.#missOf(item) : item,
    );
    const record = ownRecordKey(view, (_, count) => `${key}.${count}${FENCED_SUFFIX}`);
    this.#guarded.write(record, { ...change, items }, waiter);
  }

  #missOf(item: TransactionItem): TransactionItem {
    const { keyspace, wallMs } = this.#services;
    const isOnlyRead = (): boolean => {
      const steps = this.#batches.flatMap(({ steps }) =>
        steps.filter(({ keys }) => keys?.includes(item.key)),
      );
      return steps.length > 0 && steps.every(({ call }) => call.spec.isReadOnly);
    };
    if (missNeedsTombstone(keyspace.view) && !isOnlyRead()) return { ...item, isRead: false };
    // This node may have dropped an old tombstone that other replicas still hold.
    const oldVersion = stampOf(wallMs() - RECENT_MS);
    return { ...item, ifVersion: Math.max(this.view?.asRead(item.key)?.heldVersion ?? 0, oldVersion) };
  }
}
