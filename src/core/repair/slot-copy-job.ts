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

import { slotOfKey } from "../../base/hash.ts";
import { type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { AbsenceReply } from "../messages/eviction-notices.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { PurgeHistory } from "../purge/purge-history.ts";
import { UnmatchedValues, type UnmatchedValuesParts } from "../purge/stale-value-check.ts";
import type { Promises } from "../replica/paxos-promises.ts";
import type { PreparedValues } from "../replica/write-intent-resolver.ts";
import type { Now } from "../state-machine.ts";
import { isKept } from "../store/entry.ts";
import type { EntryHead, MergeResult } from "../store/store.ts";
import {
  type Asked,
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
/** For throttling: the fixed cost of copying one entry, as an equivalent number of bytes. */
const ENTRY_COST_BYTES = 64;
/** For throttling: the cost of comparing one slot's digests, as an equivalent number of bytes. */
const COMPARISON_COST_BYTES = 256;

export interface CopyParts extends UnmatchedValuesParts {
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
  readonly promises: Promises;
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
export interface FillProgress {
  readonly slotsDone: number;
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
  isRequired: () => true,
  waitsForFilling: () => false,
  waitsForLeft: () => false,
  isUrgent: () => false,
  done: () => {},
});

/** The data and metadata that a source member has sent for one slot. */
interface SlotAnswer {
  readonly reply: PullReply;
  /** The slot's index in the reply's per-slot arrays. */
  readonly index: number;
  /** The local entries of the slot whose keys the source did not send. */
  readonly unsent: readonly EntryHead[];
  readonly askedMs: number;
  /** The slot's newest local version when the transfer began. The transfer may omit keys written later. */
  readonly newest: number;
}

/** Runs one {@link CopyJob}. Its state is bounded by the number of members times slots. */
export class Copy {
  readonly #parts: CopyParts;
  readonly #job: Required<CopyJob>;
  readonly #unmatched: UnmatchedValues;
  readonly #sources = new Map<MemberId, PullQueue>();
  /** Caches the per-member copy state for each list of replicas. Many slots share the same list. */
  readonly #byCandidates = new Map<readonly MemberId[], readonly PullQueue[]>();
  /** For each slot: how many members it was copied from, and (`#inFlight`) how many it is queued at. */
  readonly #copied = new Uint8Array(SLOT_COUNT);
  readonly #inFlight = new Uint8Array(SLOT_COUNT);
  /** Per slot: how many of its sources had nothing to send, because they are still copying it themselves. */
  readonly #blank = new Uint8Array(SLOT_COUNT);
  /** Slots for which a client request is known to be waiting. */
  readonly #demanded = new Set<Slot>();
  /** Slots that a client is waiting for but that no member could supply yet. They are retried sooner. */
  readonly #demandedIdle = new Set<Slot>();
  #retryDemandedMs = Number.NEGATIVE_INFINITY;
  /** Slots not yet assigned to a member to pull from. The first {@link advance} assigns them. */
  #unassigned: readonly Slot[];
  /** Unfinished slots that are not being requested from any member, for example as none is reachable. */
  readonly #idle = new Set<Slot>();
  /** Whether this node is serving clients. If so, it sends one pull at a time and pauses after each reply. */
  #isThrottled = false;
  #restUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether clients or a stopping member are waiting for the slots of the last pull. */
  #isUrgent = false;
  #askAgainMs = Number.NEGATIVE_INFINITY;
  #remaining: number;
  #entriesReceived = 0;
  #bytesReceived = 0;

  constructor(parts: CopyParts, job: CopyJob) {
    this.#parts = parts;
    this.#job = { ...JOB_DEFAULTS, ...job };
    this.#unmatched = new UnmatchedValues(parts, (...resolution) => this.#resolved(...resolution));
    this.#unassigned = job.slots;
    this.#isUrgent = job.slots.length > 0 && this.#job.isUrgent(job.slots[0]!);
    this.#remaining = job.slots.length;
  }

  get isDone(): boolean {
    return this.#remaining === 0;
  }

  /** Whether every unfinished slot is waiting for a source that cannot answer now. */
  get isStuck(): boolean {
    return this.#remaining > 0 && this.#idle.size === this.#remaining;
  }

  get remaining(): number {
    return this.#remaining;
  }

  hasCopied(slot: Slot, member: MemberId): boolean {
    return this.#sources.get(member)?.status[slot] === SLOT_COPIED;
  }

  get entriesReceived(): number {
    return this.#entriesReceived;
  }

  /** The monotonic time at which {@link pump} can send the next pull. */
  deadline(): number {
    const retryMs = this.#demandedIdle.size > 0 ? this.#retryDemandedMs : Number.POSITIVE_INFINITY;
    return Math.min(retryMs, this.#nextPullMs());
  }

  #nextPullMs(): number {
    if (this.#unmatched.isBacklogged) return Number.POSITIVE_INFINITY;
    const atMs = this.#nextSource()?.nextMs ?? Number.POSITIVE_INFINITY;
    if (!this.#isThrottled) return atMs;
    return this.#isAnyAsked() ? Number.POSITIVE_INFINITY : Math.max(atMs, this.#restUntilMs);
  }

  #isAnyAsked(): boolean {
    for (const source of this.#sources.values()) if (source.asked !== undefined) return true;
    return false;
  }

  /** Handles timeouts, retries the slots that had no available source, and sends the pulls that are due. */
  advance(now: Now): void {
    for (const source of this.#sources.values()) {
      const isLost = source.asked !== undefined && now.monoMs - source.asked.sentMs >= PULL_TIMEOUT_MS;
      if (isLost || !this.#parts.view.isUsable(source.member)) this.#requeue(source, now);
    }
    this.#refreshSources();
    this.#unmatched.tick(now);
    const asksAgain = now.monoMs >= this.#askAgainMs;
    if (asksAgain) this.#askAgainMs = now.monoMs + ASK_AGAIN_MS;
    for (const slot of this.#idle) {
      if (asksAgain) this.#askAgain(slot);
      this.#assign(slot, now);
    }

    const unassigned = this.#unassigned;
    this.#unassigned = [];
    for (const slot of unassigned) this.#assign(slot, now);
    this.pump(now);
  }

  /** Copies an urgent slot ahead of the others, because a request for one of its keys has arrived. */
  demand(slot: Slot): void {
    if (!this.#job.isUrgent(slot)) return;
    if (!this.#demanded.has(slot)) for (const source of this.#sources.values()) source.promote(slot);
    this.#demanded.add(slot);
    if (this.#idle.has(slot)) this.#demandedIdle.add(slot);
  }

  #askAgain(slot: Slot): void {
    for (const source of this.#sourcesOf(this.#job.candidates(slot))) source.askAgain(slot);
  }

  /** Retries the slots that could not be copied yet and that a client is now waiting for. */
  #retryDemanded(now: Now): void {
    if (this.#demandedIdle.size === 0 || now.monoMs < this.#retryDemandedMs) return;
    this.#retryDemandedMs = now.monoMs + ASK_AGAIN_DEMANDED_MS;
    for (const slot of this.#demandedIdle) {
      if (!this.#idle.has(slot)) continue;
      this.#askAgain(slot);
      this.#assign(slot, now);
    }
    this.#demandedIdle.clear();
  }

  /** Sends the pulls that are due: one per source, or one in total while this node serves clients. */
  pump(now: Now): void {
    this.#retryDemanded(now);

    this.#isThrottled = this.#parts.isServing(now) && !this.#isUrgent;
    while (!this.#unmatched.isBacklogged) {
      if (this.#isThrottled && (this.#isAnyAsked() || this.#restUntilMs > now.monoMs)) return;
      const source = this.#nextSource();
      if (source === undefined || source.nextMs > now.monoMs) return;
      this.#ask(source, now);
    }
  }

  /** The member to pull from next: of those with work and no request in flight, the one due first. */
  #nextSource(): PullQueue | undefined {
    let next: PullQueue | undefined;
    for (const source of this.#sources.values()) {
      const canBeAsked = source.asked === undefined && source.hasWork;
      if (canBeAsked && (next === undefined || source.nextMs < next.nextMs)) next = source;
    }
    return next;
  }

  /**
   * Queues the slot for copying from the next member, or finishes it if no member can add anything. Members
   * are asked one at a time. After the first copy, the next member's digest usually matches and it sends no
   * data. Asked in parallel, each would send the whole slot.
   */
  #assign(slot: Slot, now: Now): void {
    const needed = this.#job.needed(slot);
    const enough = this.#job.enough(slot);
    const candidates = this.#sourcesOf(this.#job.candidates(slot));
    let heard = 0;
    let isAnyAwaited = false;
    for (const source of candidates) {
      if (this.#copied[slot]! >= needed || this.#inFlight[slot]! > 0) break;
      const status = source.status[slot]!;
      if (status === SLOT_COPIED || status === SLOT_NO_AUTHORITY) heard++;
      else if (status === SLOT_UNKNOWN && source.isUsable) {
        source.queue(slot);
        if (this.#demanded.has(slot)) source.promote(slot);
        this.#inFlight[slot]! += 1;
      } else if (source.isMember) {
        isAnyAwaited = this.#copied[slot]! < enough;
      }
    }
    if (this.#inFlight[slot]! > 0) {
      this.#idle.delete(slot);
      return;
    }
    // Wait for at least one reply. Otherwise a partitioned node would finish without having copied anything.
    const isAnsweredOrGone = heard > 0 || candidates.every((source) => !source.isMember);
    const isExhausted = !isAnyAwaited && (enough > 0 || isAnsweredOrGone);
    if (this.#copied[slot]! >= needed || isExhausted) this.#finish(slot, now);
    else this.#idle.add(slot);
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
    const digests = slots.map((slot) => store.digest(slot));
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
    source.asked = undefined;
    this.#isUrgent = isHurried || this.#job.isUrgent(asked.slots[0]!);
    const rests = reply.isBusy && !this.#isUrgent;
    const { slotsDone } = reply;
    const comparedBytes = this.#job.isComparison ? COMPARISON_COST_BYTES * slotsDone : 0;
    source.answered(asked, { slotsDone, rests, bytes: costOf(reply.entries), comparedBytes }, now.monoMs);
    if (isHurried) source.nextMs = now.monoMs;
    this.#restUntilMs = now.monoMs + source.restMs;
    this.#refreshSources();
    const unsent = this.#unsent(source, asked, reply);
    this.#merge(source, reply.entries, asked.sentMs, now);
    this.#slotsDone(source, asked, { reply, unsent }, now);
    if (reply.after !== "") {
      source.after = reply.after;
      const rest = asked.slots[reply.slotsDone];
      if (rest !== undefined)
        source.partialStart ??= { askedMs: asked.sentMs, newest: this.#parts.store.newest(rest) };
      for (const { key } of reply.entries) if (slotOfKey(key) === rest) source.partialKeys.add(key);
    }
    this.pump(now);
    return true;
  }

  /** Records the finished job's duration, if it received more entries than any job before it. */
  notePace(ms: number): void {
    const { received } = this.#parts;
    if (this.entriesReceived <= received.largest.entries) return;
    received.largest = { entries: this.entriesReceived, bytes: this.#bytesReceived, ms: Math.round(ms) };
  }

  #merge(source: PullQueue, entries: readonly Entry[], askedMs: number, now: Now): void {
    const { store, clock, promises, transactions, received, slots, isDead } = this.#parts;
    let bytes = 0;
    for (const entry of entries) {
      const slot = slotOfKey(entry.key);
      const before = store.digest(slot).sum;
      bytes += entry.key.length + (entry.value?.length ?? 0);
      // Accept the version even if it is far ahead of this node's clock. Other replicas hold the entry, so
      // this replica would be incomplete without it.
      clock.observe(entry.version, now.wallMs);
      // The copied entry comes from a failed write attempt, and must not replace the local entry. Hand the
      // local entry off to the source instead. The source rejects it as older, so this node starts a read
      // repair, which gives the local entry a higher version.
      if (isDead(entry) && store.head(slot, entry.key) !== undefined) {
        this.#hintSource(source, entry.key, slot, now);
        continue;
      }
      // Do not store the entry while a Paxos round or an uncommitted transaction holds its key. The slot is
      // compared again later.
      const isKept = () => transactions.blocks(store.head(slot, entry.key), entry, now);
      const isBlocked = !promises.mayStore(slot, entry.key, entry) || isKept();
      const status = isBlocked ? "retry" : this.#store(source, entry, { slot, askedMs }, now);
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
      } else if (status === "stored" && store.digest(slot).sum !== before) {
        // This version is new to this node, so the members that it already copied from lack it too. Send it
        // to them by hinted handoff.
        this.#unmatched.added(slot, entry);
        for (const other of this.#sources.values()) {
          if (other !== source && other.status[slot] === SLOT_COPIED)
            this.#hintSource(other, entry.key, slot, now);
        }
      }
    }
    this.#entriesReceived += entries.length;
    this.#bytesReceived += bytes;
    received.entriesTotal += entries.length;
    received.bytesTotal += bytes;
  }

  /**
   * Stores a copied entry. The store normally rejects an absent key whose version is older than the slot's
   * last evicted entry, because that key may have been evicted too. If this node only missed the write, the
   * entry is stored anyway. Returns `retry` if this node cannot tell yet which case applies.
   */
  #store(
    { member }: PullQueue,
    entry: Entry,
    { slot, askedMs }: { readonly slot: Slot; readonly askedMs: number },
    now: Now,
  ): MergeResult["status"] | "retry" {
    const { store, slots, purges, mayBeStale } = this.#parts;
    const { key, version, origin, value } = entry;
    const { status } = store.merge(slot, entry, now.wallMs, { cold: true });
    if (status !== "newer" || version <= store.clearedVersion(slot) || store.head(slot, key) !== undefined)
      return status;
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

  /**
   * For each slot that the reply completes: the local entries whose keys the source did not send. Call it
   * before the reply is merged, while a new slot is still empty and costs nothing to list.
   */
  #unsent({ partialKeys }: PullQueue, { slots }: Asked, reply: PullReply): readonly EntryHead[][] {
    let keys: ReadonlySet<string> | undefined;
    return slots.slice(0, reply.slotsDone).map((slot, index) => {
      if (this.#job.since > 0 || reply.isSame[index] === true || reply.entitled[index] !== true) return [];
      return [...this.#parts.store.heads(slot)].filter(({ key }) => {
        keys ??= new Set(reply.entries.map((entry) => entry.key));
        return !keys.has(key) && !partialKeys.has(key);
      });
    });
  }

  #slotsDone(
    source: PullQueue,
    { slots, sentMs }: Asked,
    { reply, unsent }: { readonly reply: PullReply; readonly unsent: readonly EntryHead[][] },
    now: Now,
  ): void {
    const whole = { askedMs: sentMs, newest: Number.POSITIVE_INFINITY };
    const first = source.partialStart ?? whole;
    source.taken(reply.slotsDone);
    for (let index = 0; index < reply.slotsDone; index++) {
      const slot = slots[index]!;
      const isEntitled = reply.entitled[index] === true;
      // If the source cannot supply the slot, `isSame` means that the source is still copying the slot.
      const isBlank = !isEntitled && reply.isSame[index] === true;
      if (isEntitled) source.status[slot] = SLOT_COPIED;
      else source.status[slot] = isBlank && this.#job.waitsForFilling(slot) ? SLOT_LATER : SLOT_NO_AUTHORITY;
      this.#inFlight[slot]! -= 1;
      // An entry from this source could not be stored yet. Pull the slot again before calling it in sync.
      if (source.refused.delete(slot) && isEntitled && !this.#parts.slots.isInSync(slot)) {
        source.status[slot] = SLOT_LATER;
        if (this.#inFlight[slot] === 0) this.#assign(slot, now);
        continue;
      }
      if (isBlank && source.status[slot] !== SLOT_LATER && this.#job.isRequired(slot, source.member))
        this.#blank[slot]! += 1;
      if (isEntitled) {
        if (this.#job.isRequired(slot, source.member)) this.#copied[slot]! += 1;
        const { askedMs, newest } = index === 0 ? first : whole;
        this.#adoptSlotState(source, slot, { reply, index, unsent: unsent[index]!, askedMs, newest }, now);
      }
      if (this.#inFlight[slot] === 0) this.#assign(slot, now);
    }
  }

  /**
   * After a slot is copied from a member, takes over that member's eviction and `clear` watermarks for the
   * slot. Also notes the local entries that the member lacks.
   */
  #adoptSlotState(
    source: PullQueue,
    slot: Slot,
    { reply, index, unsent, askedMs, newest }: SlotAnswer,
    now: Now,
  ): void {
    const { store, slots, purges } = this.#parts;
    // In an incremental pull (`since` > 0) the source omits old entries, so their absence means nothing.
    if (this.#job.since > 0) return;
    const floor = reply.floors[index] ?? 0;
    const lacked = unsent.filter(({ version }) => version <= newest);
    this.#unmatched.sourceCopied(slot, { member: source.member, floor, askedMs }, lacked);
    // Hand off to the peer each entry that it lacks, unless the peer may have evicted that entry.
    if (this.#job.isComparison)
      for (const { key, version } of unsent) if (version > floor) this.#hintSource(source, key, slot, now);
    if (slots.isInSync(slot)) store.raiseFloor(slot, floor);
    else purges.inherit(slot, floor);
    const cleared = reply.cleared[index] ?? 0;
    if (cleared > store.clearedVersion(slot)) store.clear(slot, cleared);
  }

  /** Requeues the slots assigned to a member whose link went down: its pending reply is lost. */
  memberLost(member: MemberId, now: Now): void {
    const source = this.#sources.get(member);
    if (source !== undefined) this.#requeue(source, now);
  }

  /** Puts the slots queued at this source back, to be pulled from another source or after a pause. */
  #requeue(source: PullQueue, now: Now): void {
    source.nextMs = Math.max(source.nextMs, now.monoMs + SOURCE_REST_MS);
    for (const slot of source.giveBack()) {
      this.#inFlight[slot]! -= 1;
      if (this.#inFlight[slot] === 0) this.#idle.add(slot);
    }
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

function costOf(entries: readonly Entry[]): number {
  return entries.reduce(
    (sum, { key, value }) => sum + ENTRY_COST_BYTES + key.length + (value?.length ?? 0),
    0,
  );
}
