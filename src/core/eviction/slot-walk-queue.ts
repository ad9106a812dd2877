// Runs the walks with which a copy job looks for stale values. A small slot is visited at once. A large one
// takes one step per tick, so that clients are served in between.

import type { Slot } from "../../base/ids.ts";
import type { Now } from "../state-machine.ts";
import { SlotWalk } from "../store/slot-walk.ts";
import type { EntryHead, Store } from "../store/store.ts";

/** The pause between two steps of background work: the shortest that lets the driver read its sockets. */
export const STEP_PAUSE_MS = 1;

export interface SlotVisitor {
  /** May change the store. */
  visit(head: EntryHead, now: Now): void;
  end(now: Now): void;
}

/** Bounded: a copy job has at most one walk per slot. */
export class SlotWalkQueue {
  readonly #store: Store;
  readonly #unfinished: (readonly [SlotWalk, SlotVisitor])[] = [];
  #nextMs = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  deadline(): number {
    return this.#unfinished.length > 0 ? this.#nextMs : Number.POSITIVE_INFINITY;
  }

  start(slot: Slot, visitor: SlotVisitor, now: Now): void {
    this.#step(new SlotWalk(this.#store, slot), visitor, now);
  }

  tick(now: Now): void {
    if (now.monoMs < this.deadline()) return;
    this.#nextMs = now.monoMs + STEP_PAUSE_MS;
    this.#step(...this.#unfinished.shift()!, now); // there is a deadline
  }

  #step(walk: SlotWalk, visitor: SlotVisitor, now: Now): void {
    for (const head of walk.next()) visitor.visit(head, now);
    if (walk.isDone) visitor.end(now);
    else if (this.#unfinished.push([walk, visitor]) === 1) this.#nextMs = now.monoMs + STEP_PAUSE_MS;
  }
}
