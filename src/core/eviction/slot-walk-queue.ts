// Runs the walks with which a copy job looks for stale values. A small slot is visited at once. A large one
// takes one step per tick, so that clients are served in between.

import type { Now } from "../state-machine.ts";
import type { Walk } from "../store/slot-walk.ts";
import type { EntryHead } from "../store/store.ts";

/** The pause between two steps of background work: the shortest that lets the driver read its sockets. */
export const STEP_PAUSE_MS = 1;

export interface SlotVisitor {
  /** May change the store. */
  visit(head: EntryHead, now: Now): void;
  end(now: Now): void;
}

/** Bounded: a copy job has at most one walk per slot. */
export class SlotWalkQueue {
  readonly #unfinished: (readonly [Walk, SlotVisitor])[] = [];
  #nextMs = 0;

  deadline(): number {
    return this.#unfinished.length > 0 ? this.#nextMs : Number.POSITIVE_INFINITY;
  }

  tick(now: Now): void {
    if (now.monoMs < this.deadline()) return;
    this.#nextMs = now.monoMs + STEP_PAUSE_MS;
    this.run(...this.#unfinished.shift()!, now); // there is a deadline
  }

  /** Takes the walk's next step now, and queues the rest. */
  run(walk: Walk, visitor: SlotVisitor, now: Now): void {
    for (const head of walk.next()) visitor.visit(head, now);
    if (walk.isDone) visitor.end(now);
    else if (this.#unfinished.push([walk, visitor]) === 1) this.#nextMs = now.monoMs + STEP_PAUSE_MS;
  }
}
