// The requests in flight on a node: one task per request that has to wait for other nodes. Tasks are small
// state machines; this file routes replies to them by message id, wakes them when their timer is due, and
// tells them about lost members and new rings.

import type { MemberId, Slot } from "../../base/ids.ts";
import { NumberMap } from "../../base/structures/number-map.ts";
import { type Alarmed, TimerWheel } from "../../base/time/timer-wheel.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { PurgeHistory } from "../eviction/purge-history.ts";
import type { GrantedLeases } from "../leases/granted-leases.ts";
import type { AbsenceReply } from "../messages/eviction-notices.ts";
import type { LeasesRevoked } from "../messages/read-leases.ts";
import type {
  ClearReplicaReply,
  Invalidated,
  PromiseReply,
  ReadReplicaReply,
  ReplicateReply,
  VersionReply,
} from "../messages/replicas.ts";
import type { WriteMode } from "../messages/values.ts";
import type { ReplicationOptions } from "../options.ts";
import type { PinnedQuota } from "../quota/pinned-quota.ts";
import type { HintedHandoff } from "../repair/hinted-handoff.ts";
import type { PaxosAcceptor } from "../replica/paxos-acceptor.ts";
import type { PaxosPromises } from "../replica/paxos-promises.ts";
import type { PendingCutoffs } from "../replica/pending-cutoffs.ts";
import type { Replica } from "../replica/replica.ts";
import type { TagChangingWrites } from "../replica/tag-changing-writes.ts";
import type { PreparedValues } from "../replica/write-intent-resolver.ts";
import type { Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";

/** A state machine that waits for other nodes. Each method may end the task. */
export interface Task {
  /**
   * The task's message ID and timer, managed by {@link InFlightTasks}; `undefined` while it is not
   * registered.
   */
  registration: Registration | undefined;
  timer(now: Now): void;
  memberLost(member: MemberId, now: Now): void;
  ringChanged(now: Now): void;
  /** The member has restarted, and has lost the writes that it acknowledged. */
  memberRestarted?(member: MemberId, now: Now): void;
  readReplied?(from: MemberId, reply: ReadReplicaReply | PromiseReply, now: Now): void;
  versionsReplied?(from: MemberId, reply: VersionReply, now: Now): void;
  replicated?(from: MemberId, reply: ReplicateReply, now: Now): void;
  clearReplied?(from: MemberId, reply: ClearReplicaReply, now: Now): void;
  invalidated?(from: MemberId, reply: Invalidated, now: Now): void;
  leasesRevoked?(from: MemberId, reply: LeasesRevoked, now: Now): void;
  absenceReplied?(from: MemberId, reply: AbsenceReply, now: Now): void;
}

/** Listens for the writes that this node coordinates and acknowledges, to publish them as key events. */
export interface AcknowledgementListener {
  /**
   * Called when this node acknowledges a write to its client.
   *
   * @param write The key and its version. For a retry of an already applied write, the version is the key's
   * newest, or `Infinity` if that is unknown.
   * @param round Says which replicas have stored the write; omitted if that is unknown.
   */
  acknowledged(
    slot: Slot,
    write: { readonly key: string; readonly version: number },
    round?: { hasStored(member: MemberId): boolean },
  ): void;
}

export interface TaskContext {
  readonly view: ClusterView;
  readonly store: Store;
  readonly clock: HybridClock;
  readonly slots: SlotStates;
  readonly replica: Replica;
  readonly acceptor: PaxosAcceptor;
  readonly promises: PaxosPromises;
  readonly cutoffs: PendingCutoffs;
  readonly tagChanges: TagChangingWrites;
  readonly transactions: PreparedValues;
  readonly hints: HintedHandoff;
  readonly grants: GrantedLeases;
  readonly purges: PurgeHistory;
  readonly quota: PinnedQuota;
  readonly keyChanges: AcknowledgementListener;
  readonly outbox: Outbox;
  readonly options: ReplicationOptions;
  /** The nodes' `--write`, which clears and invalidations follow. @default "quorum" */
  readonly defaultWrite?: WriteMode;
  /** A hash of this node's ID. It breaks ties between writes that have the same version. */
  readonly origin: number;

  originOf(member: MemberId): number;
  /** Returns a new operation ID, to identify a batch of client writes that is stored as one entry. */
  nextOperation(): { readonly opClient: number; readonly opSeq: number };
  /** Whether this node may have missed writes. */
  isBehind(): boolean;
  /** Whether client requests have recently queued on this node. @default never */
  isBusy?(now: Now): boolean;
  /** Whether this node has certainly received no data from the member since `sinceMs`. @default never */
  isSilentSince?(member: MemberId, sinceMs: number): boolean;
  /** Whether the member's port refuses connections, so that its process has ended. @default never */
  isRefusing?(member: MemberId): boolean;
  /** Starts a background read repair of the key. If too many are running, anti-entropy repairs it later. */
  repair(key: string, now: Now): void;
  /** Returns a new message ID whose replies go to `task`. Replies to its earlier ID are ignored. */
  register(task: Task): number;
  /** Calls {@link Task.timer} at (or soon after) `atMs`; a later call replaces an earlier one. */
  wake(task: Task, atMs: number): void;
  /** Unregisters the task, which then gets no further replies or timer calls. */
  forget(task: Task): void;
}

export interface Registration extends Alarmed {
  id: number;
  readonly task: Task;
}

/** Registry of the requests that wait for other nodes. The node's limit on requests in flight bounds it. */
export class InFlightTasks {
  readonly #byId = new NumberMap<Registration>();
  readonly #alarms = new TimerWheel<Registration>();
  readonly #nextId: () => number;

  constructor(nextId: () => number) {
    this.#nextId = nextId;
  }

  get size(): number {
    return this.#byId.size;
  }

  register(task: Task): number {
    const id = this.#nextId();
    const before = task.registration;
    if (before === undefined) {
      task.registration = newRegistration(id, task);
      this.#byId.set(id, task.registration);
    } else {
      this.#byId.delete(before.id);
      before.id = id;
      this.#byId.set(id, before);
    }
    return id;
  }

  wake(task: Task, atMs: number): void {
    const { registration } = task;
    if (registration !== undefined && registration.alarmMs !== atMs) this.#alarms.set(registration, atMs);
  }

  forget(task: Task): void {
    const { registration } = task;
    if (registration === undefined) return;
    this.#byId.delete(registration.id);
    this.#alarms.clear(registration);
    task.registration = undefined;
  }

  byId(id: number): Task | undefined {
    return this.#byId.get(id)?.task;
  }

  tick(now: Now): void {
    for (let due = this.#alarms.takeDue(now.monoMs); due.length > 0; due = this.#alarms.takeDue(now.monoMs)) {
      for (const registration of due) {
        // A timer that fired earlier in this loop may have ended this task or rescheduled it.
        const isDue = registration.alarmMs === Number.POSITIVE_INFINITY;
        if (isDue && registration.task.registration === registration) registration.task.timer(now);
      }
    }
  }

  memberLost(member: MemberId, now: Now): void {
    for (const { task } of this.#byId.values()) {
      if (task.registration !== undefined) task.memberLost(member, now);
    }
  }

  memberRestarted(member: MemberId, now: Now): void {
    for (const { task } of this.#byId.values()) {
      if (task.registration !== undefined) task.memberRestarted?.(member, now);
    }
  }

  ringChanged(now: Now): void {
    for (const { task } of this.#byId.values()) if (task.registration !== undefined) task.ringChanged(now);
  }

  deadline(): number {
    return this.#alarms.deadline();
  }
}

function newRegistration(id: number, task: Task): Registration {
  return {
    id,
    task,
    alarmMs: Number.POSITIVE_INFINITY,
    alarmPrevious: undefined,
    alarmNext: undefined,
    alarmOrder: 0,
  };
}
