// Runs a copy job (`copy-job.ts`): pulls a set of slots from other members.
//
// The slot is the unit of progress, of resuming and of completeness. For each slot the job knows which
// members may hold it (the candidates) and how many of them it needs. It pulls from one after the other, best
// first; `pull-queue.ts` paces the pulls. A slot whose digests agree costs a few bytes. A source that has no
// in-sync copy of a slot says so and is not asked again, unless it is still copying the slot.
//
// A slot is done when it was copied from `needed` candidates, or when each remaining candidate has no copy or
// is gone for good. A candidate that is unreachable or still copying may be the only one with some
// acknowledged writes. So the job waits for it, until the slot was copied from `enough` others.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { forEachKey } from "../eviction/packed-keys.ts";
import { SlotWalkQueue, STEP_PAUSE_MS } from "../eviction/slot-walk-queue.ts";
import { type SourceState, StaleValueCheck } from "../eviction/stale-value-check.ts";
import { FINGERPRINTS } from "../messages/capabilities.ts";
import type { AbsenceReply } from "../messages/eviction-notices.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import { slotsWith } from "../ring/slots-with.ts";
import type { Now } from "../state-machine.ts";
import { SlotWalk, type Walk, walkHashes } from "../store/slot-walk.ts";
import type { EntryHead } from "../store/store.ts";
import { type CopyJob, type CopyParts, type ResolvedCopyJob, resolveCopyJob } from "./copy-job.ts";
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
import { PulledEntries } from "./pulled-entries.ts";
import { listSlots } from "./slot-comparison.ts";

const PULL_TIMEOUT_MS = 2_000;
/** Pause before the next pull from a source that failed to answer. */
const SOURCE_REST_MS = 100;
/** Interval for asking a source again for a slot that the source itself is still copying. */
const ASK_AGAIN_MS = 1_000;
/** The retry interval for a slot that could not be copied yet, if a client request is waiting for it. */
const ASK_AGAIN_DEMANDED_MS = 50;
/** How many slots one step queues at their sources. All at once would stall clients for tens of ms. */
const ASSIGNED_SLOTS_MAX = 512;

/** A slot that a source has sent completely. */
interface SentSlot {
  /** Lists the local entries that the source lacks unless it has sent their keys. */
  readonly walk: Walk;
  readonly state: SourceState;
  /** The keys of the last reply, and what came before it. */
  readonly keys: ReadonlySet<string>;
  readonly partial: PartialSlot | undefined;
}

interface Answer {
  readonly reply: PullReply;
  /** For each completed slot: whether this node may hold keys that the source did not send. */
  readonly differs: readonly boolean[];
  /** For each listed slot: the key hashes that the source has named. */
  readonly unmatched: ReadonlyMap<Slot, number[]>;
}

/** Runs one {@link CopyJob}. Its state is bounded by the number of members times slots. */
export class SlotCopyJob {
  readonly #parts: CopyParts;
  readonly #job: ResolvedCopyJob;
  readonly #entries: PulledEntries;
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

  constructor(parts: CopyParts, job: CopyJob) {
    this.#parts = parts;
    this.#job = resolveCopyJob(job);
    this.#entries = new PulledEntries(parts, this.#job, {
      copiedFrom: (slot) =>
        this.#sourcesOf(job.candidates(slot)).filter(({ status }) => status[slot] === SLOT_COPIED),
      hasCopied: (slot, member) => this.hasCopied(slot, member),
      added: (slot, entry) => this.#unmatched.added(slot, entry),
    });
    this.#walks = new SlotWalkQueue();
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
    return this.#entries.entryCount;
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
      if (!this.#parts.view.isUsable(source.member) || (isLost && source.after === ""))
        this.#requeue(source, now);
      // Ask for the same part again. A large slot that began anew after each timeout might never end.
      else if (isLost) source.asked = undefined;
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
    this.#unmatched.resolve(slot, !this.#job.isOfLoaded && this.#job.kind !== "preCopy", now);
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
    const { store, view, outbox, nextId } = this.#parts;
    const { ringId, kind, isOfLoaded, since } = this.#job;
    const { after, differing } = source;
    const due = source.next();
    const compares = since === 0 && view.can(source.member, FINGERPRINTS);
    // The source has restarted with an older release, and sends whole slots.
    if (!compares && differing.size > 0) {
      this.#requeue(source, now);
      return;
    }
    const listed = compares
      ? listSlots(store, {
          slots: due,
          differing,
          after,
          wallMs: now.wallMs,
          isInSync: kind === "antiEntropy",
        })
      : undefined;
    const slots = listed?.slots ?? due;
    const id = nextId();
    // See `store/invalidation-table.ts`, point 4. A source of 0.5.0 or older then sends the whole slot.
    const isStrict = store.invalidations.retiredVersion > 0;
    const digests = slots.map((slot) => (isStrict ? store.strictDigest(slot) : store.digest(slot)));
    const question = { id, ringId, slots, digests, after, ...listed };
    let pull: Pull | PullLoaded | PullNewer = { kind: "pull", ...question, isRehearsal: kind === "preCopy" };
    if (isOfLoaded) pull = { kind: "pullLoaded", ...question };
    else if (since > 0) pull = { kind: "pullNewer", ...question, since };
    source.asked = { id, slots, sentMs: now.monoMs, isCut: slots.length < due.length };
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
    const throttled = this.#job.kind === "preCopy" && pauseMs > 0 ? PULLS_MAX.preCopy : PULLS_MAX.serving;
    this.#pullsMax = yields ? throttled : PULLS_MAX.unthrottled;
    source.nextMs = now.monoMs + (yields ? pauseMs : 0);
    if (yields && this.#job.kind === "preCopy")
      this.#pausedUntilMs = Math.max(this.#pausedUntilMs, source.nextMs);
    // Ask before the merge, while a new slot is still empty.
    const differs = reply.isSame.map((isSame, index) => !isSame && this.#holdsAny(asked.slots[index]!));
    const answer = { reply, differs, unmatched: unmatchedBySlot(reply, asked, source.partial) };
    this.#entries.merge(source, reply.entries, asked.sentMs, now);
    const unlisted = this.#slotsDone(source, asked, answer, now);
    if (reply.after !== "") this.#notePartial(source, asked, answer);
    source.queueDiffering(unlisted);
    for (const slot of unlisted) if (this.#demanded.has(slot)) source.promote(slot);
    this.pump(now);
    return true;
  }

  #holdsAny(slot: Slot): boolean {
    return this.#parts.store.digest(slot).count > 0;
  }

  #notePartial(source: PullQueue, { slots, sentMs }: Asked, { reply, unmatched }: Answer): void {
    const { store } = this.#parts;
    const slot = slots[reply.slotsDone];
    if (slot === undefined) return;
    source.after = reply.after;
    source.partial ??= {
      askedMs: sentMs,
      newest: store.newest(slot),
      keys: new KeyFingerprints(store),
      unmatched: unmatched.get(slot) ?? [],
    };
    for (const { key } of reply.entries) source.partial.keys.add(key);
  }

  /** Records the finished job's duration, if it received more entries than any job before it. */
  notePace(ms: number): void {
    const { received } = this.#parts;
    if (this.entriesReceived <= received.largest.entries) return;
    received.largest = { entries: this.entriesReceived, bytes: this.#entries.byteCount, ms: Math.round(ms) };
  }

  /** Passes on the slots that the reply completes. Returns those that the source wants listed instead. */
  #slotsDone(
    source: PullQueue,
    { slots, sentMs }: Asked,
    { reply, differs, unmatched }: Answer,
    now: Now,
  ): readonly Slot[] {
    const { store } = this.#parts;
    const unlisted = new Set(reply.differences?.unlisted);
    const first = source.partial;
    let keys: ReadonlySet<string> | undefined;
    source.taken(reply.slotsDone);
    for (let index = 0; index < reply.slotsDone; index++) {
      const slot = slots[index]!;
      if (unlisted.has(slot)) continue;
      const isListed = source.differing.delete(slot);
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
          slot,
          member: source.member,
          floor,
          askedMs: partial?.askedMs ?? sentMs,
          lacked: undefined,
        };
        this.#adoptSlotState(slot, state, reply.cleared[index] ?? 0);
        if (differs[index] === true) {
          keys ??= new Set(reply.entries.map(({ key }) => key));
          const walk = isListed
            ? walkHashes(store, slot, unmatched.get(slot) ?? [])
            : new SlotWalk(store, slot);
          this.#findUnsent(source, { walk, state, keys, partial }, now);
          continue;
        }
      }
      this.#assign(slot, now);
    }
    return slots.slice(0, reply.slotsDone).filter((slot) => unlisted.has(slot));
  }

  #notSupplied(source: PullQueue, slot: Slot, isFilling: boolean): void {
    const isAwaited = isFilling && this.#job.waitsForFilling(slot);
    source.status[slot] = isAwaited ? SLOT_LATER : SLOT_NO_AUTHORITY;
    if (isFilling && !isAwaited && this.#job.isRequired(slot, source.member)) this.#blank[slot]! += 1;
  }

  /** After a slot is copied from a member, takes over that member's eviction and `clear` watermarks. */
  #adoptSlotState(slot: Slot, state: SourceState, cleared: number): void {
    const { store, slots, purges } = this.#parts;
    this.#unmatched.sourceCopied(state);
    if (state.floor === 0 && cleared === 0) return;
    if (slots.isInSync(slot)) store.raiseFloor(slot, state.floor);
    else purges.inherit(slot, state.floor);
    if (cleared > store.clearedVersion(slot)) store.clear(slot, cleared);
  }

  /** Notes the local entries that the source lacks, and then passes the slot on to its next source. */
  #findUnsent(source: PullQueue, { walk, state, keys, partial }: SentSlot, now: Now): void {
    const { slot } = state;
    const newest = partial?.newest ?? this.#parts.store.newest(slot);
    const visit = (head: EntryHead, at: Now): void => {
      if (keys.has(head.key) || partial?.keys.has(head.key) === true) return;
      if (head.version <= newest) this.#unmatched.lacks(state, head);
      // Hand off to the peer each entry that it lacks, unless the peer may have evicted that entry.
      if (this.#job.kind === "antiEntropy" && head.version > state.floor)
        this.#entries.hintSource(source, head.key, slot, at);
    };
    this.#walks.run(walk, { visit, end: (at) => this.#assign(slot, at) }, now);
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
    if (this.#job.kind === "preCopy" && view.isCondemned(member)) return false;
    if (view.isLoadingLate(member)) return false;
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

/** Groups the key hashes that a reply names. Those of a `partial` slot are added to its earlier ones. */
function unmatchedBySlot(
  { differences }: PullReply,
  { slots }: Asked,
  partial: PartialSlot | undefined,
): ReadonlyMap<Slot, number[]> {
  const bySlot = new Map<Slot, number[]>(partial && [[slots[0]!, partial.unmatched]]);
  if (differences === undefined) return bySlot;
  forEachKey(differences.unmatched, (slot, hash) => {
    const hashes = bySlot.get(slot);
    if (hashes === undefined) bySlot.set(slot, [hash]);
    else hashes.push(hash);
  });
  return bySlot;
}
