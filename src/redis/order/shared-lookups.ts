// The reads of one connection. Those of one key that wait together share a lookup, so a popular key costs a
// round trip for each batch of reads instead of each read.
//
// Invariants:
// 1. A key has one round of lookups in flight. Of two at once, the later could return the older value.
// 2. A read is answered by a lookup that began after the read had arrived. It therefore sees every write that
//    was acknowledged before the client sent it.
// 3. Reads that want different parts of an entry, such as two fields of a hash, get concurrent lookups. Those
//    answers count only while they show one version, and the other reads wait for the next round.

import { OUTLINE } from "../../core/collections/selection.ts";
import type { Change } from "../../core/messages/values.ts";
import { copyOf } from "../command-call.ts";
import type { Answer, Keyspace, Waiter, Wanted } from "../keyspace.ts";
import type { RequestMetrics } from "../server-dependencies.ts";

interface Read {
  readonly want: Wanted;
  readonly waiter: Waiter;
}

/** The unanswered reads of one key, in the order sent. */
interface Queue {
  readonly reads: Read[];
  /** How many reads at the front the round in flight is for. */
  count: number;
  /** The value of `#arrivals` when that round began; -1 if no read may join it. */
  arrivals: number;
}

/** A keyspace for commands that start all their reads at once. The limit on running requests bounds it. */
export class SharedLookups implements Keyspace {
  readonly isPrivateView = false;
  readonly #keyspace: Keyspace;
  readonly #metrics: RequestMetrics;
  readonly #queues = new Map<string, Queue>();
  #arrivals = 0;

  constructor(keyspace: Keyspace, metrics: RequestMetrics) {
    this.#keyspace = keyspace;
    this.#metrics = metrics;
  }

  /** Notes that the connection has received more requests, which the lookups in flight are too old for. */
  noteArrival(): void {
    this.#arrivals++;
  }

  get(key: string, want: Wanted, waiter: Waiter): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) {
      this.#lookUpOnce(key, { reads: [{ want, waiter }], count: 1, arrivals: 0 });
      return;
    }
    const isFirstInLine = queue.count === queue.reads.length;
    if (isFirstInLine && queue.arrivals === this.#arrivals && isSame(want, queue.reads[0]!.want))
      queue.count++;
    queue.reads.push({ want, waiter });
  }

  write(key: string, change: Change, waiter: Waiter): void {
    this.#keyspace.write(key, change, waiter);
  }

  /** Runs a round for reads that all want the same. A local copy answers before the queue is ever stored. */
  #lookUpOnce(key: string, queue: Queue): void {
    let isAnswered = false;
    queue.arrivals = this.#arrivals;
    this.#keyspace.get(key, queue.reads[0]!.want, {
      settle: (answer) => {
        isAnswered = true;
        for (let index = 0; index < queue.count; index++) {
          if (index > 0) this.#countShared(key, answer);
          queue.reads[index]!.waiter.settle(answer);
        }
        this.#nextRound(key, queue, queue.count);
      },
    });
    if (!isAnswered) this.#queues.set(key, queue);
  }

  /** Runs a round for reads that want different parts (invariant 3). */
  #lookUpEach(key: string, queue: Queue): void {
    queue.arrivals = -1;
    const wants = queue.reads.map(({ want }) => withVersion(want));
    const names = wants.map(nameOf);
    const lookups = new Map(names.map((name, index) => [name, wants[index]!]));
    const answers = new Map<string, Answer>();
    const finish = (): void => {
      const count = countConsistent(names.map((name) => answers.get(name)!));
      for (const [index, name] of names.slice(0, count).entries()) {
        if (!lookups.delete(name)) this.#countShared(key, answers.get(name)!);
        queue.reads[index]!.waiter.settle(answers.get(name)!);
      }
      this.#nextRound(key, queue, count);
    };
    for (const [name, want] of [...lookups]) {
      this.#keyspace.get(key, want, {
        settle: (answer) => {
          if (answers.set(name, copyOf(answer)).size === lookups.size) finish();
        },
      });
    }
  }

  #nextRound(key: string, queue: Queue, answered: number): void {
    const { reads } = queue;
    if (answered === reads.length) {
      this.#queues.delete(key);
      return;
    }
    reads.splice(0, answered);
    queue.count = reads.length;
    if (reads.every(({ want }) => isSame(want, reads[0]!.want))) this.#lookUpOnce(key, queue);
    else this.#lookUpEach(key, queue);
  }

  /** Keeps the hit ratio and the list of hot keys true to what clients ask for. */
  #countShared(key: string, answer: Answer): void {
    this.#metrics.hotKeys.read(key);
    if (answer.kind === "got") this.#metrics.read(answer.found);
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
