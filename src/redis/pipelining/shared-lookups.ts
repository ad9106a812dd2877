// The reads of one connection. Those of one key that wait together share a lookup, so a popular key costs a
// round trip for each batch of reads instead of each read.
//
// Invariants:
// 1. A key has one round of lookups in flight. Of two at once, the later could return the older value.
// 2. A read joins only a lookup that began in the same turn. It therefore sees every write that was
//    acknowledged before the client sent it, or before an earlier read looked at this node's own copy.
// 3. Reads that want different parts of an entry, such as two fields of a hash, get concurrent lookups. Those
//    answers count only while they show one version, and the other reads wait for the next round.
// 4. Each read gets its own copy of an answer, so sharing stops at the connection's `ReplyBudget`.

import { OUTLINE } from "../../core/collections/selection.ts";
import type { Change } from "../../core/messages/values.ts";
import type { Call } from "../calls/command-call.ts";
import type { RequestMetrics } from "../contract/server-dependencies.ts";
import { copyOf } from "../keyspace/fan-out.ts";
import { type Answer, type Keyspace, selectionIn, type Waiter, type Wanted } from "../keyspace/keyspace.ts";
import type { ReplyBudget } from "./reply-budget.ts";

/** Lookups in one round of a key. Each may return a large part of the entry. */
const LOOKUPS_MAX = 16;
/** The versions of more keys are forgotten, which only makes reads start again more often. */
const SEEN_MAX = 8_192;

interface Read {
  readonly call: Call;
  readonly want: Wanted;
  /** The bytes that the read is charged before it starts a round, and whether it has been. */
  readonly bytes: number;
  isCharged: boolean;
  /** `undefined` once the read is discarded. */
  waiter: Waiter | undefined;
}

/** The unanswered reads of one key, in the order sent. */
interface Queue {
  readonly key: string;
  readonly reads: Read[];
  /** How many reads at the front the round in flight is for. */
  count: number;
  /** The turn in which that round began; -1 if no read may join it. */
  turn: number;
}

export interface LookupPorts {
  readonly metrics: RequestMetrics;
  /** See `core/read/reply-size.ts`. */
  replyBytesOf(key: string, select?: Uint8Array): number;
}

/** A keyspace for commands that start all their reads at once. The limit on running requests bounds it. */
export class SharedLookups implements Keyspace {
  readonly isPrivateView = false;
  /** The call that the next reads belong to. The connection sets it while it starts a call. */
  reader: Call | undefined;
  readonly seenVersions = new Map<string, number>();
  /** It changes with CLIENT TRACKING. */
  readonly #keyspace: () => Keyspace;
  readonly #budget: ReplyBudget;
  readonly #ports: LookupPorts;
  readonly #queues = new Map<string, Queue>();
  /** The queues whose next round waits for the budget. */
  #paused: Queue[] = [];
  #turn = 0;

  constructor(keyspace: () => Keyspace, budget: ReplyBudget, ports: LookupPorts) {
    this.#keyspace = keyspace;
    this.#budget = budget;
    this.#ports = ports;
  }

  /** Begins a turn: the lookups in flight are too old for the reads that start from now on. */
  closeRounds(): void {
    this.#turn++;
  }

  /** Leaves the waiting reads unanswered, because their calls start again. */
  discardAll(): void {
    this.closeRounds();
    for (const { reads } of this.#queues.values()) for (const read of reads) read.waiter = undefined;
  }

  /** Starts the rounds that the budget now allows. */
  resume(): void {
    if (this.#paused.length === 0) return;
    const paused = this.#paused;
    this.#paused = [];
    for (const queue of paused) this.#nextRound(queue);
  }

  get(key: string, want: Wanted, waiter: Waiter): void {
    const bytes = want === "exists" ? 0 : this.#ports.replyBytesOf(key, selectionIn(want));
    const read = { call: this.reader!, want, bytes, isCharged: false, waiter }; // only a started call reads
    const queue = this.#queues.size === 0 ? undefined : this.#queues.get(key);
    if (queue === undefined) {
      if (bytes === 0) this.#lookUpFirst(key, read);
      else this.#nextRound(this.#open(key, read));
      return;
    }
    const mayJoin = queue.count === queue.reads.length && queue.turn === this.#turn;
    if (mayJoin && isSame(want, queue.reads[0]!.want)) queue.count++;
    queue.reads.push(read);
  }

  write(key: string, change: Change, waiter: Waiter): void {
    this.#keyspace().write(key, change, waiter);
  }

  /** Fast path: a local copy answers at once, and then the read needs no queue. */
  #lookUpFirst(key: string, read: Read): void {
    let queue: Queue | undefined;
    let isAnswered = false;
    const settle = (answer: Answer): void => {
      isAnswered = true;
      if (queue === undefined) this.#answer(read, answer);
      else this.#deliver(queue, () => answer, 1);
    };
    this.#keyspace().get(key, read.want, { settle });
    if (!isAnswered) queue = this.#open(key, read);
  }

  #open(key: string, read: Read): Queue {
    const queue = { key, reads: [read], count: 1, turn: this.#turn };
    this.#queues.set(key, queue);
    return queue;
  }

  #nextRound(queue: Queue): void {
    const [first] = queue.reads;
    queue.count = queue.reads.length;
    queue.turn = -1;
    if (first === undefined) this.#queues.delete(queue.key);
    else if (!this.#maybeCharge(first)) this.#paused.push(queue);
    else if (queue.reads.every(({ want }) => isSame(want, first.want))) this.#lookUpOnce(queue);
    else this.#lookUpEach(queue);
  }

  /** Runs a round for reads that all want the same. */
  #lookUpOnce(queue: Queue): void {
    queue.turn = this.#turn;
    this.#keyspace().get(queue.key, queue.reads[0]!.want, {
      settle: (answer) => this.#deliver(queue, () => answer, 1),
    });
  }

  /** Runs a round for reads that want different parts (invariant 3). */
  #lookUpEach(queue: Queue): void {
    const lookups = new Map<string, Wanted>();
    const names: string[] = [];
    for (const { want } of queue.reads) {
      const name = nameOf(withVersion(want));
      if (lookups.size === LOOKUPS_MAX && !lookups.has(name)) break;
      lookups.set(name, withVersion(want));
      names.push(name);
    }
    const answers = new Map<string, Answer>();
    for (const [name, want] of lookups) {
      const settle = (answer: Answer): void => {
        if (answers.set(name, copyOf(answer)).size < lookups.size) return;
        const inOrder = names.map((each) => answers.get(each)!);
        queue.count = countConsistent(inOrder);
        this.#deliver(queue, (index) => inOrder[index]!, lookups.size);
      };
      this.#keyspace().get(queue.key, want, { settle });
    }
  }

  /** Answers the reads of a round, or as many as the budget allows, and goes on with the others. */
  #deliver(queue: Queue, answerAt: (index: number) => Answer, lookupCount: number): void {
    const first = answerAt(0);
    if (this.seenVersions.size === SEEN_MAX) this.seenVersions.clear();
    if (first.kind === "got") this.seenVersions.set(queue.key, first.heldVersion ?? 0);
    let index = 0;
    do {
      if (index >= lookupCount) this.#countShared(queue.key, answerAt(index));
      this.#answer(queue.reads[index]!, answerAt(index));
    } while (++index < queue.count && this.#mayAnswer(queue.reads[index]!));
    queue.reads.splice(0, index);
    this.#nextRound(queue);
  }

  #maybeCharge(read: Read): boolean {
    if (read.waiter === undefined) return true;
    read.isCharged = this.#budget.allows(read.call, read.bytes);
    if (read.isCharged) this.#budget.charge(read.call, read.bytes);
    return read.isCharged;
  }

  /** A discarded read takes no memory, and must not hold up the oldest call's new read. */
  #mayAnswer({ call, waiter }: Read): boolean {
    return waiter === undefined || this.#budget.allows(call);
  }

  #answer({ call, bytes, isCharged, waiter }: Read, answer: Answer): void {
    if (waiter === undefined) return;
    if (answer.kind === "got") this.#budget.charge(call, answer.value.length - (isCharged ? bytes : 0));
    waiter.settle(answer);
  }

  /** Keeps the hit ratio and the list of hot keys true to what clients ask for. */
  #countShared(key: string, answer: Answer): void {
    this.#ports.metrics.hotKeys.read(key);
    if (answer.kind === "got") this.#ports.metrics.read(answer.found);
  }
}

function isSame(left: Wanted, right: Wanted): boolean {
  return left === right || (typeof left !== "string" && nameOf(left) === nameOf(right));
}

function nameOf(want: Wanted): string {
  return typeof want === "string" ? want : `:${Buffer.from(want).toString("latin1")}`;
}

/** A read that returns at least as much, and also the entry's version. */
function withVersion(want: Wanted): Wanted {
  return want === "value" ? "entry" : want === "exists" ? OUTLINE : want;
}

/** How many answers from the front show the same version. A failure shows none, so it fits any. */
function countConsistent(answers: readonly Answer[]): number {
  const versions = answers.map((answer) => (answer.kind === "got" ? answer.version : undefined));
  const first = versions.find((version) => version !== undefined);
  const index = versions.findIndex((version) => version !== undefined && version !== first);
  return index === -1 ? answers.length : index;
}
