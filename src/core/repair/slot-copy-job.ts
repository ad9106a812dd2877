// A copy job: pulls a set of slots from other members. Replica warm-up, anti-entropy and pre-copy all use it.
//
// The slot is the unit of progress, of resuming and of completeness. For each slot the job knows which
// members may hold it (the candidates) and how many of them it needs. It pulls from one after the other, best
// first; `pull-queue.ts` paces the pulls. A slot whose digests agree costs a few bytes. A source that has no
// in-sync copy of a slot says so and is not asked again, unless it is still copying the slot.
//
// A slot is done when it was copied from `needed` candidates, or when each remaining candidate has no copy or
// is gone for good. A candidate that is unreachable or still copying may be the only one with some
// acknowledged writes. So the job waits for it, until the slot was copied from `enough` others.
//
// The job also repairs its sources. If a source holds an older version than this node, or lacks an entry,
// this node sends it the entry by hinted handoff. The source may never notice the difference by itself.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { PurgeHistory } from "../eviction/purge-history.ts";
import { SlotWalkQueue, STEP_PAUSE_MS } from "../eviction/slot-walk-queue.ts";
import {
  type SourceState,
  StaleValueCheck,
  type StaleValueCheckParts,
} from "../eviction/stale-value-check.ts";
import type { AbsenceReply } from "../messages/eviction-notices.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { PaxosPromises } from "../replica/paxos-promises.ts";
import type { PreparedValues } from "../replica/write-intent-resolver.ts";
import { slotsWith } from "../ring/slots-with.ts";
import type { Now } from "../state-machine.ts";
import { isKept } from "../store/entry.ts";
import type { EntryHead, MergeResult } from "../store/store.ts";
import { KeyFingerprints } from "./key-fingerprints.ts";
import {
  type Asked,
  type PartialSlot,
  PULLS_MAX,
  PullQueue,
  SLOT_COPIED,
  SLOT_LATER,
  SLOT_NO_AUTHORITY,
  SLOT_UNKNOWN,
} from "./pull-queue.ts";

const PULL_TIMEOUT_MS = 2_000;
/** Pause before the next pull from a source that failed to answer. */
const SOURCE_REST_MS = 100;
/** Interval for asking a source again for a slot that the source itself is still copying. */
const ASK_AGAIN_MS = 1_000;
/** The retry interval for a slot that could not be copied yet, if a client request is waiting for it. */
const ASK_AGAIN_DEMANDED_MS = 50;
/** Above this many entries, sizing a new slot's index at once is cheaper than letting it grow. */
const PRESIZED_ENTRIES_MIN = 4;
/** How many slots one step queues at their sources. All at once would stall clients for tens of ms. */
const ASSIGNED_SLOTS_MAX = 512;

export interface CopyParts extends StaleValueCheckParts {
  readonly clock: HybridClock;
  readonly purges: PurgeHistory;
  /** Whether this node is currently serving client requests. */
  isServing(now: Now): boolean;
  /** Called when a member turns out to lack the key's version that this node holds. */
  lags(member: MemberId, key: string, slot: Slot, now: Now): void;
  /** Called when a member may hold stale values of the slot. The member is asked to run anti-entropy. */
  mayBeStale(member: MemberId, slot: Slot, now: Now): void;
  /** Whether the entry comes from a failed write attempt whose retry succeeded with another version. */
  isDead(entry: Entry): boolean;
  /** Called for each copied entry that was stored, or that this node already held. */
  copied(entry: Entry, slot: Slot, now: Now): void;
  readonly promises: PaxosPromises;
  readonly transactions: Pick<PreparedValues, "blocks">;
  /** Totals of the data received by all copy jobs of this node. */
  readonly received: CopyCounts;
}

/** The entries that this process has copied from other members, and the bytes of their keys and values. */
export interface CopyCounts {
  entriesTotal: number;
  bytesTotal: number;
  /** The finished copy job with the most entries, as a measure of copy speed. Initially all zeros. */
  largest: CopyPace;
}

export interface CopyPace {
  readonly entries: number;
  readonly bytes: number;
  readonly ms: number;
}

/** How far this node is with copying its new slots, before or after a ring change. Times are monotonic. */
export interface CopyProgress {
  readonly slotsDone: number;
  readonly slotsReceived: number;
  readonly slotsTotal: number;
  readonly sinceMs: number;
}

export function noCopies(): CopyCounts {
  return { entriesTotal: 0, bytesTotal: 0, largest: { entries: 0, bytes: 0, ms: 0 } };
}

/** Specifies a copy job: which slots to copy, from which members, and when a slot is complete. */
export interface CopyJob {
  readonly ringId: RingId;
  /** Whether the job copies slots in advance, for a planned ring that is not in use yet. */
  readonly isPreCopy?: boolean;
  /** Whether to copy the data that members loaded from snapshots, even from members that are not in sync. */
  readonly isOfLoaded?: boolean;
  /** Copies only entries above this version. If set, the peer's removals are not copied. @default 0 */
  readonly since?: number;
  /** Whether this is anti-entropy: this node already holds the slots and compares them with its peers. */
  readonly isComparison?: boolean;
  /** Whether the job follows a ring change, so that a repeated request moves its slot ahead. */
  readonly isPlanned?: boolean;
  readonly slots: readonly Slot[];
  /** Members that may hold the slot, best first, without this node. */
  candidates(slot: Slot): readonly MemberId[];
  /** Whether a copy from this member counts towards the `needed` number of copies. Default: always. */
  isRequired?(slot: Slot, member: MemberId): boolean;
  /** From how many members the slot must be copied to be complete; at least 1. */
  needed(slot: Slot): number;
  /**
   * Once the slot has been copied from this many members, the job stops waiting for unavailable ones. Even
   * with 0, the job waits for at least one reply.
   */
  enough(slot: Slot): number;
  /** Whether to wait for members still copying the slot. If they wait for this node too, both deadlock. */
  waitsForFilling?(slot: Slot): boolean;
  /** Whether to wait for unreachable members that have left the ring, as if they were still members. */
  waitsForLeft?(): boolean;
  /** Whether client requests are waiting for the slot. Such a slot is copied without throttling. */
  isUrgent?(slot: Slot): boolean;
  /**
   * Called for each finished slot. `copied` is the number of members it was copied from. `sources` also
   * counts the members that had nothing to send because they are still copying the slot themselves.
   */
  done?(slot: Slot, sources: number, now: Now, copied: number): void;
}

const JOB_DEFAULTS = Object.freeze({
  isPreCopy: false,
  isOfLoaded: false,
  since: 0,
  isComparison: false,
  isPlanned: false,
  isRequired: () => true,
  waitsForFilling: () => false,
  waitsForLeft: () => false,
  isUrgent: () => false,
  done: () => {},
});

interface PulledSlot {
  readonly slot: Slot;
  readonly askedMs: number;
}

/** A slot that a source has sent completely. */
interface SentSlot {
  readonly slot: Slot;
  readonly state: SourceState;
  /** The keys of the last reply, and what came before it. */
  readonly keys: ReadonlySet<string>;
  readonly partial: PartialSlot | undefined;
}

/** Runs one {@link CopyJob}. Its state is bounded by the number of members times slots. */
export class SlotCopyJob {
  readonly #parts: CopyParts;
  readonly #job: Required<CopyJob>;
  readonly #unmatched: StaleValueCheck;
  readonly #walks: SlotWalkQueue;
  readonly #sources = new Map<MemberId, PullQueue>();
  /** Caches the per-member copy state for each list of replicas. Many slots share the same list. */
  readonly #byCandidates = new Map<readonly MemberId[], readonly PullQueue[]>();
  /** For each slot: how many members it was copied from. */
  readonly #copied = new Uint8Array(SLOT_COUNT);
  /** Per slot: how many of its sources had nothing to send, because they are still copying it themselves. */
  readonly #blank = new Uint8Array(SLOT_COUNT);
  /** Slots that have had a request since the last {@link advance}. */
  readonly #requested = new Set<Slot>();
  /** Slots for which a client request is known to be waiting. */
  readonly #demanded = new Set<Slot>();
  /** Slots that a client is waiting for but that no member could supply yet. They are retried sooner. */
  readonly #demandedIdle = new Set<Slot>();
  #retryDemandedMs = Number.NEGATIVE_INFINITY;
  /** Slots not yet assigned to a member to pull from, the next one last. May repeat begun slots. */
  readonly #unassigned: Slot[];
  readonly #isBegun = new Uint8Array(SLOT_COUNT);
  #assignMs = Number.NEGATIVE_INFINITY;
  /** Unfinished slots that are not being requested from any member, for example as none is reachable. */
  readonly #idle = new Set<Slot>();
  /** The idle slots that the last {@link advance} has yet to retry, the next one last. */
  #toRetry: Slot[] = [];
  /** The most pulls in flight. Each reply lowers it if clients need the nodes, and otherwise restores it. */
  #pullsMax: number = PULLS_MAX.unthrottled;
  /** A pre-copy pauses as a whole, or its other sources would fill each pause. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #askAgainMs = Number.NEGATIVE_INFINITY;
  #remaining: number;
  /** How many slots have been copied from at least one member. */
  #slotsReceived = 0;
  #entriesReceived = 0;
  #bytesReceived = 0;

  constructor(parts: CopyParts, job: CopyJob) {
    this.#parts = parts;
    this.#job = { ...JOB_DEFAULTS, ...job };
    this.#walks = new SlotWalkQueue(parts.store);
    this.#unmatched = new StaleValueCheck(parts, this.#walks, this.#resolved.bind(this));
    this.#unassigned = job.slots.toReversed();
    this.#remaining = job.slots.length;
  }

  get isDone(): boolean {
    return this.#remaining === 0;
  }

  /** Whether every unfinished slot is waiting for a source that cannot answer now. */
  get isStuck(): boolean {
    return this.#remaining > 0 && this.#idle.size === this.#remaining && this.#toRetry.length === 0;
  }

  get remaining(): number {
    return this.#remaining;
  }

  /** How many slots no source has sent yet. After a ring change, the pre-copy has brought them all. */
  get unreceived(): number {
    if (this.#job.isPlanned) return 0;
    return Math.min(this.#remaining, this.#job.slots.length - this.#slotsReceived);
  }

  hasCopied(slot: Slot, member: MemberId): boolean {
    return this.#sources.get(member)?.status[slot] === SLOT_COPIED;
  }

  get entriesReceived(): number {
    return this.#entriesReceived;
  }

  /** The monotonic time at which {@link pump} has work. */
  deadline(): number {
    const never = Number.POSITIVE_INFINITY;
    return Math.min(
      this.#demandedIdle.size > 0 ? this.#retryDemandedMs : never,
      this.#unassigned.length + this.#toRetry.length > 0 ? this.#assignMs : never,
      this.#unmatched.isBacklogged
        ? never
        : Math.min(
            this.#walks.deadline(),
            Math.max(this.#pausedUntilMs, this.#nextSource()?.nextMs ?? never),
          ),
    );
  }

  /** Handles timeouts, retries the slots that had no available source, and sends the pulls that are due. */
  advance(now: Now): void {
    for (const source of this.#sources.values()) {
      const isLost = source.asked !== undefined && now.monoMs - source.asked.sentMs >= PULL_TIMEOUT_MS;
      if (isLost || !this.#parts.view.isUsable(source.member)) this.#requeue(source, now);
    }
    this.#refreshSources();
    this.#requested.clear();
    this.#unmatched.tick(now);
    if (now.monoMs >= this.#askAgainMs) {
      this.#askAgainMs = now.monoMs + ASK_AGAIN_MS;
      for (const source of this.#sources.values())
        for (const slot of slotsWith(source.status, SLOT_LATER))
          if (this.#idle.has(slot)) source.askAgain(slot);
    }
    this.#toRetry = [...this.#idle].reverse();
    this.#retrySome(now);
    this.pump(now);
  }

  /** Slots that stay idle do not count towards the limit, so that {@link isStuck} is known at once. */
  #retrySome(now: Now): void {
    const idleMin = this.#idle.size - ASSIGNED_SLOTS_MAX;
    while (this.#toRetry.length > 0 && this.#idle.size > idleMin) {
      const slot = this.#toRetry.pop()!;
      if (this.#idle.has(slot)) this.#assign(slot, now);
    }
  }

  /** A request for the slot has arrived. Copies the slot ahead of the others if the request has to wait. */
  demand(slot: Slot): void {
    // A coordinator repeats its request if it needs this replica: for `write: "all"`, or if another is slow.
    if (!this.#job.isUrgent(slot) && !this.#requested.has(slot)) {
      if (this.#job.isPlanned) this.#requested.add(slot);
      return;
    }
    if (!this.#demanded.has(slot)) {
      for (const source of this.#sources.values()) source.promote(slot);
      if (this.#unassigned.includes(slot)) this.#unassigned.push(slot);
    }
    this.#demanded.add(slot);
    if (this.#idle.has(slot)) this.#demandedIdle.add(slot);
  }

  /** Retries the slots that could not be copied yet and that a client is now waiting for. */
  #retryDemanded(now: Now): void {
    if (this.#demandedIdle.size === 0 || now.monoMs < this.#retryDemandedMs) return;
    this.#retryDemandedMs = now.monoMs + ASK_AGAIN_DEMANDED_MS;
    for (const slot of this.#demandedIdle) {
      if (!this.#idle.has(slot)) continue;
      for (const source of this.#sources.values()) source.askAgain(slot);
      this.#assign(slot, now);
    }
    this.#demandedIdle.clear();
  }

  /** Does the next step of the local work, and sends the pulls that are due: one per source. */
  pump(now: Now): void {
    this.#retryDemanded(now);
    if (now.monoMs >= this.#assignMs) this.#assignSome(now);
    if (!this.#unmatched.isBacklogged) this.#walks.tick(now);
    while (!this.#unmatched.isBacklogged && now.monoMs >= this.#pausedUntilMs) {
      const source = this.#nextSource();
      if (source === undefined || source.nextMs > now.monoMs) return;
      this.#ask(source, now);
    }
  }

  #assignSome(now: Now): void {
    this.#assignMs = now.monoMs + STEP_PAUSE_MS;
    this.#refreshSources();
    this.#retrySome(now);
    for (let left = Math.min(ASSIGNED_SLOTS_MAX, this.#unassigned.length); left > 0; left--) {
      const slot = this.#unassigned.pop()!;
      if (this.#isBegun[slot] === 0) this.#assign(slot, now);
      this.#isBegun[slot] = 1;
    }
  }

  /** The member to pull from next: of those with work and no request in flight, the one due first. */
  #nextSource(): PullQueue | undefined {
    let next: PullQueue | undefined;
    let inFlight = 0;
    for (const source of this.#sources.values()) {
      if (source.asked !== undefined) inFlight++;
      const canBeAsked = source.asked === undefined && source.hasWork;
      if (canBeAsked && (next === undefined || source.nextMs < next.nextMs)) next = source;
    }
    return inFlight < this.#pullsMax || next?.isAwaited ? next : undefined;
  }

  /**
   * Queues the slot for copying from the next member, or finishes it if no member can add anything. Members
   * are asked one at a time. After the first copy, the next member's digest usually matches and it sends no
   * data. Asked in parallel, each would send the whole slot.
   */
  #assign(slot: Slot, now: Now): void {
    if (this.#copied[slot]! >= this.#job.needed(slot)) {
      this.#finish(slot, now);
      return;
    }
    const candidates = this.#sourcesOf(this.#job.candidates(slot));
    for (let index = 0; index < candidates.length; index++) {
      const source = candidates[index]!;
      if (source.status[slot] !== SLOT_UNKNOWN || !source.isUsable) continue;
      source.queue(slot);
      if (this.#demanded.has(slot)) source.promote(slot);
      this.#idle.delete(slot);
      return;
    }
    if (this.#isExhausted(slot, candidates)) this.#finish(slot, now);
    else this.#idle.add(slot);
  }

  /** Whether the job should stop waiting for the candidates that cannot be asked now. */
  #isExhausted(slot: Slot, candidates: readonly PullQueue[]): boolean {
    let isAnyHeard = false;
    let isAnyAwaited = false;
    for (const { status, isMember } of candidates) {
      if (status[slot] === SLOT_COPIED || status[slot] === SLOT_NO_AUTHORITY) isAnyHeard = true;
      else if (isMember) isAnyAwaited = true;
    }
    // Wait for at least one reply. Otherwise a partitioned node would finish without having copied anything.
    return !isAnyAwaited || (isAnyHeard && this.#copied[slot]! >= this.#job.enough(slot));
  }

  #finish(slot: Slot, now: Now): void {
    this.#idle.delete(slot);
    this.#unmatched.resolve(slot, !this.#job.isOfLoaded && !this.#job.isPreCopy, now);
  }

  #resolved(slot: Slot, isSettled: boolean, now: Now): void {
    if (isSettled) {
      this.#remaining--;
      this.#job.done(slot, this.#copied[slot]! + this.#blank[slot]!, now, this.#copied[slot]!);
      return;
    }
    for (const source of this.#sources.values()) source.status[slot] = SLOT_UNKNOWN;
    if (this.#copied[slot] !== 0) this.#slotsReceived--;
    this.#copied[slot] = 0;
    this.#blank[slot] = 0;
    this.#idle.add(slot);
  }

  /** Handles a member's explanation of why it lacks a value. Returns false if this job did not ask. */
  absenceReplied(from: MemberId, reply: AbsenceReply, now: Now): boolean {
    return this.#unmatched.replied(from, reply, now);
  }

  #ask(source: PullQueue, now: Now): void {
    const { store, outbox, nextId } = this.#parts;
    const { ringId, isPreCopy, isOfLoaded, since } = this.#job;
    const slots = source.next();
    const id = nextId();
    // See `store/invalidation-table.ts`, point 4. A source of 0.5.0 or older then sends the whole slot.
    const isStrict = store.invalidations.retiredVersion > 0;
    const digests = slots.map((slot) => (isStrict ? store.strictDigest(slot) : store.digest(slot)));
    const question = { id, ringId, slots, digests, after: source.after };
    let pull: Pull | PullLoaded | PullNewer = { kind: "pull", ...question, isRehearsal: isPreCopy };
    if (isOfLoaded) pull = { kind: "pullLoaded", ...question };
    else if (since > 0) pull = { kind: "pullNewer", ...question, since };
    source.asked = { id, slots, sentMs: now.monoMs };
    outbox.peer(source.member, pull);
  }

  /**
   * Applies a pull reply and sends the next pull. Returns false when the reply was not for this job.
   *
   * @param isHurried Whether a stopping member is waiting for the copy, which is then not throttled.
   */
  pulled(from: MemberId, reply: PullReply, now: Now, isHurried = false): boolean {
    const source = this.#sources.get(from);
    const asked = source?.asked;
    if (source === undefined || asked?.id !== reply.id) return false;
    const hasMoved = reply.slotsDone > 0 || reply.after !== "";
    if (reply.status !== "ok" || reply.slotsDone > asked.slots.length || !hasMoved) {
      this.#requeue(source, now);
      return true;
    }
    this.#refreshSources();
    const pauseMs = source.answered(asked, reply, now.monoMs);
    const isUrgent = isHurried || source.isAwaited || this.#job.isUrgent(asked.slots[0]!);
    const yields = !isUrgent && (reply.isBusy || this.#parts.isServing(now));
    const throttled = this.#job.isPreCopy ? PULLS_MAX.preCopy : PULLS_MAX.serving;
    this.#pullsMax = yields ? throttled : PULLS_MAX.unthrottled;
    source.nextMs = now.monoMs + (yields ? pauseMs : 0);
    if (yields && this.#job.isPreCopy) this.#pausedUntilMs = source.nextMs;
    // Ask before the merge, while a new slot is still empty.
    const differs = reply.isSame.map((isSame, index) => !isSame && this.#holdsAny(asked.slots[index]!));
    this.#merge(source, reply.entries, asked.sentMs, now);
    this.#slotsDone(source, asked, { reply, differs }, now);
    if (reply.after !== "") this.#notePartial(source, asked, reply);
    this.pump(now);
    return true;
  }

  #holdsAny(slot: Slot): boolean {
    return this.#parts.store.digest(slot).count > 0;
  }

  #notePartial(source: PullQueue, { slots, sentMs }: Asked, reply: PullReply): void {
    const { store } = this.#parts;
    const slot = slots[reply.slotsDone];
    if (slot === undefined) return;
    source.after = reply.after;
    source.partial ??= { askedMs: sentMs, newest: store.newest(slot), keys: new KeyFingerprints(store) };
    for (const { key } of reply.entries) source.partial.keys.add(key);
  }

  /** Records the finished job's duration, if it received more entries than any job before it. */
  notePace(ms: number): void {
    const { received } = this.#parts;
    if (this.entriesReceived <= received.largest.entries) return;
    received.largest = { entries: this.entriesReceived, bytes: this.#bytesReceived, ms: Math.round(ms) };
  }

  #merge(source: PullQueue, entries: readonly Entry[], askedMs: number, now: Now): void {
    const { received } = this.#parts;
    for (let start = 0, end = 1; start < entries.length; start = end++) {
      const slot = slotOfKey(entries[start]!.key);
      while (end < entries.length && slotOfKey(entries[end]!.key) === slot) end++;
      this.#mergeSlot(source, entries.slice(start, end), { slot, askedMs }, now);
    }
    const bytes = entries.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    this.#entriesReceived += entries.length;
    this.#bytesReceived += bytes;
    received.entriesTotal += entries.length;
    received.bytesTotal += bytes;
  }

  #mergeSlot(source: PullQueue, entries: readonly Entry[], pulled: PulledSlot, now: Now): void {
    const { store, clock, promises, transactions, slots, isDead } = this.#parts;
    const { slot } = pulled;
    const earlier = this.#sourcesOf(this.#job.candidates(slot)).filter(
      ({ status }) => status[slot] === SLOT_COPIED,
    );
    if (entries.length > PRESIZED_ENTRIES_MIN && !this.#holdsAny(slot)) store.expect?.(slot, entries.length);
    for (const entry of entries) {
      const before = earlier.length > 0 ? store.strictDigest(slot).sum : 0;
      const held = store.head(slot, entry.key);
      // Accept the version even if it is far ahead of this node's clock. Other replicas hold the entry, so
      // this replica would be incomplete without it.
      clock.observe(entry.version, now.wallMs);
      // The copied entry comes from a failed write attempt, and must not replace the local entry. Hand the
      // local entry off to the source instead. The source rejects it as older, so this node starts a read
      // repair, which gives the local entry a higher version.
      if (held !== undefined && isDead(entry)) {
        this.#hintSource(source, entry.key, slot, now);
        continue;
      }
      // Do not store the entry while a Paxos round or an uncommitted transaction holds its key. The slot is
      // compared again later.
      const isBlocked = !promises.mayStore(slot, entry.key, entry) || transactions.blocks(held, entry, now);
      const status = isBlocked ? "retry" : this.#store(source, entry, pulled, now);
      // Copy the slot again later if the entry was blocked. Do the same if a lock or pinned entry did not fit
      // into memory, because an in-sync replica must hold all of those.
      if (status === "retry" || (status === "full" && !slots.isInSync(slot) && store.isUnevictable(entry))) {
        slots.flagForRepair(slot);
        source.refused.add(slot);
        continue;
      }
      if (status === "stored") this.#parts.copied(entry, slot, now);
      if (status === "newer" && store.head(slot, entry.key) !== undefined) {
        this.#hintUncopied(entry.key, slot, now);
      } else if (status === "stored" && earlier.length > 0 && store.strictDigest(slot).sum !== before) {
        // This version is new to this node, so the members that it already copied from lack it too. Send it
        // to them by hinted handoff.
        this.#unmatched.added(slot, entry);
        for (const other of earlier) this.#hintSource(other, entry.key, slot, now);
      }
    }
  }

  /**
   * Stores a copied entry. The store normally rejects an absent key whose version is older than the slot's
   * last evicted entry, because that key may have been evicted too. If this node only missed the write, the
   * entry is stored anyway. Returns `retry` if this node cannot tell yet which case applies.
   */
  #store(
    { member }: PullQueue,
    entry: Entry,
    { slot, askedMs }: PulledSlot,
    now: Now,
  ): MergeResult["status"] | "retry" {
    const { store, slots, purges, mayBeStale } = this.#parts;
    const { key, version, origin, value } = entry;
    const { status } = store.merge(slot, entry, now.wallMs, { cold: true });
    if (status !== "newer" || store.head(slot, key) !== undefined) return status;
    if (version <= store.clearedVersion(slot)) {
      // The source has missed a clear. It gets no hint for that if it has gained the slot since.
      if (this.#job.isComparison) mayBeStale(member, slot, now);
      return status;
    }
    const isInSync = slots.isInSync(slot);
    if (isInSync && !isKept(entry, now.wallMs)) return status;
    if (this.#job.isOfLoaded && version <= purges.inheritedFloor(slot)) return status;
    const evidence = { holders: [member], askedAt: askedMs };
    const question = { key, version, origin, isUnevictable: store.isUnevictable(entry), ...evidence };
    const cause = isInSync ? purges.causeOf(slot, question) : purges.loggedCauseOf(slot, question);
    if (cause === "missed")
      return store.merge(slot, entry, now.wallMs, { cold: true, belowFloor: true }).status;
    if (cause === "unsure" && value === undefined) purges.inherit(slot, version);
    else if (cause === "unsure") mayBeStale(member, slot, now);
    return cause === "retry" ? cause : status;
  }

  /**
   * Called when a peer sent an older version of a key than this node holds. Queues a hinted handoff of the
   * key for all replicas not compared yet. This node may lose the slot before it can compare with them.
   */
  #hintUncopied(key: string, slot: Slot, now: Now): void {
    const { view, lags } = this.#parts;
    if (this.#job.isPreCopy) return;
    for (const member of view.ring?.preferenceList(slot) ?? []) {
      if (member !== view.self && !this.hasCopied(slot, member)) lags(member, key, slot, now);
    }
  }

  #hintSource({ member }: PullQueue, key: string, slot: Slot, now: Now): void {
    const { view, lags } = this.#parts;
    if (!this.#job.isPreCopy && view.ring?.isReplica(slot, member) === true) lags(member, key, slot, now);
  }

  /** `differs`: for each completed slot, whether this node may hold keys that the source did not send. */
  #slotsDone(
    source: PullQueue,
    { slots, sentMs }: Asked,
    { reply, differs }: { readonly reply: PullReply; readonly differs: readonly boolean[] },
    now: Now,
  ): void {
    const first = source.partial;
    let keys: ReadonlySet<string> | undefined;
    source.taken(reply.slotsDone);
    for (let index = 0; index < reply.slotsDone; index++) {
      const slot = slots[index]!;
      const isRefused = source.refused.delete(slot);
      if (reply.entitled[index] !== true) {
        // If the source cannot supply the slot, `isSame` means that the source is still copying the slot.
        this.#notSupplied(source, slot, reply.isSame[index] === true);
      } else if (isRefused && !this.#parts.slots.isInSync(slot)) {
        // An entry from this source could not be stored yet. Pull the slot again before calling it in sync.
        source.status[slot] = SLOT_LATER;
      } else {
        source.status[slot] = SLOT_COPIED;
        if (this.#job.isRequired(slot, source.member) && ++this.#copied[slot]! === 1) this.#slotsReceived++;
      }
      // In an incremental pull (`since` > 0) the source omits old entries, so their absence means nothing.
      if (source.status[slot] === SLOT_COPIED && this.#job.since === 0) {
        const partial = index === 0 ? first : undefined;
        const floor = reply.floors[index] ?? 0;
        const state = {
          member: source.member,
          floor,
          askedMs: partial?.askedMs ?? sentMs,
          lacked: undefined,
        };
        this.#adoptSlotState(slot, state, reply.cleared[index] ?? 0);
        if (differs[index] === true) {
          keys ??= new Set(reply.entries.map(({ key }) => key));
          this.#findUnsent(source, { slot, state, keys, partial }, now);
          continue;
        }
      }
      this.#assign(slot, now);
    }
  }

  #notSupplied(source: PullQueue, slot: Slot, isFilling: boolean): void {
    const isAwaited = isFilling && this.#job.waitsForFilling(slot);
    source.status[slot] = isAwaited ? SLOT_LATER : SLOT_NO_AUTHORITY;
    if (isFilling && !isAwaited && this.#job.isRequired(slot, source.member)) this.#blank[slot]! += 1;
  }

  /** After a slot is copied from a member, takes over that member's eviction and `clear` watermarks. */
  #adoptSlotState(slot: Slot, state: SourceState, cleared: number): void {
    const { store, slots, purges } = this.#parts;
    this.#unmatched.sourceCopied(slot, state);
    if (state.floor === 0 && cleared === 0) return;
    if (slots.isInSync(slot)) store.raiseFloor(slot, state.floor);
    else purges.inherit(slot, state.floor);
    if (cleared > store.clearedVersion(slot)) store.clear(slot, cleared);
  }

  /** Notes the local entries that the source lacks, and then passes the slot on to its next source. */
  #findUnsent(source: PullQueue, { slot, state, keys, partial }: SentSlot, now: Now): void {
    const newest = partial?.newest ?? this.#parts.store.newest(slot);
    const visit = (head: EntryHead, at: Now): void => {
      if (keys.has(head.key) || partial?.keys.has(head.key) === true) return;
      if (head.version <= newest) this.#unmatched.lacks(state, head);
      // Hand off to the peer each entry that it lacks, unless the peer may have evicted that entry.
      if (this.#job.isComparison && head.version > state.floor) this.#hintSource(source, head.key, slot, at);
    };
    this.#walks.start(slot, { visit, end: (at) => this.#assign(slot, at) }, now);
  }

  /** Requeues the slots assigned to a member whose link went down: its pending reply is lost. */
  memberLost(member: MemberId, now: Now): void {
    const source = this.#sources.get(member);
    if (source !== undefined) this.#requeue(source, now);
  }

  /** Puts the slots queued at this source back, to be pulled from another source or after a pause. */
  #requeue(source: PullQueue, now: Now): void {
    source.nextMs = Math.max(source.nextMs, now.monoMs + SOURCE_REST_MS);
    for (const slot of source.giveBack()) this.#idle.add(slot);
  }

  /** Caches whether each member is reachable, so that this is not looked up again for every slot. */
  #refreshSources(): void {
    const { view } = this.#parts;
    for (const source of this.#sources.values()) {
      source.isUsable = view.isUsable(source.member);
      source.isMember = this.#mayComeBack(source.member);
    }
  }

  #mayComeBack(member: MemberId): boolean {
    const { view } = this.#parts;
    // A copy ahead of a ring change does not wait for a dead member that is about to be evicted. If that
    // member returns, the ring change is planned again.
    if (this.#job.isPreCopy && view.isCondemned(member)) return false;
    return view.isMember(member) || (this.#job.waitsForLeft() && view.hasLeft(member));
  }

  #sourcesOf(candidates: readonly MemberId[]): readonly PullQueue[] {
    let sources = this.#byCandidates.get(candidates);
    if (sources === undefined) {
      sources = candidates.map((member) => this.#source(member));
      this.#byCandidates.set(candidates, sources);
    }
    return sources;
  }

  #source(member: MemberId): PullQueue {
    let source = this.#sources.get(member);
    if (source === undefined) {
      source = new PullQueue(member, (slot) => this.#job.isUrgent(slot));
      source.isUsable = this.#parts.view.isUsable(member);
      source.isMember = this.#mayComeBack(member);
      this.#sources.set(member, source);
    }
    return source;
  }
}
