// The one exchange of a handover (`owner-handover.ts`): reads a key from its present or previous owner, until
// that member answers under this node's ring. A refusal makes the two exchange their member tables.

import type { MemberId, Slot } from "../../base/ids.ts";
import { replicateOf } from "../messages/replicas.ts";
import { NO_DEADLINE, TRY_AGAIN } from "../messages/special-values.ts";
import type { Entry } from "../messages/values.ts";
import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import type { Answer } from "../quorum/read-round.ts";
import { NO_OPERATION } from "../replica/deduplication-table.ts";
import { ASK_AGAIN_MS, PATIENCE_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";
import { compareVersions, isBatched } from "../store/entry.ts";
import { HEAD, mayBePartial } from "../store/value-head.ts";

export interface OwnerQueryPlan {
  readonly key: string;
  readonly slot: Slot;
  readonly member: MemberId;
  /** Whether to store the member's last write of the key here. */
  readonly takesEntry: boolean;
  isSilent(now: Now): boolean;
}

export type OwnerQueryResult = "answered" | "silent" | "unanswered" | "ringChanged";

/** Calls `done` exactly once, within the time for which a client waits for a slow node. */
export class OwnerQuery implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #plan: OwnerQueryPlan;
  readonly #done: (result: OwnerQueryResult, now: Now) => void;
  #deadlineMs = 0;
  #mustAskAgain = false;
  /** The value is read only after its head has shown that this node lacks it. */
  #wantsValue = false;

  constructor(
    context: TaskContext,
    plan: OwnerQueryPlan,
    done: (result: OwnerQueryResult, now: Now) => void,
  ) {
    this.#context = context;
    this.#plan = plan;
    this.#done = done;
  }

  start(now: Now): void {
    this.#deadlineMs = now.monoMs + PATIENCE_MS;
    this.#ask(now);
  }

  #ask(now: Now): void {
    const { view, outbox } = this.#context;
    const { key, member } = this.#plan;
    if (view.ring === undefined) {
      this.#finish("unanswered", now);
      return;
    }
    const id = this.#context.register(this);
    const read = { kind: "read", id, ringId: view.ring.id, key, ...NO_OPERATION } as const;
    outbox.peer(member, this.#wantsValue ? read : { ...read, select: HEAD });
    this.#mustAskAgain = !view.isUsable(member);
    this.#context.wake(this, now.monoMs + ASK_AGAIN_MS);
  }

  readReplied(from: MemberId, { id, status, entry }: Answer["reply"], now: Now): void {
    const { view, replica } = this.#context;
    if (from !== this.#plan.member) return;
    // A request can be forwarded only once the member's clock offset is known.
    const isClockKnown = view.toPeerMono(from, now.monoMs) !== NO_DEADLINE;
    if (status === TRY_AGAIN || !isClockKnown || view.ring === undefined) {
      this.#mustAskAgain = true;
    } else if (entry === undefined || !this.#needs(entry)) {
      this.#finish("answered", now);
    } else if (!this.#wantsValue && mayBePartial(entry)) {
      this.#wantsValue = true;
      this.#ask(now);
    } else {
      replica.replicate(replicateOf(entry, "repair", { id, ringId: view.ring.id }), from, now);
      this.#finish("answered", now);
    }
  }

  /** Whether the entry may be an `async` write of the member that this node lacks. Only Paxos has batches. */
  #needs(entry: Entry): boolean {
    const { store, originOf } = this.#context;
    const { key, slot, member, takesEntry } = this.#plan;
    if (!takesEntry || entry.origin !== originOf(member) || isBatched(entry)) return false;
    const held = store.head(slot, key);
    return held === undefined || compareVersions(entry, held) > 0;
  }

  timer(now: Now): void {
    if (this.#plan.isSilent(now)) this.#finish("silent", now);
    else if (now.monoMs >= this.#deadlineMs) this.#finish("unanswered", now);
    else if (this.#mustAskAgain) this.#ask(now);
    else this.#context.wake(this, now.monoMs + ASK_AGAIN_MS);
  }

  memberLost(member: MemberId, now: Now): void {
    // A member that leaves the ring is lost to it, but still answers.
    if (member === this.#plan.member && !this.#context.view.isUsable(member)) this.#finish("unanswered", now);
  }

  ringChanged(now: Now): void {
    this.#finish("ringChanged", now);
  }

  #finish(result: OwnerQueryResult, now: Now): void {
    this.#context.forget(this);
    this.#done(result, now);
  }
}
