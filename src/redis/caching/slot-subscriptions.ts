// Subscriptions to key changes, for client-side caching (CLIENT TRACKING).
//
// Before a caching client reads a key, this node subscribes to the key's hash slot on every reachable replica
// (slot-change-notifications.ts). At least one replica then reports any later write. Notifications are
// numbered, and a heartbeat detects gaps. All cached keys are invalidated (`onLost`), and the subscriptions
// are created again, after a gap, after a replica goes silent, or after the cluster changes.
//
// Bounds: 2 KiB of state for each member. Subscription requests time out after `ANSWER_MS_MAX`.

import type { MemberId, Slot } from "../../base/ids.ts";
import { SlotSet } from "../../base/structures/slot-set.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type {
  ChangedKey,
  TrackedChanges,
  TrackingSlots,
  TrackSlots,
} from "../../core/messages/redis-server.ts";
import { clearInterval, setInterval } from "../../io/time/real-timers.ts";

/** Interval between checks for lost change notifications. It bounds how long a client's cache is stale. */
const HEARTBEAT_MS = 250;
/** A member that is silent for this long may have stopped reporting changes. */
const SILENCE_MS_MAX = 1_000;
/**
 * How long a client's read waits for this node to subscribe to the key's slot. On timeout the read runs
 * anyway, and an invalidation follows the reply, so that the client does not keep the value.
 */
const ANSWER_MS_MAX = 300;

export interface SlotWatchPorts {
  readonly view: ClusterView;
  /** Sends to a member, which may be this node. Returns false if it is disconnected or lacks this feature. */
  send(member: MemberId, message: TrackSlots): boolean;
  nowMs(): number;
  /**
   * The first round number; must exceed those used before a restart. Each reset of the subscriptions starts a
   * new round, and messages from other rounds are ignored.
   */
  readonly firstRound: number;
  onChanged(items: readonly ChangedKey[]): void;
  /** Called when changes may have been missed: all earlier reads must be invalidated. */
  onLost(): void;
}

interface Subscription {
  readonly slots: SlotSet;
  isAll: boolean;
  /** Sequence number of the member's last message; `undefined` until it confirms a subscription. */
  seq: number | undefined;
  heardMs: number;
}

interface PendingRequest {
  readonly member: MemberId;
  readonly sinceMs: number;
  readonly isAll: boolean;
  readonly slots: readonly Slot[];
  readonly settle: (isAnswered: boolean) => void;
}

/** Keeps this node subscribed to the key changes in hash slots. Idle until {@link SlotWatch.start}. */
export class SlotWatch {
  readonly #ports: SlotWatchPorts;
  readonly #subscriptions = new Map<MemberId, Subscription>();
  readonly #pending = new Map<number, PendingRequest>();
  #round: number;
  #lastId = 0;
  #members = "";
  #heartbeat: NodeJS.Timeout | undefined;

  constructor(ports: SlotWatchPorts) {
    this.#ports = ports;
    this.#round = ports.firstRound;
  }

  get isOn(): boolean {
    return this.#heartbeat !== undefined;
  }

  start(): void {
    if (this.#heartbeat !== undefined) return;
    this.#members = this.#membersNow();
    this.#heartbeat = setInterval(() => this.check(), HEARTBEAT_MS);
  }

  /** Cancels all subscriptions, when no client is tracking any more. */
  stop(): void {
    if (this.#heartbeat === undefined) return;
    clearInterval(this.#heartbeat);
    this.#heartbeat = undefined;
    const members = [...this.#subscriptions.keys()];
    this.#startRound();
    for (const member of members) this.#ports.send(member, this.#message({ round: 0 }));
  }

  /** Whether this node is subscribed to the hash slot's key changes on every reachable replica. */
  isWatched(slot: Slot): boolean {
    const { view } = this.#ports;
    if (!this.isOn || view.ring === undefined) return false;
    for (const member of view.ring.preferenceList(slot)) {
      if (this.#subscriptions.get(member)?.slots.has(slot) !== true && view.isUsable(member)) return false;
    }
    return true;
  }

  /** Subscribes to the slot's changes. Resolves to whether every reachable replica has confirmed. */
  async watch(slot: Slot): Promise<boolean> {
    const { view } = this.#ports;
    if (!this.isOn) return false;
    this.#maybeReset();
    const missing = (view.ring?.preferenceList(slot) ?? []).filter(
      (member) => view.isUsable(member) && this.#subscriptions.get(member)?.slots.has(slot) !== true,
    );
    await Promise.all(missing.map((member) => this.#ask(member, { slots: [slot] })));
    return this.isWatched(slot);
  }

  /** Whether this node is subscribed to the changes of all slots on every reachable member. */
  get isWatchingAll(): boolean {
    const { view } = this.#ports;
    const members = view.ring?.members ?? [];
    return (
      members.length > 0 &&
      members.every(({ id }) => this.#subscriptions.get(id)?.isAll || !view.isUsable(id))
    );
  }

  /** Subscribes to all slots on every reachable member. Resolves to whether all of them confirmed. */
  async watchAll(): Promise<boolean> {
    const { view } = this.#ports;
    if (!this.isOn) return false;
    this.#maybeReset();
    const round = this.#round;
    const members = (view.ring?.members ?? []).map(({ id }) => id).filter((id) => view.isUsable(id));
    const missing = members.filter((id) => this.#subscriptions.get(id)?.isAll !== true);
    const answers = await Promise.all(missing.map((id) => this.#ask(id, { isAll: true })));
    return members.length > 0 && answers.every((isAnswered) => isAnswered) && round === this.#round;
  }

  /** Handles a message from a node: the confirmation of a subscription, or a list of changed keys. */
  heard(member: MemberId, message: TrackingSlots | TrackedChanges): void {
    if (message.round !== this.#round) return;
    const subscription = this.#subscriptions.get(member);
    if (subscription !== undefined) subscription.heardMs = this.#ports.nowMs();
    if (message.kind === "trackingSlots") this.#answered(member, message);
    else if (subscription?.seq === undefined || message.seq !== subscription.seq + 1) this.#reset();
    else {
      subscription.seq = message.seq;
      if (message.isCleared) this.#ports.onLost();
      else this.#ports.onChanged(message.items);
    }
  }

  /** Checks for missed notifications, at each heartbeat and when the cluster changes. */
  check(): void {
    if (!this.isOn || this.#maybeReset()) return;
    const nowMs = this.#ports.nowMs();
    for (const [id, request] of [...this.#pending]) {
      if (nowMs - request.sinceMs < ANSWER_MS_MAX) continue;
      this.#pending.delete(id);
      request.settle(false);
    }
    for (const { heardMs } of this.#subscriptions.values()) {
      if (nowMs - heardMs <= SILENCE_MS_MAX) continue;
      this.#reset();
      return;
    }
    for (const member of this.#subscriptions.keys()) this.#ports.send(member, this.#message({}));
  }

  /** Resets the subscriptions when a node connects or disconnects, because notifications may be lost. */
  linkChanged(member: MemberId): void {
    if (this.#subscriptions.has(member)) this.#reset();
  }

  #ask(
    member: MemberId,
    { isAll = false, slots = [] }: { readonly isAll?: boolean; readonly slots?: readonly Slot[] },
  ): Promise<boolean> {
    return new Promise((resolve) => {
      const message = this.#message({ isAll, slots });
      const sinceMs = this.#ports.nowMs();
      this.#pending.set(message.id, { member, sinceMs, isAll, slots, settle: resolve });
      if (this.#ports.send(member, message)) return;
      this.#pending.delete(message.id);
      resolve(false);
    });
  }

  #message(part: Partial<TrackSlots>): TrackSlots {
    this.#lastId = (this.#lastId + 1) >>> 0;
    return { kind: "trackSlots", id: this.#lastId, round: this.#round, isAll: false, slots: [], ...part };
  }

  #answered(member: MemberId, { id, seq }: TrackingSlots): void {
    let subscription = this.#subscriptions.get(member);
    if (subscription?.seq !== undefined && subscription.seq !== seq) {
      this.#reset();
      return;
    }
    const request = this.#pending.get(id);
    if (request === undefined || request.member !== member) return;
    if (subscription === undefined) {
      subscription = { slots: new SlotSet(), isAll: false, seq, heardMs: this.#ports.nowMs() };
      this.#subscriptions.set(member, subscription);
    }
    subscription.seq = seq;
    if (request.isAll) subscription.slots.addAll();
    else for (const slot of request.slots) subscription.slots.add(slot);
    subscription.isAll ||= request.isAll;
    this.#pending.delete(id);
    request.settle(true);
  }

  /** Resets all subscriptions if slot ownership or the set of reachable nodes changed. Returns true if so. */
  #maybeReset(): boolean {
    const members = this.#membersNow();
    if (members === this.#members) return false;
    this.#members = members;
    this.#reset();
    return true;
  }

  #membersNow(): string {
    const { view } = this.#ports;
    const { ring } = view;
    if (ring === undefined) return "";
    const usable = ring.members.map(({ id }) => id).filter((id) => view.isUsable(id));
    return `${ring.id}:${usable.join()}`;
  }

  #reset(): void {
    this.#startRound();
    this.#ports.onLost();
  }

  #startRound(): void {
    this.#round++;
    this.#subscriptions.clear();
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const { settle } of pending) settle(false);
  }
}
