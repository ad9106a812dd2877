// The open `watch` and `subscribe` streams of one client. Each stream has a `Follower`, which long-polls the
// nodes for events (`core/feeds/cluster-subscription.ts`), and a buffer that the application reads
// (`event-stream.ts`).

import { CacheError } from "../../base/errors.ts";
import {
  type Addressee,
  FOLLOWER_TICK_MS,
  Follower,
  type FollowerPorts,
  type Poll,
} from "../../core/feeds/cluster-subscription.ts";
import type { FeedItem, PollReply, Topic } from "../../core/messages/subscriptions.ts";
import { allowManyListeners } from "../../io/abort-signals.ts";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../../io/real-timers.ts";
import type { CallOptions } from "../api/arguments.ts";
import { NO_ANSWER_YET } from "../connections/connection-pool.ts";
import type { ClientDriver } from "../driver.ts";
import type { CallResult } from "../waiters.ts";
import { StartGate } from "./delay-calls-until-subscribed.ts";
import { BufferedStream, type EventStream, type Failure } from "./event-stream.ts";

/** A change that `Cache.watch` reports. */
export interface KeyEvent {
  /**
   * - `set`: the key's value or its TTL was written.
   * - `delete`: a call removed the value.
   * - `expire`: the cache removed the value, because its TTL ended or memory was full.
   * - `gap`: changes may have been missed. Read the watched keys again.
   */
  readonly type: "set" | "delete" | "expire" | "gap";
  /** The changed key. For a gap, the watched key or prefix. */
  readonly key: string;
}

/** Options of `Cache.subscribe`. */
export interface SubscribeOptions extends CallOptions {
  /** Called when messages may have been lost, because of a failover or because they were read too slowly. */
  readonly onGap?: (() => void) | undefined;
}

const REFUSALS = {
  unsupported: [
    "ERR_UNSUPPORTED",
    "Cannot watch or subscribe until all nodes are upgraded: `ringhold status` lists the older nodes",
  ],
  full: [
    "ERR_OVERLOADED",
    "This client has too many watches and subscriptions: close some, or watch a prefix",
  ],
} as const;

export class EventStreams {
  readonly #driver: ClientDriver;
  readonly #gate: StartGate;
  /** The open streams: for each one, its poller and the function that ends it. */
  readonly #open = new Map<Follower, (failure?: Failure) => void>();
  #timer: NodeJS.Timeout | undefined;
  #lastFeed = 0;

  constructor(driver: ClientDriver) {
    this.#driver = driver;
    this.#gate = new StartGate((input) => driver.feed(input));
    driver.useGate(this.#gate);
    driver.beforeClose(async () => this.#endAll());
  }

  /** Opens a stream of events for a key, prefix or channel, and starts polling the nodes immediately. */
  open<T>(topic: Topic, options: CallOptions, convert: (item: FeedItem) => T | undefined): EventStream<T> {
    const { signal, timeout = this.#driver.options.timeoutMs } = options;
    let resolve: (isOpen: boolean) => void;
    let reject: (error: unknown) => void;
    const ready = new Promise<boolean>((...settlers) => {
      [resolve, reject] = settlers;
    });
    // Avoid an unhandled rejection if the application ignores `ready`. Iterating throws the same error.
    ready.catch(() => {});
    const fail = (error: unknown): void => stream.end({ error });
    const onAbort = (): void => fail(signal?.reason);
    const settle = (isOpen: boolean): void => {
      clearTimeout(timer);
      resolve(isOpen);
      this.#gate.delete(opening);
    };
    const follower = new Follower(topic, this.#portsOf(fail), {
      opened: () => settle(true),
      items: (items) => {
        this.#dropNearValues(items);
        stream.push(items);
      },
      refused: (status) => fail(refusalOf(status)),
    });
    const opening = { topic, markLate: (): void => follower.markLate() };
    const timer = setTimeout(() => {
      follower.markLate();
      settle(false);
    }, timeout);
    const onEnd = (failure: Failure | undefined): void => {
      signal?.removeEventListener("abort", onAbort);
      if (failure !== undefined) reject(failure.error);
      follower.stop();
      settle(false);
      this.#open.delete(follower);
      if (this.#open.size === 0) clearInterval(this.#timer);
    };
    const stream = new BufferedStream({ ready, convert, onEnd });

    if (this.#open.size === 0) this.#timer = setInterval(() => this.#tick(), FOLLOWER_TICK_MS);
    this.#open.set(follower, (failure) => stream.end(failure));
    this.#gate.add(opening);
    if (signal?.aborted === true) onAbort();
    else if (signal !== undefined) allowManyListeners(signal).addEventListener("abort", onAbort);
    follower.tick();
    return stream;
  }

  #tick(): void {
    const error = this.#driver.firstConnection.refusal();
    if (error !== undefined) this.#endAll({ error });
    for (const follower of this.#open.keys()) follower.tick();
  }

  #endAll(failure?: Failure): void {
    for (const end of this.#open.values()) end(failure);
  }

  /** Removes changed keys from the near cache, so that a `get` after an event sees the new value. */
  #dropNearValues(items: readonly FeedItem[]): void {
    const { near, hashes } = this.#driver;
    near?.changed(items.filter(({ key }) => key !== "").map(({ key }) => hashes.hash32(key)));
  }

  #portsOf(fail: (error: CacheError) => void): FollowerPorts {
    const { view } = this.#driver.core;
    return {
      ring: () => view.ring,
      isHealthy: (member) => view.isHealthy(member),
      nextFeed: () => ++this.#lastFeed,
      ask: (to, poll, then) =>
        this.#ask(to, poll, (result) => {
          if (!(result instanceof CacheError)) then(result as PollReply);
          else if (result.code === "ERR_FORBIDDEN") fail(result);
          else if (result.code === "ERR_UNSUPPORTED") fail(refusalOf("unsupported"));
          else then(undefined);
        }),
    };
  }

  #ask({ member, timeoutMs }: Addressee, poll: Poll, settle: (result: CallResult) => void): () => void {
    const driver = this.#driver;
    const target = driver.core.view.member(member)?.address ?? "";
    // Fail at once if the node is known to be unreachable, so that it does not delay the start of the stream.
    const isDown =
      poll.action === "open" &&
      driver.core.failures.some(({ address, reason }) => address === target && reason !== NO_ANSWER_YET);
    const deadlineMs = driver.nowMs() + (isDown ? 0 : timeoutMs);
    const callId = driver.start({ ...poll, target }, deadlineMs, { neverShed: true, settle });
    return () => driver.cancel([callId]);
  }
}

function refusalOf(status: keyof typeof REFUSALS): CacheError {
  const [code, message] = REFUSALS[status];
  return new CacheError(code, message);
}
