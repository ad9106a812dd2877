// The three kinds of copy job, which `slot-copy-job.ts` runs: which slots each copies, from which members,
// and when a slot is complete.

import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { PurgeHistory } from "../eviction/purge-history.ts";
import type { StaleValueCheckParts } from "../eviction/stale-value-check.ts";
import type { ClientLoad } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { PaxosPromises } from "../replica/paxos-promises.ts";
import type { PreparedValues } from "../replica/write-intent-resolver.ts";
import type { Now } from "../state-machine.ts";
import type { CopyCounts } from "./copy-counts.ts";

export interface CopyParts extends StaleValueCheckParts {
  readonly clock: HybridClock;
  readonly purges: PurgeHistory;
  load(now: Now): ClientLoad;
  /** Called when a member turns out to lack the key's version that this node holds. */
  lags(member: MemberId, key: string, slot: Slot, now: Now): void;
  /** Called when a member may hold stale values of the slot. The member is asked to run anti-entropy. */
  mayBeStale(member: MemberId, slot: Slot, now: Now): void;
  /** Whether the entry comes from a failed write attempt whose retry succeeded with another version. */
  isDead(entry: Entry): boolean;
  /** Called for each copied entry that was stored, or that this node already held. */
  copied(entry: Entry, source: { readonly slot: Slot; readonly from: MemberId }, now: Now): void;
  readonly promises: PaxosPromises;
  readonly transactions: Pick<PreparedValues, "blocks">;
  /** Totals of the data received by all copy jobs of this node. */
  readonly received: CopyCounts;
}

export type CopyJob = PreCopyJob | AntiEntropyJob | WarmUpJob;

interface SlotsToCopy {
  readonly ringId: RingId;
  readonly slots: readonly Slot[];
  /** Members that may hold the slot, best first, without this node. */
  candidates(slot: Slot): readonly MemberId[];
  /** From how many members the slot must be copied to be complete; at least 1. */
  needed(slot: Slot): number;
}

/** A job whose result a replica relies on. */
interface ReplicaJob extends SlotsToCopy {
  /**
   * Once the slot has been copied from this many members, the job stops waiting for unavailable ones. Even
   * with 0, the job waits for at least one reply.
   */
  enough(slot: Slot): number;
  /**
   * Called for each finished slot. `copied` is the number of members it was copied from. `sources` also
   * counts the members that had nothing to send because they are still copying the slot themselves.
   */
  done(slot: Slot, sources: number, now: Now, copied: number): void;
}

/** Copies slots for a planned ring. Warm-up follows, so it waits for no source and repairs none. */
interface PreCopyJob extends SlotsToCopy {
  readonly kind: "preCopy";
}

/** Compares in-sync slots. It waits for members that are still copying, and sends each what it lacks. */
interface AntiEntropyJob extends ReplicaJob {
  readonly kind: "antiEntropy";
}

/** Fills the slots that the current ring assigns to this node. */
interface WarmUpJob extends ReplicaJob {
  readonly kind: "warmUp";
  /** Whether to copy the data that members loaded from snapshots, even from members that are not in sync. */
  readonly isOfLoaded?: boolean;
  /** Called before the slot is first pulled. */
  begin?(slot: Slot): void;
  /** Whether the job follows a ring change: its slots are pre-copied, and have no replica to spare. */
  readonly isPlanned?: boolean;
  /** Whether a copy from this member counts towards the `needed` number of copies. Default: always. */
  isRequired?(slot: Slot, member: MemberId): boolean;
  /** Whether to wait for members still copying the slot. If they wait for this node too, both deadlock. */
  waitsForFilling?(slot: Slot): boolean;
  /** Whether to wait for unreachable members that have left the ring, as if they were still members. */
  waitsForLeft?(): boolean;
  /** Whether client requests are waiting for the slot. Such a slot is copied without throttling. */
  isUrgent?(slot: Slot): boolean;
}

export type ResolvedCopyJob = Required<Omit<WarmUpJob, "kind">> & Pick<CopyJob, "kind">;

/** Fills in the settings that the job's kind implies. */
export function resolveCopyJob(job: CopyJob): ResolvedCopyJob {
  return {
    isOfLoaded: false,
    isPlanned: false,
    enough: () => 0,
    isRequired: () => true,
    waitsForFilling: () => job.kind === "antiEntropy",
    waitsForLeft: () => false,
    isUrgent: () => false,
    begin: () => {},
    done: () => {},
    ...job,
  };
}
