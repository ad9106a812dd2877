// Keeps a connection from seeing a key go back in time behind an MGET that has read again
// (`atomic/snapshot-read.ts`). The lookups behind it have run meanwhile, and may hold older values.
//
// So from a lookup of several keys on, each runs as a trial. A trial's reply counts once all before it have
// counted. If one of those has newer values than at its start, the later trials run again. Making them wait
// instead would cost a round trip for each MGET of a popular key.

import { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { runHandler } from "../calls/run-handler.ts";
import type { SharedLookups } from "./shared-lookups.ts";

interface Lookup {
  readonly call: Call;
  readonly handler: Handler;
  trial: Call | undefined;
}

/** The lookups of one connection that run as trials, in the order sent. Its running requests bound them. */
export class LookupSequence {
  readonly #lookups: SharedLookups;
  readonly #context: Context;
  readonly #queue: Lookup[] = [];
  #isEnding = false;

  constructor(lookups: SharedLookups, context: Context) {
    this.#lookups = lookups;
    this.#context = context;
  }

  /** Starts a call that reads through the shared lookups. */
  start(call: Call, handler: Handler): void {
    const mayReadAgain = !call.spec.hasOneKey && call.count > 2 && !this.#context.services.isUnordered;
    if (!mayReadAgain && this.#queue.length === 0) {
      this.#run(handler, call, call);
      return;
    }
    const lookup = { call, handler, trial: undefined };
    this.#queue.push(lookup);
    this.#try(lookup);
  }

  #try(lookup: Lookup): void {
    const { call, handler } = lookup;
    lookup.trial = new Call(call.spec, call.request, call.keyspace, this);
    this.#run(handler, lookup.trial, call);
  }

  #run(handler: Handler, call: Call, reader: Call): void {
    this.#lookups.reader = reader;
    runHandler(handler, call, this.#context);
    this.#lookups.reader = undefined;
  }

  /** Ends the calls whose trials now count. */
  callDone(ended: Call): void {
    ended.keep();
    if (this.#isEnding) return;
    this.#isEnding = true;
    while (this.#queue[0]?.trial?.isDone) {
      const { call, trial } = this.#queue.shift()!;
      call.valueBytes = trial!.valueBytes;
      call.done(trial!.reply!);
      if (trial!.hasReadAgain) this.#tryAgainAfter(call);
    }
    this.#isEnding = false;
  }

  #tryAgainAfter(call: Call): void {
    this.#lookups.discardAfter(call);
    for (const lookup of this.#queue) this.#try(lookup);
  }
}
