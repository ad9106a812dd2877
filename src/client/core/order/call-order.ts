// Program order: the calls of one client that concern the same key take effect in the order in which they
// were made. Each call holds a ticket from when it is made until it ends, and starts when no earlier ticket
// conflicts with it. Nodes know nothing of this, so it holds through retries and failover.
//
//   earlier \ later     read    update   overwrite   invalidate   clear    list
//   read                 -       key      key         always       prefix   -
//   update               key     key      key         always       prefix   prefix
//   overwrite            key     key      key         tag          prefix   prefix
//   invalidate           entry   entry    tag         -            -        always
//   clear                prefix  prefix   prefix      -            -        always
//
// `tag`: the call attaches one of the invalidated tags. `entry`: that, or the key's entry has one. Only the
// nodes know an entry's tags, so such a call starts, looks at the entry, and waits only if it must.
//
// Frequent invalidations of a popular tag would take turns with the calls between them. Two rules let them
// overlap, without changing a result. An invalidation does not wait for a call whose entry an earlier one
// removes. And an overwrite does not wait for removals if a later one removes its value before anything reads
// it.
//
// Invariants:
// 1. A ticket waits only for earlier tickets, so no wait is circular.
// 2. The tickets of a key that have their turn are one write, or reads. They are the key's oldest tickets.
// 3. A bulk call enters all its tickets at once, and wants them as its window allows. A ticket that is wanted
//    makes the earlier ones of its key wanted, so it does not wait for the rest of that bulk call.

import { isWithin } from "../../../base/keys/nested-names.ts";
import { ShortLivedMap } from "../../../base/structures/short-lived-map.ts";

/**
 * What a call does. An `update` depends on the key's entry, and an `overwrite` does not. `invalidate` removes
 * by tag, and `clear` by prefix. `list` reads the keys with a prefix. `none` needs no order.
 */
export type Access = "read" | "update" | "overwrite" | "invalidate" | "clear" | "list" | "none";

export interface Subject {
  readonly access: Access;
  /** The key; the prefix for `clear` and `list`. */
  readonly key: string;
  /** The hashes of the tags that the call attaches, or invalidates. */
  readonly tags: readonly number[];
  /** False if a later invalidation cannot change what the call does. @default true */
  readonly holdsInvalidations?: boolean;
}

/** A call's place in the order. Only {@link CallOrder} changes its fields. */
export class Ticket<Call> implements Subject {
  readonly access: Access;
  readonly key: string;
  readonly tags: readonly number[];
  readonly call: Call;
  /** Rises with each ticket. 0 before it has entered, and after it has left. */
  number = 0;
  holdsInvalidations: boolean;
  /** Whether it overwrites its key with a value that a later removal covers. */
  isSuperseded = false;
  isWanted = false;
  /** Whether all earlier tickets of its key are wanted. */
  followsWanted = false;
  /** Whether no earlier ticket of its key conflicts with it. */
  hasTurn = false;
  /**
   * Its neighbours among the tickets of its key, and among all tickets other than removals. A removal's
   * `older` is the ticket that it waits for.
   */
  before: Ticket<Call> | undefined;
  after: Ticket<Call> | undefined;
  older: Ticket<Call> | undefined;
  newer: Ticket<Call> | undefined;
  /** The tickets that wait for this one, other than those of its key. */
  waiters: Ticket<Call>[] | undefined;

  constructor({ access, key, tags, holdsInvalidations = true }: Subject, call: Call) {
    this.holdsInvalidations = holdsInvalidations;
    this.access = access;
    this.key = key;
    this.tags = tags;
    this.call = call;
  }
}

const NONE: readonly never[] = Object.freeze([]);
/** Many removals can time out together, so each compares itself with at most this many earlier tickets. */
const COMPARED_MAX = 10_000;

/** The tickets of one client. After each change, start the calls that {@link CallOrder.next} returns. */
export class CallOrder<Call> {
  readonly #lastOfKey = new ShortLivedMap<string, Ticket<Call>>();
  /** The tickets of `invalidate` and `clear`, oldest first. */
  readonly #removals = new Set<Ticket<Call>>();
  /** The removals for which an overwrite waits. */
  readonly #awaited = new Set<Ticket<Call>>();
  readonly #ready: Ticket<Call>[] = [];
  #readyIndex = 0;
  #newest: Ticket<Call> | undefined;
  #number = 0;
  #rangeCount = 0;

  /** Whether a call on many unnamed keys is open. Only such a call waits for a whole bulk call. */
  get hasRanges(): boolean {
    return this.#rangeCount > 0;
  }

  /** Whether a call on this key is open. */
  hasKey(key: string): boolean {
    return this.#lastOfKey.get(key) !== undefined;
  }

  /** Appends the ticket. Its call does not start before it is wanted. */
  enter(ticket: Ticket<Call>): void {
    ticket.number = ++this.#number;
    ticket.older = this.#newest;
    if (!isRemoval(ticket)) {
      if (this.#newest !== undefined) this.#newest.newer = ticket;
      this.#newest = ticket;
    }
    if (isOnKey(ticket)) {
      const before = this.#lastOfKey.get(ticket.key);
      this.#lastOfKey.set(ticket.key, ticket);
      ticket.before = before;
      if (before !== undefined) before.after = ticket;
    } else if (ticket.access !== "none") {
      this.#rangeCount++;
      if (ticket.access !== "list") this.#addRemoval(ticket);
    }
    ticket.hasTurn = mayFollow(ticket.before, ticket);
  }

  #addRemoval(removal: Ticket<Call>): void {
    for (const { waiters } of this.#awaited) {
      for (const waiter of waiters ?? NONE) {
        const isUnread = waiter.number !== 0 && waiter.access === "overwrite" && waiter.after === undefined;
        if (!isUnread || waiter.isSuperseded || !concerns(removal, waiter, NONE)) continue;
        waiter.isSuperseded = true;
        this.#ready.push(waiter);
      }
    }
    this.#removals.add(removal);
  }

  /** Lets the call start as soon as the order allows. A removal must be wanted as soon as it has entered. */
  want(ticket: Ticket<Call>): void {
    this.#want(ticket);
    if (ticket.hasTurn) return;
    // Invariant 3.
    for (let each = ticket; each.before !== undefined && !each.followsWanted; each = each.before) {
      each.followsWanted = true;
      this.#want(each.before);
    }
  }

  #want(ticket: Ticket<Call>): void {
    if (ticket.isWanted || ticket.number === 0) return;
    ticket.isWanted = true;
    if (ticket.hasTurn) this.#offer(ticket, ticket.older);
  }

  /** Returns a ticket whose call may start now; `undefined` if there is none. */
  next(): Ticket<Call> | undefined {
    while (this.#readyIndex < this.#ready.length) {
      const ticket = this.#ready[this.#readyIndex++]!; // below the length
      if (ticket.number !== 0) return ticket;
    }
    this.#ready.length = 0;
    this.#readyIndex = 0;
    return undefined;
  }

  /** Removes the ticket of a call that has ended, whether or not it has started. Idempotent. */
  leave(ticket: Ticket<Call>): void {
    if (ticket.number === 0) return;
    ticket.number = 0;
    const { older, newer, waiters } = ticket;
    if (isRemoval(ticket)) {
      this.#removals.delete(ticket);
      this.#awaited.delete(ticket);
    } else {
      if (older !== undefined) older.newer = newer;
      if (newer === undefined) this.#newest = older;
      else newer.older = older;
    }
    if (isOnKey(ticket)) this.#leaveKey(ticket);
    else if (ticket.access !== "none") this.#rangeCount--;
    // A bulk call keeps its ended tickets, which would keep all their neighbours.
    ticket.older = ticket.newer = ticket.before = ticket.after = ticket.waiters = undefined;
    for (const waiter of waiters ?? NONE) this.#offer(waiter, isRemoval(ticket) ? waiter.older : older);
  }

  #leaveKey({ key, before, after }: Ticket<Call>): void {
    if (before !== undefined) before.after = after;
    if (after !== undefined) after.before = before;
    else if (before === undefined) this.#lastOfKey.delete(key);
    else this.#lastOfKey.set(key, before);
    // Invariant 2.
    for (let each = after; each?.hasTurn === false && mayFollow(each.before, each); each = each.after) {
      each.hasTurn = true;
      if (each.isWanted) this.#offer(each, undefined);
    }
  }

  /** @param from For a call on many keys: the newest earlier ticket that has not been compared with it. */
  #offer(ticket: Ticket<Call>, from: Ticket<Call> | undefined): void {
    if (ticket.number === 0 || ticket.isSuperseded) return;
    const blocker = this.#removalOf(ticket, NONE) ?? (isOnKey(ticket) ? undefined : conflictOf(ticket, from));
    if (blocker === undefined) this.#ready.push(ticket);
    else waitFor(blocker, ticket);
    if (isRemoval(ticket)) ticket.older = blocker;
    if (blocker !== undefined && ticket.access === "overwrite") this.#awaited.add(blocker);
  }

  /** The earlier invalidations that may concern a call that starts now, depending on its entry's tags. */
  suspectsOf(ticket: Ticket<Call>): readonly Ticket<Call>[] {
    if (this.#removals.size === 0 || !dependsOnEntry(ticket)) return NONE;
    return [...this.#removals].filter(
      ({ access, number }) => access === "invalidate" && number < ticket.number,
    );
  }

  /**
   * Whether one of the call's suspects concerns the entry that it has seen. {@link CallOrder.next} then
   * returns the ticket again, after that invalidation has ended.
   */
  maybeDefer(ticket: Ticket<Call>, suspects: readonly Ticket<Call>[], entryTags: EntryTags): boolean {
    const suspect = suspects.find(({ tags }) => overlap(tags, entryTags));
    if (suspect === undefined) return false;
    if (ticket.tags.length === 0) {
      const { waiters = NONE } = ticket;
      ticket.holdsInvalidations = false;
      ticket.waiters = undefined;
      for (const waiter of waiters) this.#offer(waiter, ticket);
    }
    if (suspect.number === 0) this.#offer(ticket, undefined);
    else waitFor(suspect, ticket);
    return true;
  }

  /** Whether a waiting call may follow a write that `isOpen`, and whose result it would change. */
  mayFollowWrite(ticket: Ticket<Call>, isOpen: (call: Call) => boolean): boolean {
    const link = isOnKey(ticket) ? "before" : "older";
    let count = 0;
    for (let each = ticket[link]; each !== undefined; each = each[link]) {
      const isWrite = each.access === "update" || each.access === "overwrite";
      if (++count > COMPARED_MAX || (isWrite && mayChange(ticket, each) && isOpen(each.call))) return true;
    }
    return false;
  }

  /** Whether no earlier removal concerns the call, if its key's entry has these tags. */
  isClear(ticket: Ticket<Call>, entryTags: EntryTags): boolean {
    return this.#removalOf(ticket, entryTags) === undefined;
  }

  /** Whether a new read would have to wait, if the key's entry has these tags. */
  holdsRead(key: string, entryTags: EntryTags): boolean {
    const last = this.#lastOfKey.get(key);
    if (last !== undefined && !(last.access === "read" && last.hasTurn)) return true;
    if (this.#removals.size === 0) return false;
    const read = { access: "read", key, tags: NONE, number: Number.POSITIVE_INFINITY } as const;
    return this.#removalOf(read, entryTags) !== undefined;
  }

  #removalOf(call: Subject & { readonly number: number }, entryTags: EntryTags): Ticket<Call> | undefined {
    if (this.#removals.size === 0 || isRemoval(call) || call.access === "none") return undefined;
    for (const removal of this.#removals) {
      if (removal.number > call.number) break;
      if (call.access === "list" || concerns(removal, call, entryTags)) return removal;
    }
    return undefined;
  }
}

/** The hashes of an entry's tags; `undefined` if it may have any. */
export type EntryTags = readonly number[] | undefined;

/** Whether the call changes the key's entry, if that has these tags. */
export function mayChange(call: Subject, { key, tags }: Omit<Subject, "access">): boolean {
  if (isOnKey(call)) return call.key === key && call.access !== "read";
  return isRemoval(call) && concerns(call, { access: "overwrite", key, tags }, NONE);
}

function isRemoval({ access }: Subject): boolean {
  return access === "invalidate" || access === "clear";
}

function isOnKey({ access }: Subject): boolean {
  return access === "read" || access === "update" || access === "overwrite";
}

export function dependsOnEntry({ access }: Subject): boolean {
  return access === "read" || access === "update";
}

function mayFollow<Call>(before: Ticket<Call> | undefined, { access }: Subject): boolean {
  return before === undefined || (access === "read" && before.access === "read" && before.hasTurn);
}

function waitFor<Call>(blocker: Ticket<Call>, ticket: Ticket<Call>): void {
  blocker.waiters ??= [];
  blocker.waiters.push(ticket);
}

/** The newest ticket, from `from` back, that a call on many keys must wait for. */
function conflictOf<Call>(range: Subject, from: Ticket<Call> | undefined): Ticket<Call> | undefined {
  if (range.access === "none") return undefined;
  for (let each = from; each !== undefined; each = each.older) {
    if (range.access === "invalidate" && !each.holdsInvalidations) continue;
    if (isOnKey(each) && concerns(range, each, undefined)) return each;
  }
  return undefined;
}

/** Whether a call on many keys and a call on one key may have different results in the two orders. */
function concerns(range: Subject, call: Subject, entryTags: EntryTags): boolean {
  if (range.access === "invalidate")
    return overlap(range.tags, call.tags) || (dependsOnEntry(call) && overlap(range.tags, entryTags));
  return isWithin(call.key, range.key) && (range.access === "clear" || call.access !== "read");
}

function overlap(invalidated: readonly number[], tags: EntryTags): boolean {
  return tags === undefined || tags.some((tag) => invalidated.includes(tag));
}
