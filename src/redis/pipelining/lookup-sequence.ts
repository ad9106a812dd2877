// Keeps the order of a connection's lookups, although they run concurrently. A client that reads a flag and
// then its value must not get a value from before the flag was set.
//
// Each lookup runs as a trial, whose reply counts once all before it have counted. If one of those shows a
// write that may have begun after its start (`atomic/snapshot-read.ts`), the later trials run again. Making
// them wait instead would cost a round trip for each read. So would a key that changes during each trial,
// which is therefore reserved for the lookups that wait.

import { monotonicMs } from "../../io/time/clock.ts";
import { isNewWrite, knownVersion } from "../atomic/snapshot-read.ts";
import { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import type { SharedLookups } from "./shared-lookups.ts";

/** The trials that start again at once. Each reply allows one more, so a busy key wastes few reads. */
const RESTARTED_MAX = 128;
/** From this many trials of one lookup on, the connection is falling behind, and may hold up writers. */
const BUSY_TRIALS_MIN = 4;

interface Lookup {
  readonly call: Call;
  /** `undefined` while the call waits for its lane. */
  handler: Handler | undefined;
  trial: Call | undefined;
  /** A version of its key that was written before the trial began; `undefined` if the trial ended at once. */
  known: number | undefined;
  sinceMs: number;
  trialCount: number;
  /** Ends the reservation of its key. */
  release?: () => void;
}

/** The lookups of one connection, in the order sent. Its running requests bound them. */
export class LookupSequence {
  readonly #lookups: SharedLookups;
  readonly #context: Context;
  readonly #queue: Lookup[] = [];
  /** How many lookups at the front have a valid trial, and how many may. */
  #started = 0;
  #startedMax = Number.POSITIVE_INFINITY;
  /** Whether a reply has shown a transaction whose other keys a trial may have found undecided. */
  #hasShownCommit = false;
  #isBusy = false;

  constructor(lookups: SharedLookups, context: Context) {
    this.#lookups = lookups;
    this.#context = context;
  }

  /** Gives a call that reads through the shared lookups its place, before it starts. */
  add(call: Call): void {
    if (this.#context.services.isUnordered) return;
    this.#queue.push({
      call,
      handler: undefined,
      trial: undefined,
      known: undefined,
      sinceMs: 0,
      trialCount: 0,
    });
  }

  start(call: Call, handler: Handler): void {
    const lookup = this.#queue.findLast((each) => each.call === call);
    if (lookup === undefined) this.#run(handler, call, call);
    else lookup.handler = handler;
    this.#advance();
  }

  callDone(ended: Call): void {
    // Only the reply of the first trial is passed on before its buffer is reused.
    if (this.#isBusy || ended !== this.#queue[0]?.trial) ended.keep();
    if (!this.#isBusy) this.#lookups.closeRounds();
    this.#advance();
  }

  /** Ends the calls whose trials now count, and starts the trials that are due. */
  #advance(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    for (const queue = this.#queue; queue.length > 0; ) {
      if (this.#started > 0 && queue[0]!.trial!.isDone) this.#count(queue[0]!);
      else if (this.#started < this.#startedMax && queue[this.#started]?.handler)
        this.#try(queue[this.#started++]!);
      else break;
    }
    this.#isBusy = false;
    if (this.#queue.length > 0) return;
    [this.#startedMax, this.#hasShownCommit] = [Number.POSITIVE_INFINITY, false];
    if (this.#lookups.seenVersions.size > 0) this.#lookups.seenVersions.clear();
  }

  #try(lookup: Lookup): void {
    const { call, handler } = lookup;
    lookup.trial = new Call(call.spec, call.request, call.keyspace, this);
    this.#run(handler!, lookup.trial, call); // it has started
    lookup.known = undefined;
    lookup.trialCount++;
    if (lookup.trial.isDone) return;
    lookup.known = knownVersion(call, call.key(1), this.#context);
    lookup.sinceMs = monotonicMs();
  }

  #run(handler: Handler, call: Call, reader: Call): void {
    this.#lookups.reader = reader;
    runHandler(handler, call, this.#context);
    this.#lookups.reader = undefined;
  }

  #count({ call, trial, known, sinceMs, trialCount, release }: Lookup): void {
    const { stamp, hasReadAgain, valueBytes, reply } = trial!;
    if (this.#hasShownCommit && stamp?.heldBy === "undecided") {
      this.#restart();
      return;
    }
    this.#queue.shift();
    release?.();
    this.#started--;
    this.#startedMax++;
    call.valueBytes = valueBytes;
    call.done(reply!);
    if (this.#started === 0 || known === undefined) return;
    const pass = { tookMs: monotonicMs() - sinceMs, wallMs: this.#context.services.wallMs() };
    const isNew = stamp !== undefined && isNewWrite(stamp, known, pass);
    if (isNew && trialCount >= BUSY_TRIALS_MIN) this.#reserve(call);
    if (isNew || hasReadAgain) this.#restart();
    else
      this.#hasShownCommit ||=
        stamp === undefined || (stamp.heldBy === "transaction" && stamp.heldVersion !== known);
  }

  /** Reserves the call's key until its last waiting lookup has counted. */
  #reserve(call: Call): void {
    const same = this.#queue.filter((each) => each.call.request.at(1).equals(call.request.at(1)));
    if (same.length > 0 && same.every(({ release }) => release === undefined))
      same.at(-1)!.release = this.#context.services.reservations.add([call.key(1)]);
  }

  #restart(): void {
    this.#lookups.discardAll();
    [this.#started, this.#startedMax, this.#hasShownCommit] = [0, RESTARTED_MAX, false];
  }
}
