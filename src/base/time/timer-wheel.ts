// A timing wheel for request timeouts ("alarms"), most of which are cancelled before they fire. Setting or
// cancelling an alarm takes a few nanoseconds and no allocation. A heap would instead keep every cancelled
// alarm, and its request, in memory until the alarm is due.
//
// Each bucket is a linked list of the alarms due within one {@link SPAN_MS} interval. A bucket tracks its
// earliest alarm time, so alarms are not rounded to the interval. Cancelling an alarm does not update that
// earliest time. `deadline` may therefore return a time at which nothing fires.
//
// Invariants:
// 1. An item is in the bucket for its `alarmMs`, or in no bucket if `alarmMs` is `Infinity`.
// 2. A bucket's `leastMs` is at or before every alarm in the bucket.

import { Heap } from "../structures/heap.ts";

/**
 * The time range of one timer bucket. A smaller range needs more buckets; a larger one makes `takeDue` visit
 * more alarms that are not due.
 */
const SPAN_MS = 16;

/** An item with at most one alarm. {@link TimerWheel} maintains the fields. */
export interface Alarmed {
  /** When the alarm fires; `Infinity` for never. */
  alarmMs: number;
  alarmPrevious: Alarmed | undefined;
  alarmNext: Alarmed | undefined;
  /** Breaks ties: of two alarms for the same instant, the one set first fires first. */
  alarmOrder: number;
}

interface Span {
  readonly index: number;
  head: Alarmed | undefined;
  leastMs: number;
}

/** A set of timers, at most one per item. An item must not be in two `TimerWheel` instances. */
export class TimerWheel<T extends Alarmed> {
  readonly #spans = new Map<number, Span>();
  readonly #indexes = new Heap<number>((a, b) => a - b);
  /** Caches the last bucket used, because most alarms are set for about the same time. */
  #recent: Span | undefined;
  #order = 0;

  /** Sets the item's alarm, replacing its existing alarm, if any. */
  set(item: T, atMs: number): void {
    if (item.alarmMs !== Number.POSITIVE_INFINITY) this.clear(item);
    const index = Math.floor(atMs / SPAN_MS);
    let span = this.#recent;
    if (span?.index !== index) span = this.#spanOf(index);
    item.alarmMs = atMs;
    item.alarmOrder = ++this.#order;
    item.alarmPrevious = undefined;
    item.alarmNext = span.head;
    if (span.head !== undefined) span.head.alarmPrevious = item;
    span.head = item;
    if (atMs < span.leastMs) span.leastMs = atMs;
  }

  /** Cancels the item's alarm, if it has one. */
  clear(item: T): void {
    if (item.alarmMs === Number.POSITIVE_INFINITY) return;
    // The bucket exists: an item with a pending alarm is always in the bucket for its alarm time.
    const index = Math.floor(item.alarmMs / SPAN_MS);
    unlink(item, this.#recent?.index === index ? this.#recent : this.#spans.get(index)!);
    item.alarmMs = Number.POSITIVE_INFINITY;
  }

  /** The time of the next alarm; `Infinity` if none. May be too early if an alarm has been cancelled. */
  deadline(): number {
    for (let index = this.#indexes.peek(); index !== undefined; index = this.#indexes.peek()) {
      const span = this.#spans.get(index);
      if (span?.head !== undefined) return span.leastMs;
      this.#drop(index);
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Clears the alarms that are due and returns their items, the earliest first. */
  takeDue(nowMs: number): readonly T[] {
    let due: T[] | undefined;
    while (this.deadline() <= nowMs) {
      const span = this.#spans.get(this.#indexes.peek()!)!; // there is a deadline
      let leastMs = Number.POSITIVE_INFINITY;
      for (let item = span.head; item !== undefined; ) {
        const next = item.alarmNext;
        if (item.alarmMs > nowMs) {
          leastMs = Math.min(leastMs, item.alarmMs);
        } else {
          unlink(item, span);
          due ??= [];
          // The cast is safe: only items of type T are ever added.
          due.push(item as T);
        }
        item = next;
      }
      span.leastMs = leastMs;
      if (leastMs < Number.POSITIVE_INFINITY) break;
      this.#drop(span.index);
    }
    if (due === undefined) return NOTHING;
    due.sort((a, b) => a.alarmMs - b.alarmMs || a.alarmOrder - b.alarmOrder);
    for (const item of due) item.alarmMs = Number.POSITIVE_INFINITY;
    return due;
  }

  #spanOf(index: number): Span {
    let span = this.#spans.get(index);
    if (span === undefined) {
      span = { index, head: undefined, leastMs: Number.POSITIVE_INFINITY };
      this.#spans.set(index, span);
      this.#indexes.push(index);
    }
    this.#recent = span;
    return span;
  }

  #drop(index: number): void {
    this.#indexes.pop();
    this.#spans.delete(index);
    if (this.#recent?.index === index) this.#recent = undefined;
  }
}

function unlink(item: Alarmed, span: Span): void {
  const { alarmPrevious, alarmNext } = item;
  if (alarmNext !== undefined) alarmNext.alarmPrevious = alarmPrevious;
  if (alarmPrevious !== undefined) alarmPrevious.alarmNext = alarmNext;
  else span.head = alarmNext;
  item.alarmPrevious = undefined;
  item.alarmNext = undefined;
}

const NOTHING: readonly never[] = Object.freeze([]);
