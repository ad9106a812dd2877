// Entry point for clients' reads, scans and counts, and for background read repair.
//
// A read is answered from the local copy if `quorum/local-copy.ts` allows that for its mode. Otherwise a
// replica has its copy confirmed (`read-confirmations.ts`), or reads the entry (`quorum-read.ts`). A default
// read fails unless the answers overlap every write quorum.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { sourcesNeeded } from "../cluster/cluster-view.ts";
import { isTooFarAhead, stampOf } from "../cluster/hybrid-clock.ts";
import { ReadRepairQueue } from "../eviction/read-repair-queue.ts";
import { replicateOf } from "../messages/replicas.ts";
import type { GetReply } from "../messages/replies.ts";
import type {
  CountDatabaseRequest,
  CountRequest,
  GetRequest,
  ScanOwnedRequest,
  ScanRequest,
  Want,
} from "../messages/requests.ts";
import type { Entry, ReadScope } from "../messages/values.ts";
import { isTooLate } from "../quorum/deadlines.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import { NOT_IN_RING, OUT_OF_TOUCH, type RequestContext } from "../quorum/request-context.ts";
import { isLoadPlaceholder } from "../shared/entry-metadata.ts";
import type { Now } from "../state-machine.ts";
import type { PollState } from "../store/change-log.ts";
import { compareVersions, isKept, isLive, isPrepared } from "../store/entry.ts";
import { HEAD } from "../store/value-head.ts";
import { scanSlots } from "./key-scan.ts";
import { QuorumRead, type ReadRequest, type ReadResult } from "./quorum-read.ts";
import { ReadConfirmations } from "./read-confirmations.ts";
import { withStamp } from "./read-stamp.ts";

/** How long a background read repair waits for the slowest replica. */
const REPAIR_WAIT_MS = 1_000;
/** Maximum background read repairs in flight. Past it the key's slot is flagged for anti-entropy. */
const REPAIRS_MAX = 256;

export interface Found {
  readonly entry: Entry | undefined;
  readonly isUndecided?: boolean;
}

/** Answers reads from the local copy when that is safe, and by a quorum read otherwise. */
export class Reads {
  readonly #requestContext: RequestContext;
  readonly #context: TaskContext;
  readonly #repairs = new Set<string>();
  readonly confirmations: ReadConfirmations;
  readonly suspects = new ReadRepairQueue((key, now, then) => this.#repairSuspect(key, now, then));

  constructor(requestContext: RequestContext) {
    this.#requestContext = requestContext;
    this.#context = requestContext.context;
    this.confirmations = new ReadConfirmations(this.#context);
  }

  get(request: GetRequest, replyTo: ReplyTo, now: Now): void {
    const { options, store } = this.#context;
    const { state } = this.#requestContext;
    const slot = slotOfKey(request.key);
    if (isTooLate(request.notAfter, now)) {
      this.#fail(replyTo, "ERR_TIMEOUT", "Read deadline expired while the request was queued");
      return;
    }
    const obstacle = this.#unavailableReason(now);
    if (obstacle !== undefined) {
      this.#fail(replyTo, "ERR_NO_QUORUM", obstacle);
      return;
    }
    const mode = this.#modeOf(request.read);
    if (mode !== "degraded" && !state.hasLease(now)) {
      this.#failRead(replyTo, OUT_OF_TOUCH);
      return;
    }
    const select = request.want === "exists" ? HEAD : request.select;
    const entry = this.#readLocal(slot, request.key, request.read, liveOf, now, select);
    if (entry === undefined && request.wantsStamp) {
      this.#replyMissing(replyTo, store.peek(slot, request.key, HEAD), store.hiddenVersionOf(request.key));
      return;
    }
    if (entry !== NOT_ALONE) {
      this.#found(replyTo, request, entry, now);
      return;
    }
    if (this.#requestContext.isOverloaded(replyTo)) return;
    // `notAfter` is the client's deadline; 0 means none.
    const notAfter = request.notAfter || Number.POSITIVE_INFINITY;
    const deadlineMs = Math.min(now.monoMs + options.requestMsMax, notAfter);
    this.#readWithOthers({ key: request.key, slot, mode, deadlineMs, select }, now, (result, at) => {
      if (result.status !== "ok") {
        this.#failRead(replyTo);
      } else if (replyTo.type === "own" && !request.wantsStamp && result.entry?.value === undefined) {
        const version = result.entry?.version ?? result.clearedVersion ?? 0;
        this.#requestContext.replies.send(replyTo, {
          ...getReplyOf(replyTo.id, "value", undefined),
          version,
        });
      } else if (request.wantsStamp && result.changedVersion !== undefined) {
        this.#replyMissing(replyTo, result.entry, result.changedVersion);
      } else {
        this.#found(replyTo, request, result.entry, at);
      }
    });
  }

  #replyMissing(replyTo: ReplyTo, held: Entry | undefined, changedVersion: number): void {
    const miss = withStamp(getReplyOf(replyTo.id, "value", undefined), held);
    const isHidden = miss.heldBy === "emptyDelete" && changedVersion > 0;
    this.#requestContext.replies.send(replyTo, isHidden ? { ...miss, changedVersion } : miss);
  }

  /** If the nodes write in mode `async` or `all`, one copy is as good as several. */
  #modeOf(read: ReadScope): ReadRequest["mode"] {
    if (read === "quorum") return "quorum";
    return read === "one" && (this.#context.defaultWrite ?? "quorum") === "quorum" ? "fresh" : "degraded";
  }

  #readWithOthers(read: ReadRequest, now: Now, then: (result: ReadResult, now: Now) => void): void {
    const { outbox } = this.#context;
    const { copy, state } = this.#requestContext;
    const { key, slot, mode } = read;
    if (mode === "fresh" && !this.#reachesOverlap(slot)) {
      then(NO_QUORUM, now);
      return;
    }
    const obstacle = mode === "quorum" ? "quorumMode" : copy.obstacleOf(slot, now);
    outbox.paths.readObstacles[obstacle ?? "repairing"]++;
    this.#requestContext.pending++;
    const done = (result: ReadResult, at: Now): void => {
      this.#requestContext.pending--;
      then(mode === "degraded" || state.hasLease(at) ? result : NO_QUORUM, at);
    };
    if (mode !== "quorum" && !this.suspects.has(key) && this.confirmations.mayConfirm(slot)) {
      this.confirmations.add(read, done, now);
    } else {
      outbox.paths.reads.quorum++;
      new QuorumRead(this.#context, read, done).start(now);
    }
  }

  /** A node that is cut off fails at once, so that the client asks another. */
  #reachesOverlap(slot: Slot): boolean {
    const { view } = this.#context;
    const list = view.ring?.preferenceList(slot) ?? [];
    return list.filter((member) => view.isUsable(member)).length >= sourcesNeeded(list.length);
  }

  /** Replies with the entry, if it is live. A write intent is first resolved to its old or new value. */
  #found(replyTo: ReplyTo, request: GetRequest, entry: Entry | undefined, now: Now): void {
    if (entry === undefined || !isPrepared(entry) || request.wantsStamp === "stored") {
      this.#replyWith(replyTo, request, { entry }, now);
      return;
    }
    this.#requestContext.pending++;
    this.#context.transactions.read(entry, now, (found, at) => {
      this.#requestContext.pending--;
      if (found === undefined) this.#failRead(replyTo);
      // Perhaps only this node has the invalidation. Reading the settled key puts its removal on a majority.
      else if (found.isInvalidated && request.read === "quorum") this.get(request, replyTo, at);
      else this.#replyWith(replyTo, request, found, at);
    });
  }

  #failRead(replyTo: ReplyTo, message = "Not enough replicas of the key can be reached"): void {
    this.#context.outbox.event({ type: "noQuorum", write: false });
    this.#fail(replyTo, "ERR_NO_QUORUM", message);
  }

  #fail(replyTo: ReplyTo, code: "ERR_NO_QUORUM" | "ERR_TIMEOUT", message: string): void {
    this.#requestContext.replies.fail(replyTo, code, message, { elsewhere: true });
  }

  /**
   * Reads the local copy synchronously. Returns the live entry, `undefined` for a miss, or {@link NOT_ALONE}
   * when other replicas must be asked.
   */
  getAlone(
    key: string,
    read: ReadScope,
    now: Now,
    select?: Uint8Array,
  ): Entry | undefined | typeof NOT_ALONE {
    if (this.#unavailableReason(now) !== undefined) return NOT_ALONE;
    // Only a reply's stamp has the hidden version, which WATCH needs.
    if (read === "quorum" && this.#context.store.hiddenVersionOf(key) > 0) return NOT_ALONE;
    const entry = this.#readLocal(slotOfKey(key), key, read, liveOf, now, select);
    return entry !== NOT_ALONE && entry !== undefined && isPrepared(entry) ? NOT_ALONE : entry;
  }

  /** Reads the local copy if it suffices for the mode. `visible` drops an entry that counts as a miss. */
  #readLocal(
    slot: Slot,
    key: string,
    read: ReadScope,
    visible: typeof liveOf,
    now: Now,
    select?: Uint8Array,
  ): Entry | undefined | typeof NOT_ALONE {
    if (!this.#mayAnswerAlone(slot, read, now) || this.suspects.has(key)) return NOT_ALONE;
    const entry = visible(this.#context.store.get(slot, key, now.wallMs, select), now);
    if (entry === undefined && this.#isFloorAhead(slot, now)) return NOT_ALONE;
    this.#context.outbox.paths.reads.local++;
    return entry;
  }

  /** Reads the key for `getOrSet`, including a stale value. `then` gets `undefined` if the read fails. */
  find(key: string, now: Now, then: (found: Found | undefined, now: Now) => void): void {
    const { options, transactions } = this.#context;
    const slot = slotOfKey(key);
    const found = (held: Entry | undefined, at: Now) => {
      if (held === undefined || !isPrepared(held)) then({ entry: keptOf(held, at) }, at);
      else
        transactions.read(held, at, (seen, later) =>
          then(seen && { entry: keptOf(seen.entry, later) }, later),
        );
    };
    if (this.#unavailableReason(now) !== undefined) {
      then(undefined, now);
      return;
    }
    const entry = this.#readLocal(slot, key, "one", keptOf, now);
    if (entry !== NOT_ALONE) {
      found(entry, now);
      return;
    }
    const read = {
      key,
      slot,
      mode: this.#modeOf("one"),
      deadlineMs: now.monoMs + options.requestMsMax,
    } as const;
    this.#readWithOthers(read, now, (result, at) => {
      if (result.status === "ok") found(result.entry, at);
      else then(undefined, at);
    });
  }

  /** Tells clients' near caches how stale this node's data may be. */
  freshness(now: Now): PollState {
    const { view, transactions } = this.#context;
    const isFit = this.suspects.size === 0 && this.#unavailableReason(now) === undefined;
    return {
      ringId: view.ring?.id ?? "",
      ageMs: isFit ? this.#requestContext.copy.ageMs(now) : Number.POSITIVE_INFINITY,
      isFirst: (slot) => view.ring?.ownerOf(slot) === view.self,
      unsettled: transactions.unsettled(),
    };
  }

  /** The reason why this node cannot serve any read now; `undefined` if it can. */
  #unavailableReason(now: Now): string | undefined {
    return this.#context.view.ring === undefined ? NOT_IN_RING : this.#requestContext.state.readObstacle(now);
  }

  #mayAnswerAlone(slot: Slot, read: ReadScope, now: Now): boolean {
    const { copy } = this.#requestContext;
    if (read === "any") return copy.isCaughtUp(slot);
    if (read === "quorum" && this.#context.view.ring?.copies !== 1) return false;
    return copy.obstacleOf(slot, now) === undefined;
  }

  /**
   * Whether this node has evicted an entry of the slot whose version lies in the future, due to a fast clock.
   * The store rejects new keys below that version, so a key that is missing here may exist on other replicas.
   */
  #isFloorAhead(slot: Slot, { wallMs }: Now): boolean {
    const { store, options } = this.#context;
    return isTooFarAhead(store.floor(slot), { wallMs, skewMsMax: options.clockSkewMsMax, held: 0 });
  }

  #replyWith(replyTo: ReplyTo, request: GetRequest, { entry, isUndecided }: Found, now: Now): void {
    const reply = getReplyOf(replyTo.id, request.want, liveOf(entry, now));
    this.#requestContext.replies.send(
      replyTo,
      request.wantsStamp ? withStamp(reply, entry, isUndecided) : reply,
    );
  }

  scan(request: ScanRequest, replyTo: ReplyTo, now: Now): void {
    const { slots, store } = this.#context;
    const isInTouch = this.#modeOf("one") === "degraded" || this.#requestContext.state.hasLease(now);
    const isFit = isInTouch && this.#unavailableReason(now) === undefined;
    const mayAnswer = request.isAlone ? this.#mayListAlone(now) : (slot: Slot) => slots.isInSync(slot);
    const found = scanSlots(request, { store, wallMs: now.wallMs }, isFit ? mayAnswer : () => false);
    if (found === undefined)
      this.#fail(replyTo, "ERR_NO_QUORUM", "Cannot list keys: this node's data may be stale");
    else this.#requestContext.replies.send(replyTo, { kind: "scanned", id: replyTo.id, ...found });
  }

  scanOwned(request: ScanOwnedRequest, replyTo: ReplyTo, now: Now): void {
    const keys = this.#ownedKeys(request, now);
    const found = { keys: keys ?? [], slotsDone: keys === undefined ? 0 : 1, after: "" };
    this.#requestContext.replies.send(replyTo, { kind: "scanned", id: replyTo.id, ...found });
  }

  /** The keys whose first replica is this node; `undefined` unless it can list them all in one reply. */
  #ownedKeys({ ringId, prefix, limit }: ScanOwnedRequest, now: Now): readonly string[] | undefined {
    const { view, store } = this.#context;
    const { ring } = view;
    if (ring?.id !== ringId || this.#unavailableReason(now) !== undefined) return undefined;
    const slots = ring.ownedSlots(view.self);
    const range = { slots, after: "", prefix, limit };
    const found = scanSlots(range, { store, wallMs: now.wallMs }, this.#mayListAlone(now));
    return found?.slotsDone === slots.length ? found.keys : undefined;
  }

  /** Returns a test of whether a key scan may use only this node's copy of a slot. */
  #mayListAlone(now: Now): (slot: Slot) => boolean {
    const { store, options } = this.#context;
    if (this.suspects.size > 0) return () => false;
    const { copy } = this.#requestContext;
    const floorMax = stampOf(now.wallMs + options.clockSkewMsMax);
    return (slot) => copy.isListable(slot, now) && store.floor(slot) <= floorMax;
  }

  /** Counts the local live entries of the slots, whether or not this node is in sync for them. */
  count(request: CountRequest | CountDatabaseRequest, replyTo: ReplyTo): void {
    const database = request.kind === "count" ? 0 : request.database;
    const count = request.slots.reduce((sum, slot) => sum + this.#context.store.countIn(database, slot), 0);
    this.#requestContext.replies.send(replyTo, { kind: "counted", id: replyTo.id, count });
  }

  /** Starts a background read repair of the key or, if too many run, flags its slot for anti-entropy. */
  repair(key: string, now: Now): void {
    const slot = slotOfKey(key);
    if (this.#repairs.has(key)) return;
    if (this.#repairs.size >= REPAIRS_MAX) {
      this.#context.outbox.overflows.add("readRepairs");
      this.#context.slots.flagForRepair(slot);
      return;
    }
    this.#repairs.add(key);
    this.#readAll(key, now, () => this.#repairs.delete(key));
  }

  /** Queues the key for read repair, because its local value may be stale (see {@link ReadRepairQueue}). */
  suspect(key: string): void {
    const { slots } = this.#context;
    const slot = slotOfKey(key);
    if (!slots.isInSync(slot) || this.suspects.add(key)) return;
    this.#context.outbox.overflows.add("readRepairs");
    slots.flagForRepair(slot);
  }

  #repairSuspect(key: string, now: Now, then: (isRepaired: boolean, now: Now) => void): void {
    if (this.#context.slots.isInSync(slotOfKey(key)))
      this.#readAll(key, now, (read, at) => then(read.status === "ok" && this.#catchUp(read.entry, at), at));
    else then(true, now);
  }

  /**
   * Replaces an older local entry with the result of a quorum read, which leaves the result on a majority
   * that may not include this node. Returns false if the older entry cannot be replaced yet.
   */
  #catchUp(entry: Entry | undefined, now: Now): boolean {
    const { store, view, replica } = this.#context;
    if (entry === undefined || view.ring === undefined) return true;
    const held = store.head(slotOfKey(entry.key), entry.key);
    if (held === undefined || compareVersions(held, entry) >= 0) return true;
    const repair = replicateOf(entry, "repair", { id: 0, ringId: view.ring.id });
    return replica.replicate(repair, view.self, now).status === "stored";
  }

  #readAll(key: string, now: Now, then: (result: ReadResult, now: Now) => void): void {
    const slot = slotOfKey(key);
    const deadlineMs = now.monoMs + this.#context.options.requestMsMax;
    // Wait for all replicas, not just a majority: the slowest one may be the one that needs repair.
    const request = { key, slot, mode: "quorum", deadlineMs, othersWaitMs: REPAIR_WAIT_MS } as const;
    new QuorumRead(this.#context, request, then).start(now);
  }
}

/** The reply to a read that found this entry, or none. */
export function getReplyOf(id: number, want: Want, entry: Entry | undefined): GetReply {
  const wantsBytes = entry?.value !== undefined && want !== "exists";
  const isEntry = entry !== undefined && want === "entry";
  return {
    kind: "got",
    id,
    found: entry !== undefined,
    format: entry?.format ?? 0,
    value: wantsBytes ? entry.value! : NO_BYTES,
    version: isEntry ? entry.version : 0,
    expiresAt: isEntry ? entry.expiresAt : 0,
  };
}

function liveOf(entry: Entry | undefined, { wallMs }: Now): Entry | undefined {
  return entry !== undefined && isLive(entry, wallMs) ? entry : undefined;
}

/** The entry as `getOrSet` sees it: stale values are returned, placeholders of loads in flight are not. */
function keptOf(entry: Entry | undefined, { wallMs }: Now): Entry | undefined {
  return entry !== undefined && isKept(entry, wallMs) && !isLoadPlaceholder(entry) ? entry : undefined;
}

const NO_QUORUM: ReadResult = Object.freeze({ status: "noQuorum" });
const NO_BYTES = new Uint8Array(0);

/** Returned by {@link Reads.getAlone} when the local copy is not enough and other replicas must be asked. */
export const NOT_ALONE = Symbol("not alone");
