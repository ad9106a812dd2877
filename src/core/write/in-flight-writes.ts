// This node's in-flight writes: an index by operation ID, so that retries can join them.

import type { Slot } from "../../base/ids.ts";
import { NumberMap } from "../../base/structures/number-map.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import type { Now } from "../state-machine.ts";
import type { WriteResult } from "./write-result.ts";

/** A client's retry that arrived while an earlier attempt of the same write was still in flight. */
export interface Repeat {
  readonly request: WriteRequest;
  readonly replyTo: ReplyTo;
}

/** An in-flight write, and where its replies go. */
export interface RunningWrite {
  readonly request: WriteRequest;
  readonly slot: Slot;
  readonly deadlineMs: number;
  readonly replyTo: ReplyTo;
  /** Whether this node may already have sent the write to a replica, for example before a ring change. */
  wasSent: boolean;

  answer: (result: WriteResult, now: Now) => void;
  /** Client retries waiting for this write's result. `notAfter` is the latest deadline of any of them. */
  repeats: Repeat[] | undefined;
  notAfter: number;
  /** Hash chain: another client's write with the same sequence number. */
  next: RunningWrite | undefined;
}

/**
 * In-flight writes by operation ID (client and sequence number). The map's key is only the sequence number.
 * In the rare case that writes of different clients have the same number, those writes form a linked list.
 */
export class InFlightWrites {
  readonly #bySeq = new NumberMap<RunningWrite>();

  find(opClient: number, opSeq: number): RunningWrite | undefined {
    let running = this.#bySeq.get(opSeq);
    while (running !== undefined && running.request.opClient !== opClient) running = running.next;
    return running;
  }

  *all(): Iterable<RunningWrite> {
    for (const first of this.#bySeq.values())
      for (let running: RunningWrite | undefined = first; running !== undefined; running = running.next)
        yield running;
  }

  add(running: RunningWrite): void {
    running.next = this.#bySeq.get(running.request.opSeq);
    this.#bySeq.set(running.request.opSeq, running);
  }

  delete(running: RunningWrite): void {
    const { opSeq } = running.request;
    const first = this.#bySeq.get(opSeq);
    if (first === running) {
      if (running.next === undefined) this.#bySeq.delete(opSeq);
      else this.#bySeq.set(opSeq, running.next);
      return;
    }
    let before = first;
    while (before !== undefined && before.next !== running) before = before.next;
    if (before !== undefined) before.next = running.next;
  }
}
