// Recovery from a lost majority. When `majority-loss-rules.ts` allows it, one survivor founds a new cluster,
// and every node that meets a member of that cluster discards its data and joins it.
//
// The new cluster has a new ID, so no message of the old one reaches it, and the two never form a quorum
// together. Evicting the missing members instead would let both sides of a partition evict each other.
//
// Invariants:
// 1. The founder keeps only slots of which it holds every acknowledged write: those with one or two replicas,
//    where each write needs them all. All other slots are emptied (`replica/clear-after-majority-loss.ts`).
// 2. A node that leaves its old cluster for the new one discards all its data.
// 3. The old cluster may have accepted writes that the new one never saw, which makes the new cluster's
//    entries stale. A node that took part in such writes has the new cluster drop all entries before joining.

import { foundedMsOf, isChildOf, outranks } from "../../base/cluster-id.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { RECOVERY } from "../capabilities.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import { isInRing } from "../messages/members.ts";
import type { Forget } from "../messages/node-info.ts";
import type { NodeCoreOptions } from "../options.ts";
import { forgetSlot, forgettingVersion } from "../replica/clear-after-majority-loss.ts";
import type { NodeIdentity, Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";
import type { Bootstrap } from "./bootstrap.ts";
import type { Cluster } from "./cluster.ts";
import { type Census, isMajorityLost, recoveryDelayMs } from "./majority-loss-rules.ts";

/** The surviving nodes attempt recovery in ID order, each this long after the one before. */
const TAKEOVER_MS = 3_000;
/** If {@link Recovery.review} did not run for this long, the process was paused, which delays recovery. */
const STALL_MS = 1_000;
const FORGET_RESEND_MS = 200;

export interface RecoveryParts {
  readonly options: NodeCoreOptions;
  readonly cluster: Cluster;
  readonly bootstrap: Bootstrap;
  readonly slots: SlotStates;
  readonly store: Store;
  readonly outbox: Outbox;
  isTimeKnown(now: Now): boolean;
  /** Fails all requests in flight, which belong to the cluster that this node is leaving. */
  failRequests(now: Now): void;
}

/** A pending request that the new cluster drop all its entries. `version` is 0 until it is first sent. */
interface PendingForget {
  version: number;
  sentMs: number;
  readonly confirmedBy: Set<MemberId>;
}

/** Founds a new cluster after the majority is lost, or joins one that another survivor has founded. */
export class Recovery {
  readonly #parts: RecoveryParts;
  /** Members whose address refused the last connection attempt. */
  readonly #refusing = new Set<MemberId>();
  #lostSinceMs = Number.POSITIVE_INFINITY;
  #reviewedMs = Number.POSITIVE_INFINITY;
  #isForced = false;
  /** The wall time of the last write that this node stored or acknowledged in its current cluster. */
  #wroteMs = Number.NEGATIVE_INFINITY;
  #forget: PendingForget | undefined;

  constructor(parts: RecoveryParts) {
    this.#parts = parts;
  }

  /** Whether this node delays joining a new cluster until that cluster has dropped its stale entries. */
  get isForgetPending(): boolean {
    return this.#forget !== undefined;
  }

  /** Whether at least half of the ring is missing, and all members run a release that can recover. */
  get isMajorityLost(): boolean {
    const { bootstrap, cluster } = this.#parts;
    return !bootstrap.isRestoring && isMajorityLost(this.#census()) && cluster.allSupport(RECOVERY);
  }

  /** Forces recovery at the next check, overriding the `recover` option. False if no majority is lost. */
  force(): boolean {
    this.#isForced = this.isMajorityLost;
    return this.#isForced;
  }

  connectionRefused(member: MemberId): void {
    if (this.#parts.cluster.isMember(member)) this.#refusing.add(member);
  }

  /** Handles meeting a node of a competing cluster. If that cluster wins, drops all data and joins it. */
  rivalMet(node: NodeIdentity, now: Now): void {
    const { bootstrap, outbox, store } = this.#parts;
    const { genesisId } = node;
    if (!outranks(genesisId, bootstrap.id)) return;
    this.#noteWrites(now);
    const { clockSkewMsMax } = this.#parts.options.replication;
    const knownUntilMs = isChildOf(genesisId, bootstrap.id) ? foundedMsOf(genesisId) - clockSkewMsMax : 0;
    const hasDiverged = this.#wroteMs > knownUntilMs || this.isForgetPending;
    outbox.event({ type: "clusterSuperseded", genesisId, hasDiverged });
    this.#leaveCluster(now);
    for (let index = 0; index < SLOT_COUNT; index++) {
      // Both calls are needed: `clear` notifies near caches, and `drop` forgets the slot's past evictions.
      store.clear(index as Slot, store.newest(index as Slot));
      store.drop(index as Slot);
    }
    this.#forget = hasDiverged ? { version: 0, sentMs: 0, confirmedBy: new Set() } : undefined;
    bootstrap.follow(node, now);
  }

  received(from: MemberId, { version, isReply }: Forget): void {
    if (isReply) {
      if (version === this.#forget?.version) this.#forget.confirmedBy.add(from);
      return;
    }
    this.#forgetSlots(version);
    this.#parts.outbox.peer(from, { kind: "forget", version, isReply: true });
  }

  /** Founds a new cluster once the majority has been missing for long enough. Call every 50 ms. */
  review(now: Now): void {
    const { cluster, options } = this.#parts;
    const { monoMs } = now;
    if (monoMs - this.#reviewedMs > STALL_MS) this.#lostSinceMs += monoMs - this.#reviewedMs;
    this.#reviewedMs = monoMs;
    this.#noteWrites(now);
    this.#sendForget(now);
    for (const id of this.#refusing)
      if (cluster.isUsable(id) || !cluster.isMember(id)) this.#refusing.delete(id);
    const isForced = this.#isForced;
    this.#isForced = false;
    if (!isInRing(cluster.own.ringState) || !this.isMajorityLost) {
      this.#lostSinceMs = Number.POSITIVE_INFINITY;
      return;
    }
    this.#lostSinceMs = Math.min(this.#lostSinceMs, monoMs);
    const survivors = cluster.ringMemberIds().filter((id) => !cluster.isMissing(id));
    const delayMs = recoveryDelayMs(this.#census(), options.recover, options.membership);
    const isDue = monoMs - this.#lostSinceMs >= delayMs + survivors.indexOf(cluster.self) * TAKEOVER_MS;
    if (isForced || isDue) this.#recover(now);
  }

  #census(): Census {
    const { cluster } = this.#parts;
    const { membership } = cluster;
    const ring = cluster.ringMemberIds();
    const absent = ring.filter((id) => cluster.isMissing(id));
    const missing = absent.filter((id) => !membership.hasSaidGoodbye(id));
    return {
      survivors: ring.length - absent.length,
      missing: missing.length,
      refusing: missing.filter((id) => this.#refusing.has(id)).length,
      newcomers: missing.length === 0 ? 0 : cluster.newcomerIds().length,
    };
  }

  #recover(now: Now): void {
    const { bootstrap, cluster, outbox, slots } = this.#parts;
    const missing = cluster.ringMemberIds().filter((id) => cluster.isMissing(id));
    const kept = new Set(slots.where((slot) => this.#canVouchFor(slot)));
    outbox.event({ type: "majorityRecovered", missing, slotsKept: kept.size });
    this.#leaveCluster(now);
    this.#forgetSlots(forgettingVersion(now.wallMs), kept);
    bootstrap.recover(now);
  }

  /** Whether this node has every acknowledged write of the slot, so that its data can survive recovery. */
  #canVouchFor(slot: Slot): boolean {
    const { cluster, slots } = this.#parts;
    return (cluster.ring?.copies ?? 0) <= 2 && slots.isInSync(slot) && !slots.isShrinking;
  }

  #leaveCluster(now: Now): void {
    this.#parts.failRequests(now);
    this.#parts.outbox.hasWritten = false;
    this.#wroteMs = Number.NEGATIVE_INFINITY;
    this.#lostSinceMs = Number.POSITIVE_INFINITY;
  }

  #forgetSlots(version: number, kept?: ReadonlySet<Slot>): void {
    for (let index = 0; index < SLOT_COUNT; index++)
      if (kept?.has(index as Slot) !== true) forgetSlot(this.#parts.store, index as Slot, version);
  }

  #noteWrites(now: Now): void {
    const { outbox } = this.#parts;
    if (outbox.hasWritten) this.#wroteMs = now.wallMs;
    outbox.hasWritten = false;
  }

  /** Asks the new cluster's live members to drop all entries. Dead ones catch up later by anti-entropy. */
  #sendForget(now: Now): void {
    const { cluster, isTimeKnown, outbox } = this.#parts;
    const forget = this.#forget;
    if (forget === undefined || cluster.ring === undefined || !isTimeKnown(now)) return;
    forget.version ||= forgettingVersion(now.wallMs);
    const isAwaited = (id: MemberId) =>
      id !== cluster.self && !forget.confirmedBy.has(id) && cluster.membership.get(id)?.liveness !== "dead";
    const awaited = cluster.ringMemberIds().filter((id) => isAwaited(id) && cluster.can(id, RECOVERY));
    if (awaited.length === 0) {
      this.#forgetSlots(forget.version);
      this.#forget = undefined;
    } else if (now.monoMs - forget.sentMs >= FORGET_RESEND_MS) {
      forget.sentMs = now.monoMs;
      for (const id of awaited) outbox.peer(id, { kind: "forget", version: forget.version, isReply: false });
    }
  }
}
