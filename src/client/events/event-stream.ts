// The async iterator that `watch` and `subscribe` return: a bounded buffer between the network and the
// application. The client keeps fetching events even if the application is slow, so they do not pile up on
// the nodes. When the buffer is full, it is emptied and the application is told that it missed events (a
// gap).

import { type FeedItem, GAP } from "../../core/messages/subscriptions.ts";

/** The memory limit for the buffered events of one stream. A single larger event is still accepted. */
export const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;
/** The estimated memory overhead of a buffered event, in addition to its key and payload. */
const ITEM_BYTES = 128;

const DONE = Object.freeze({ done: true, value: undefined } as const);

/**
 * The events of `Cache.watch` or the messages of `Cache.subscribe`. They are buffered from that call on, even
 * before iteration starts. The stream ends when iteration stops, the signal aborts, or the cache is closed.
 */
export interface EventStream<T> extends AsyncIterableIterator<T>, AsyncDisposable {
  /**
   * Resolves to `true` once the stream is registered with the nodes. Await it before other clients write or
   * publish; this client's own calls wait automatically. Resolves to `false` on timeout. The stream then
   * keeps trying to register. Once registered, it reports that events may have been missed (a gap).
   */
  readonly ready: Promise<boolean>;
  /** Ends the stream. */
  return(): Promise<IteratorResult<T>>;
}

export interface BufferedStreamPorts<T> {
  readonly ready: Promise<boolean>;
  /** Converts an event for the application, or returns `undefined` to skip it. Throwing ends the stream. */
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
  /** The buffered events, as a FIFO queue of two stacks: pushed to `#newer`, popped from `#older`. */
  #newer: FeedItem[] = [];
  #older: FeedItem[] = [];
  #bytes = 0;
  /** The resolve functions of the `next` calls that are waiting for an event. */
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

  /** Ends the stream and drops buffered events. If `failure` is given, `next` throws it. Idempotent. */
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
