// Orders a client's own calls after its `watch` or `subscribe`, so that a write in the next line is reported.
//
// The feeds open within one round trip, but the write could overtake them through another node. So a call
// that concerns a stream that is still opening waits here, and so do all calls after it, to keep their order.
// A call waits for at most half of its time. The stream then begins with a gap.

import type { Topic } from "../../core/messages/feeds.ts";
import { clearTimeout, setTimeout } from "../../io/timers.ts";
import type { CallRequest, ClientInput } from "../state-machine-types.ts";

/** A stream whose feeds are not open yet. */
export interface Opening {
  readonly topic: Topic;
  /** Called when a call goes ahead without waiting any longer. */
  markLate(): void;
}

export class StartGate {
  readonly #feed: (input: ClientInput) => void;
  readonly #opening = new Set<Opening>();
  #held: ClientInput[] = [];
  #timer: NodeJS.Timeout | undefined;
  #untilMs = Number.POSITIVE_INFINITY;

  /** @param feed Passes an input to the client's state machine, by way of {@link holds}. */
  constructor(feed: (input: ClientInput) => void) {
    this.#feed = feed;
  }

  add(opening: Opening): void {
    this.#opening.add(opening);
  }

  /** Stops waiting for the stream. Idempotent. */
  delete(opening: Opening): void {
    if (this.#opening.delete(opening)) this.#release();
  }

  /** Whether the input must wait. If so, it is fed again later. */
  holds(input: ClientInput, nowMs: number): boolean {
    if (this.#opening.size === 0 || !isOfCaller(input)) return false;
    if (this.#held.length === 0) {
      if (input.kind !== "call") return false;
      if (![...this.#opening].some(({ topic }) => concerns(input.request, topic))) return false;
    }
    this.#held.push(input);
    if ("deadlineMs" in input) this.#releaseBy((nowMs + input.deadlineMs) / 2, nowMs);
    return true;
  }

  #releaseBy(untilMs: number, nowMs: number): void {
    if (untilMs >= this.#untilMs) return;
    this.#untilMs = untilMs;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      for (const opening of this.#opening) opening.markLate();
      this.#opening.clear();
      this.#release();
    }, untilMs - nowMs);
  }

  #release(): void {
    const held = this.#held;
    this.#held = [];
    this.#untilMs = Number.POSITIVE_INFINITY;
    clearTimeout(this.#timer);
    for (const input of held) this.#feed(input);
  }
}

/** Whether the input starts or changes a call, other than a poll. */
function isOfCaller(input: ClientInput): boolean {
  if (input.kind === "call") return input.request.kind !== "poll";
  return input.kind === "gets" || input.kind === "cancel" || input.kind === "extend";
}

/** Whether the request may produce an item of the topic. */
function concerns(request: CallRequest, { type, name }: Topic): boolean {
  if (type === "channel") return request.kind === "post" && request.key === name;
  if (request.kind !== "write") return request.kind === "clear" || "tags" in request;
  if (request.change.type === "commit") return true;
  return type === "key" ? request.key === name : request.key.startsWith(name);
}
