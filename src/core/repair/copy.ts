// Copies slots from other members: one job, from the slots that are wanted to the last one done.
//
// The slot is the unit of progress, of resuming and of completeness. For each slot the job knows who may hold
// it (the candidates) and how many of them it needs. It asks one after the other, best first;
// `copy-source.ts` paces the questions. A slot whose digests agree costs a few bytes. A source that cannot
// speak for a slot says so and is not asked again, unless it is filling the slot itself and will know.
//
// A slot is done when enough candidates have been copied, or when nobody is left who might add anything: the
// others lost their memory too, or are gone for good. A candidate that cannot be reached or cannot tell yet
// is waited for while fewer than `enough` were copied. It may hold acknowledged writes that nobody else here
// has.
//
// The job also passes on what it finds out about the sources. A source that holds something older, or lacks
// what this node holds, gets a hint: two replicas may differ without either of them having a reason to ask.

import { slotOfKey } from "../../base/hash.ts";
import { type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { HybridClock } from "../cluster/hybrid-clock.ts";
import type { Now } from "../machine.ts";
import type { AbsenceReply } from "../messages/purges.ts";
import type { Pull, PullLoaded, PullNewer, PullReply } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";
import type { PurgeHistory } from "../purge/purge-history.ts";
import { UnmatchedValues, type UnmatchedValuesParts } from "../purge/unmatched-values.ts";
import type { PreparedValues } from "../replica/prepared-values.ts";
import type { Promises } from "../replica/promises.ts";
import { isKept, isUnevictable } from "../store/entry.ts";
import type { MergeResult } from "../store/store.ts";
import {
  type Asked,
  CopySource,
  SLOT_COPIED,
  SLOT_LATER,
  SLOT_NO_AUTHORITY,
  SLOT_UNKNOWN,
} from "./copy-source.ts";

const PULL_TIMEOUT_MS = 2_000;
/** After a source failed to answer, it rests for this long. */
const SOURCE_REST_MS = 100;
/** A member that is filling a slot is asked for it again after this. */
const ASK_AGAIN_MS = 1_000;

export interface CopyParts extends UnmatchedValuesParts {
  readonly clock: HybridClock;
  readonly purges: PurgeHistory;
  /** Whether this node serves callers at the moment. */
  isServing(now: Now): boolean;
  /** Called when a member turns out to lack the key's version that this node holds. */
  lags(member: MemberId, key: string, slot: Slot, now: Now): void;
  /** Called when a member turns out to hold values of the slot that may be stale. */
  mayBeStale(member: MemberId, slot: Slot, now: Now): void;
  /** Whether this node knows that the entry's operation completed under another version. */
  isDead(entry: Entry): boolean;
  /** The entry was stored, or was held already. */
  copied(entry: Entry, slot: Slot, now: Now): void;
  readonly promises: Promises;
  readonly transactions: Pick<PreparedValues, "keeps">;
  /** Counts what all copies of this node receive. */
  readonly received: CopyCounts;
}

/** Entries that were copied from others since the start, and the bytes of their keys and values. */
export interface CopyCounts {
  entriesTotal: number;
  bytesTotal: number;
  /**
   * The finished copy that received the most entries, as a measure of how fast this node copies. Zeros before
   * the first.
   */
  largest: CopyPace;
}

/** What one copy received and how long it took. */
export interface CopyPace {
  readonly entries: number;
  readonly bytes: number;
  readonly ms: number;
}

/** The counts of a node that has copied nothing yet. */
export function noCopies(): CopyCounts {
  return { entriesTotal: 0, bytesTotal: 0, largest: { entries: 0, bytes: 0, ms: 0 } };
}

/** What to copy, from whom, and what to do with a slot that is done. */
export interface CopyJob {
  readonly ringId: RingId;
  readonly isRehearsal: boolean;
  /** Whether loaded copies are asked for, of members that may not count. */
  readonly isOfLoaded?: boolean;
  /** Asks only for what is above this version, and takes nothing else of a source for true. @default 0 */
  readonly since?: number;
  /** Whether this node holds the slots already and compares them with everybody who can be asked. */
  readonly isComparison: boolean;
  readonly slots: readonly Slot[];
  /** Members that may hold the slot, best first, without this node. */
  candidates(slot: Slot): readonly MemberId[];
  /**
   * Whether the member is one of those that make the copy complete. Others are asked as well when these are
   * too few.
   */
  isOwing(slot: Slot, member: MemberId): boolean;
  /** How many members that owe the slot make the copy complete; at least 1. */
  needed(slot: Slot): number;
  /**
   * After how many of them nobody is waited for any more who cannot answer now. 0: wait for one answer,
   * whatever it says.
   */
  enough(slot: Slot): number;
  /**
   * Whether members that gained the slot are waited for until they hold it. They must not be waiting for this
   * node.
   */
  waitsForFilling(slot: Slot): boolean;
  /** Whether members that left and cannot be reached are waited for as if they had not left. */
  waitsForLeft(): boolean;
  /** Whether callers wait for the slot. Then it is copied without regard for other callers. */
  isUrgent(slot: Slot): boolean;
  /**
   * Called for each slot that is done. @param sources How many members that owe it were copied, or had never
   * held it, and so have nothing to tell.
   */
  done(slot: Slot, sources: number, now: Now): void;
}

/** What a source has sent of one slot. */
interface SlotAnswer {
  readonly reply: PullReply;
  /** Of the slot in the reply. */
  readonly index: number;
  /** The keys that came, those of other slots among them. */
  readonly keys: ReadonlySet<string>;
  readonly askedMs: number;
  /** A newer version may have been written while the slot came in parts, behind the source's cursor. */
  readonly newest: number;
}

/** See the top of the file. Bounded by the number of members times slots. */
export class Copy {
  readonly #parts: CopyParts;
  readonly #job: CopyJob;
  readonly #unmatched: UnmatchedValues;
  readonly #sources = new Map<MemberId, CopySource>();
  /** Sources by list of candidates. The lists are few, because slots share them. */
  readonly #byCandidates = new Map<readonly MemberId[], readonly CopySource[]>();
  /** For each slot: how many sources were copied, and at how many it is queued. */
  readonly #copied = new Uint8Array(SLOT_COUNT);
  readonly #inFlight = new Uint8Array(SLOT_COUNT);
  /** And how many that owe it are filling it themselves: it has never counted there. */
  readonly #blank = new Uint8Array(SLOT_COUNT);
  /** Slots that have been queued nowhere yet: all of them, until the first {@link advance}. */
  #fresh: readonly Slot[];
  /** Slots that are queued nowhere any more, and slots whose candidates cannot be reached. */
  readonly #idle = new Set<Slot>();
  /**
   * Whether callers are being served here. Then one source is asked at a time, and after each answer none for
   * a while.
   */
  #asksOne = false;
  #restUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether callers wait for what was asked last. */
  #isUrgent = false;
  #askAgainMs = Number.NEGATIVE_INFINITY;
  #remaining: number;
  #entriesReceived = 0;
  #bytesReceived = 0;

  constructor(parts: CopyParts, job: CopyJob) {
    this.#parts = parts;
    this.#job = job;
    this.#unmatched = new UnmatchedValues(parts, (slot, isSettled, now) =>
      this.#resolved(slot, isSettled, now),
    );
    this.#fresh = job.slots;
    this.#isUrgent = job.slots.length > 0 && job.isUrgent(job.slots[0]!);
    this.#remaining = job.slots.length;
  }

  get isDone(): boolean {
    return this.#remaining === 0;
  }

  /** Whether all slots that are not done wait for members that cannot answer now. */
  get isStuck(): boolean {
    return this.#remaining > 0 && this.#idle.size === this.#remaining;
  }

  /** Slots that are not done. */
  get remaining(): number {
    return this.#remaining;
  }

  get entriesReceived(): number {
    return this.#entriesReceived;
  }

  /** Of keys and values. */
  get bytesReceived(): number {
    return this.#bytesReceived;
  }

  /** When {@link pump} has something to send. */
  deadline(): number {
    if (this.#unmatched.isBacklogged) return Number.POSITIVE_INFINITY;
    const atMs = this.#nextSource()?.nextMs ?? Number.POSITIVE_INFINITY;
    if (!this.#asksOne) return atMs;
    return this.#askedCount() > 0 ? Number.POSITIVE_INFINITY : Math.max(atMs, this.#restUntilMs);
  }

  #askedCount(): number {
    let count = 0;
    for (const source of this.#sources.values()) if (source.asked !== undefined) count++;
    return count;
  }

  /**
   * Looks again at what timed out and at the slots that nobody could be asked for, and asks what can be
   * asked.
   */
  advance(now: Now): void {
    for (const source of this.#sources.values()) {
      const isLost = source.asked !== undefined && now.monoMs - source.asked.sentMs >= PULL_TIMEOUT_MS;
      if (isLost || !this.#parts.view.isUsable(source.member)) this.#giveBack(source, now);
    }
    this.#lookAtSources();
    this.#unmatched.tick(now);
    const asksAgain = now.monoMs >= this.#askAgainMs;
    if (asksAgain) this.#askAgainMs = now.monoMs + ASK_AGAIN_MS;
    for (const slot of this.#idle) {
      if (asksAgain) for (const source of this.#sourcesOf(this.#job.candidates(slot))) source.askAgain(slot);
      this.#place(slot, now);
    }
    const fresh = this.#fresh;
    this.#fresh = [];
    for (const slot of fresh) this.#place(slot, now);
    this.pump(now);
  }

  /** Sends the questions that are due: one to each source, or, while callers are served here, one in all. */
  pump(now: Now): void {
    this.#asksOne = this.#parts.isServing(now) && !this.#isUrgent;
    while (!this.#isResting(now) && !this.#unmatched.isBacklogged) {
      const source = this.#nextSource();
      if (source === undefined || source.nextMs > now.monoMs) return;
      this.#ask(source, now);
    }
  }

  #isResting(now: Now): boolean {
    return this.#asksOne && (this.#askedCount() > 0 || this.#restUntilMs > now.monoMs);
  }

  /** The source that may be asked first. */
  #nextSource(): CopySource | undefined {
    let next: CopySource | undefined;
    for (const source of this.#sources.values()) {
      const canBeAsked = source.asked === undefined && source.hasWork;
      if (canBeAsked && (next === undefined || source.nextMs < next.nextMs)) next = source;
    }
    return next;
  }

  /**
   * Queues the slot at the next source that it needs, or ends it when nobody is left who might add anything.
   * One source after the other: the digests of the second agree with what the first has brought. Asked at the
   * same time, both would send it all.
   */
  #place(slot: Slot, now: Now): void {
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
        this.#inFlight[slot]! += 1;
      } else if (source.isMember) {
        isAnyAwaited = this.#copied[slot]! < enough;
      }
    }
    if (this.#inFlight[slot]! > 0) {
      this.#idle.delete(slot);
      return;
    }
    // A job that waits for nobody still wants one answer. Otherwise a node that is cut off would be done at
    // once.
    const isAnsweredOrVain = heard > 0 || candidates.every((source) => !source.isMember);
    const isExhausted = !isAnyAwaited && (enough > 0 || isAnsweredOrVain);
    if (this.#copied[slot]! >= needed || isExhausted) this.#finish(slot, now);
    else this.#idle.add(slot);
  }

  #finish(slot: Slot, now: Now): void {
    this.#idle.delete(slot);
    this.#unmatched.resolve(slot, this.#job.isOfLoaded !== true && !this.#job.isRehearsal, now);
  }

  #resolved(slot: Slot, isSettled: boolean, now: Now): void {
    if (isSettled) {
      this.#remaining--;
      this.#job.done(slot, this.#copied[slot]! + this.#blank[slot]!, now);
      return;
    }
    for (const source of this.#sources.values()) source.status[slot] = SLOT_UNKNOWN;
    this.#copied[slot] = 0;
    this.#blank[slot] = 0;
    this.#idle.add(slot);
  }

  /** Takes a source's answer about a value that it lacks. Returns false when it was not for this job. */
  absenceReplied(from: MemberId, reply: AbsenceReply, now: Now): boolean {
    return this.#unmatched.replied(from, reply, now);
  }

  #ask(source: CopySource, now: Now): void {
    const { store, outbox, nextId } = this.#parts;
    const { ringId, isRehearsal, isOfLoaded = false, since = 0 } = this.#job;
    const slots = source.next();
    const id = nextId();
    const digests = slots.map((slot) => store.digest(slot));
    const question = { id, ringId, slots, digests, after: source.after };
    let pull: Pull | PullLoaded | PullNewer = { kind: "pull", ...question, isRehearsal };
    if (isOfLoaded) pull = { kind: "pullLoaded", ...question };
    else if (since > 0) pull = { kind: "pullNewer", ...question, since };
    source.asked = { id, slots, sentMs: now.monoMs };
    outbox.peer(source.member, pull);
  }

  /** Takes in an answer and asks for more. Returns false when it was not for this job. */
  pulled(from: MemberId, reply: PullReply, now: Now): boolean {
    const source = this.#sources.get(from);
    const asked = source?.asked;
    if (source === undefined || asked?.id !== reply.id) return false;
    const hasMoved = reply.slotsDone > 0 || reply.after !== "";
    if (reply.status !== "ok" || reply.slotsDone > asked.slots.length || !hasMoved) {
      this.#giveBack(source, now);
      return true;
    }
    source.asked = undefined;
    this.#isUrgent = this.#job.isUrgent(asked.slots[0]!);
    source.answered(
      asked,
      { slotsDone: reply.slotsDone, rests: reply.isBusy && !this.#isUrgent },
      now.monoMs,
    );
    this.#restUntilMs = now.monoMs + source.restMs;
    this.#lookAtSources();
    this.#merge(source, reply.entries, asked.sentMs, now);
    this.#slotsDone(source, asked, reply, now);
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

  /** It is finished, after so long: remembers that, when no other received more entries. */
  notePace(ms: number): void {
    const { received } = this.#parts;
    if (this.entriesReceived <= received.largest.entries) return;
    received.largest = { entries: this.entriesReceived, bytes: this.bytesReceived, ms: Math.round(ms) };
  }

  #merge(source: CopySource, entries: readonly Entry[], askedMs: number, now: Now): void {
    const { store, clock, promises, transactions, received, slots, isDead } = this.#parts;
    let bytes = 0;
    for (const entry of entries) {
      const slot = slotOfKey(entry.key);
      const before = store.digest(slot).sum;
      bytes += entry.key.length + (entry.value?.length ?? 0);
      // Taken however far it is ahead of this node's clock. Other replicas took it, and a copy without it
      // would count all the same.
      clock.observe(entry.version, now.wallMs);
      // What a dead version hides here may be acknowledged. The repair that follows the hint writes that
      // again above it.
      if (isDead(entry) && store.head(slot, entry.key) !== undefined) {
        this.#tell(source, entry.key, slot, now);
        continue;
      }
      // What a change was decided without must not come up behind its back. The slot is compared again: by
      // then the others have something newer, or the promise is over.
      const isKept = () => transactions.keeps(store.head(slot, entry.key), entry, now);
      if (!promises.mayStore(slot, entry.key, entry) || isKept()) {
        slots.flagForRepair(slot);
        source.refused.add(slot);
        continue;
      }
      const status = this.#store(source, entry, { slot, askedMs }, now);
      // A replica that lacks a lock or a pinned entry must not take part in quorums.
      if (status === "retry" || (status === "full" && !slots.counts(slot) && isUnevictable(entry))) {
        slots.flagForRepair(slot);
        source.refused.add(slot);
        continue;
      }
      if (status === "stored") this.#parts.copied(entry, slot, now);
      if (status === "newer" && store.head(slot, entry.key) !== undefined) {
        this.#tellUncopied(entry.key, slot, now);
      } else if (status === "stored" && store.digest(slot).sum !== before) {
        // The sources that were copied before do not hold this.
        this.#unmatched.added(slot, entry);
        for (const other of this.#sources.values()) {
          if (other !== source && other.status[slot] === SLOT_COPIED) this.#tell(other, entry.key, slot, now);
        }
      }
    }
    this.#entriesReceived += entries.length;
    this.#bytesReceived += bytes;
    received.entriesTotal += entries.length;
    received.bytesTotal += bytes;
  }

  /**
   * Stores a copied entry; below the floor too, if this node has only missed it. `retry`: it cannot tell now.
   */
  #store(
    { member }: CopySource,
    entry: Entry,
    { slot, askedMs }: { readonly slot: Slot; readonly askedMs: number },
    now: Now,
  ): MergeResult["status"] | "retry" {
    const { store, slots, purges, mayBeStale } = this.#parts;
    const { key, version, origin, value } = entry;
    const { status } = store.merge(slot, entry, now.wallMs, { cold: true });
    if (status !== "newer" || version <= store.clearedVersion(slot) || store.head(slot, key) !== undefined)
      return status;
    const isInSync = slots.counts(slot);
    if (isInSync && !isKept(entry, now.wallMs)) return status;
    if (this.#job.isOfLoaded === true && version <= purges.inheritedFloor(slot)) return status;
    const question = {
      key,
      version,
      origin,
      isUnevictable: isUnevictable(entry),
      holders: [member],
      askedAt: askedMs,
    };
    const cause = isInSync ? purges.causeOf(slot, question) : purges.loggedCauseOf(slot, question);
    if (cause === "missed")
      return store.merge(slot, entry, now.wallMs, { cold: true, belowFloor: true }).status;
    if (cause === "unsure" && value === undefined) purges.inherit(slot, version);
    else if (cause === "unsure") mayBeStale(member, slot, now);
    return cause === "retry" ? cause : status;
  }

  /**
   * A source holds something older than this node. So may those that were not copied yet, and this node may
   * lose the slot before it has looked: then nobody would know of it but that source.
   */
  #tellUncopied(key: string, slot: Slot, now: Now): void {
    const { view, lags } = this.#parts;
    if (this.#job.isRehearsal) return;
    for (const member of view.ring?.preferenceList(slot) ?? []) {
      const isCopied = this.#sources.get(member)?.status[slot] === SLOT_COPIED;
      if (member !== view.self && !isCopied) lags(member, key, slot, now);
    }
  }

  #tell({ member }: CopySource, key: string, slot: Slot, now: Now): void {
    const { view, lags } = this.#parts;
    if (!this.#job.isRehearsal && view.ring?.isReplica(slot, member) === true) lags(member, key, slot, now);
  }

  #slotsDone(source: CopySource, { slots, sentMs }: Asked, reply: PullReply, now: Now): void {
    const isSame = reply.isSame.every((each) => each);
    const keys = isSame ? NO_KEYS : new Set([...source.partialKeys, ...reply.entries.map(({ key }) => key)]);
    const whole = { askedMs: sentMs, newest: Number.POSITIVE_INFINITY };
    const first = source.partialStart ?? whole;
    source.taken(reply.slotsDone);
    for (let index = 0; index < reply.slotsDone; index++) {
      const slot = slots[index]!;
      const isEntitled = reply.entitled[index] === true;
      source.status[slot] = isEntitled
        ? SLOT_COPIED
        : this.#statusWithout(slot, reply.isSame[index] === true);
      this.#inFlight[slot]! -= 1;
      // Others may have acknowledged what was refused: before this node counts it has to have it.
      if (source.refused.delete(slot) && isEntitled && !this.#parts.slots.counts(slot)) {
        source.status[slot] = SLOT_LATER;
        if (this.#inFlight[slot] === 0) this.#place(slot, now);
        continue;
      }
      const isBlank = !isEntitled && reply.isSame[index] === true;
      if (isBlank && source.status[slot] !== SLOT_LATER && this.#job.isOwing(slot, source.member))
        this.#blank[slot]! += 1;
      if (isEntitled) {
        if (this.#job.isOwing(slot, source.member)) this.#copied[slot]! += 1;
        this.#takeOver(source, slot, { reply, index, keys, ...(index === 0 ? first : whole) }, now);
      }
      if (this.#inFlight[slot] === 0) this.#place(slot, now);
    }
  }

  /** The state of a slot for which the source may not answer: whether it is to be asked again. */
  #statusWithout(slot: Slot, isFilling: boolean): number {
    return isFilling && this.#job.waitsForFilling(slot) ? SLOT_LATER : SLOT_NO_AUTHORITY;
  }

  /** Takes over what the source knows of the slot beside its entries. */
  #takeOver(
    source: CopySource,
    slot: Slot,
    { reply, index, keys, askedMs, newest }: SlotAnswer,
    now: Now,
  ): void {
    const { store, slots, purges } = this.#parts;
    // What the source did not send may be older, and not missing.
    if ((this.#job.since ?? 0) > 0) return;
    const floor = reply.floors[index] ?? 0;
    const unsent =
      reply.isSame[index] === true ? [] : [...store.heads(slot)].filter(({ key }) => !keys.has(key));
    this.#unmatched.sourceCopied(
      slot,
      { member: source.member, floor, askedMs },
      unsent.filter(({ version }) => version <= newest),
    );
    // The source takes a hint for what is above its floor.
    if (this.#job.isComparison)
      for (const { key, version } of unsent) if (version > floor) this.#tell(source, key, slot, now);
    if (slots.counts(slot)) store.raiseFloor(slot, floor);
    else purges.inherit(slot, floor);
    const cleared = reply.cleared[index] ?? 0;
    if (cleared > store.clearedVersion(slot)) store.clear(slot, cleared);
  }

  /** The member's answers are lost with its link. */
  memberLost(member: MemberId, now: Now): void {
    const source = this.#sources.get(member);
    if (source !== undefined) this.#giveBack(source, now);
  }

  /** What was queued at the source is asked elsewhere, or there again after a rest. */
  #giveBack(source: CopySource, now: Now): void {
    source.nextMs = Math.max(source.nextMs, now.monoMs + SOURCE_REST_MS);
    for (const slot of source.giveBack()) {
      this.#inFlight[slot]! -= 1;
      if (this.#inFlight[slot] === 0) this.#idle.add(slot);
    }
  }

  /** Notes who can be asked now, once for all the slots of a step. */
  #lookAtSources(): void {
    const { view } = this.#parts;
    for (const source of this.#sources.values()) {
      source.isUsable = view.isUsable(source.member);
      source.isMember = this.#mayComeBack(source.member);
    }
  }

  #mayComeBack(member: MemberId): boolean {
    const { view } = this.#parts;
    // The change that is rehearsed is made without this member. If it comes back, there is another plan.
    if (this.#job.isRehearsal && view.isCondemned(member)) return false;
    return view.isMember(member) || (this.#job.waitsForLeft() && view.hasLeft(member));
  }

  #sourcesOf(candidates: readonly MemberId[]): readonly CopySource[] {
    let sources = this.#byCandidates.get(candidates);
    if (sources === undefined) {
      sources = candidates.map((member) => this.#source(member));
      this.#byCandidates.set(candidates, sources);
    }
    return sources;
  }

  #source(member: MemberId): CopySource {
    let source = this.#sources.get(member);
    if (source === undefined) {
      source = new CopySource(member, (slot) => this.#job.isUrgent(slot));
      source.isUsable = this.#parts.view.isUsable(member);
      source.isMember = this.#mayComeBack(member);
      this.#sources.set(member, source);
    }
    return source;
  }
}

const NO_KEYS: ReadonlySet<string> = new Set();
