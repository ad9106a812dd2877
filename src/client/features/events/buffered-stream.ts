// The async iterator that `watch` and `subscribe` return: a bounded buffer between the network and the
// application. The client keeps fetching events even if the application is slow, so they do not pile up on
// the nodes. When the buffer is full, it is emptied and the application is told that it missed events (a
// gap).
//
// The streams of one topic read one linked list, each from its own position, so an event is buffered once.

import { type FeedItem, GAP } from "../../../core/messages/subscriptions.ts";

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

/** An element of a topic's list of events. It is garbage once every stream has passed it. */
export interface LoggedEvent {
  readonly item: FeedItem;
  /** The size of all events of the list, up to and including this one. */
  readonly bytesTotal: number;
  next?: LoggedEvent;
  /** The decoded message if it is a string, which streams can share. Each gets its own copy of an object. */
  text?: string;
}

/** Appends the items after `last`, and returns the new end of the list. */
export function appendEvents(last: LoggedEvent, items: readonly FeedItem[]): LoggedEvent {
  return items.reduce((before, item) => {
    before.next = {
      item,
      bytesTotal: before.bytesTotal + ITEM_BYTES + item.key.length + item.payload.length,
    };
    return before.next;
  }, last);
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
  /** The event before the first unread one; `undefined` once the stream has ended. */
  #position: LoggedEvent | undefined;
  /** The resolve functions of the `next` calls that are waiting for an event. */
  readonly #waiting: (() => void)[] = [];
  #failure: Failure | undefined;

  constructor(position: LoggedEvent, ports: BufferedStreamPorts<T>) {
    this.#position = position;
    this.#ports = ports;
    this.ready = ports.ready;
  }

  /** Announces the events from `first` to `last`. A gap replaces older unread ones beyond the limit. */
  appended(first: LoggedEvent, last: LoggedEvent): void {
    const position = this.#position;
    if (position === undefined) return;
    if (position.next !== first && last.bytesTotal - position.bytesTotal > BUFFERED_BYTES_MAX) {
      const gap = { item: GAP, bytesTotal: first.bytesTotal, next: first };
      this.#position = { ...gap, next: gap };
    }
    this.#wake();
  }

  /** Ends the stream and drops buffered events. If `failure` is given, `next` throws it. Idempotent. */
  end(failure?: Failure): void {
    if (this.#position === undefined) return;
    this.#position = undefined;
    this.#failure = failure;
    this.#ports.onEnd(failure);
    this.#wake();
  }

  async next(): Promise<IteratorResult<T>> {
    while (this.#position !== undefined) {
      const event: LoggedEvent | undefined = this.#position.next;
      if (event === undefined) {
        await new Promise<void>((resolve) => this.#waiting.push(resolve));
        continue;
      }
      this.#position = event;
      if (event.item.type === "gap" && event.next?.item.type === "gap") continue;
      try {
        const value = (event.text as T | undefined) ?? this.#ports.convert(event.item);
        if (typeof value === "string") event.text = value;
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

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}
