// The async iterator that `watch` and `subscribe` return: a bounded buffer between the network and the
// application's loop. Items are fetched whether or not the loop keeps up, so a slow loop holds nothing on the
// nodes. When the buffer is full, a gap replaces its content.

import { type FeedItem, GAP } from "../../core/messages/feeds.ts";

/** The estimated memory of the buffered items of one stream. One item always fits. */
export const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;
/** The estimated memory of an item without its key and payload. */
const ITEM_BYTES = 128;

const DONE = Object.freeze({ done: true, value: undefined } as const);

/**
 * The events of `Cache.watch` or the messages of `Cache.subscribe`. Collecting begins with that call, not
 * with the loop. It ends when the loop is left, the signal aborts, or the cache is closed.
 */
export interface EventStream<T> extends AsyncIterableIterator<T>, AsyncDisposable {
  /**
   * Resolves to `true` once the nodes are collecting. Wait for it before other clients write or publish; this
   * client's own calls need no waiting. Resolves to `false` if that takes longer than the timeout, in which
   * case the stream keeps trying and begins with a gap.
   */
  readonly ready: Promise<boolean>;
  /** Ends the stream. */
  return(): Promise<IteratorResult<T>>;
}

export interface BufferedStreamPorts<T> {
  readonly ready: Promise<boolean>;
  /** Converts an item for the application; `undefined` to yield nothing. An exception ends the stream. */
  convert(item: FeedItem): T | undefined;
  /** Called once, when the stream ends. */
  onEnd(failure: Failure | undefined): void;
}

export interface Failure {
  readonly error: unknown;
}

export class BufferedStream<T> implements EventStream<T> {
  readonly ready: Promise<boolean>;
  readonly #ports: BufferedStreamPorts<T>;
  /** A queue of two stacks: `#older` is in reverse order. */
  #newer: FeedItem[] = [];
  #older: FeedItem[] = [];
  #bytes = 0;
  /** Wakes the calls of `next` that wait for an item. */
  readonly #waiting: (() => void)[] = [];
  #isOver = false;
  #failure: Failure | undefined;

  constructor(ports: BufferedStreamPorts<T>) {
    this.#ports = ports;
    this.ready = ports.ready;
  }

  push(items: readonly FeedItem[]): void {
    for (const item of items) {
      if (this.#bytes > 0 && this.#bytes + bytesOf(item) > BUFFERED_BYTES_MAX) {
        this.#clear();
        this.#append(GAP);
      }
      this.#append(item);
    }
    this.#wake();
  }

  /** Ends the stream and drops its items. With a failure, the next call of `next` throws. Idempotent. */
  end(failure?: Failure): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#failure = failure;
    this.#clear();
    this.#ports.onEnd(failure);
    this.#wake();
  }

  async next(): Promise<IteratorResult<T>> {
    while (!this.#isOver) {
      if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), []];
      const item = this.#older.pop();
      if (item === undefined) {
        await new Promise<void>((resolve) => this.#waiting.push(resolve));
        continue;
      }
      this.#bytes -= bytesOf(item);
      try {
        const value = this.#ports.convert(item);
        if (value !== undefined) return { done: false, value };
      } catch (error) {
        this.end({ error });
      }
    }
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure.error;
    return DONE;
  }

  async return(): Promise<IteratorResult<T>> {
    this.end();
    return DONE;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end();
  }

  #append(item: FeedItem): void {
    if (item.type === "gap" && (this.#newer.at(-1) ?? this.#older[0])?.type === "gap") return;
    this.#newer.push(item);
    this.#bytes += bytesOf(item);
  }

  #clear(): void {
    this.#newer = [];
    this.#older = [];
    this.#bytes = 0;
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}

function bytesOf({ key, payload }: FeedItem): number {
  return ITEM_BYTES + key.length + payload.length;
}
