// Delays a client's calls until its new `watch` or `subscribe` is active on the nodes. This ensures that a
// write made right after `watch` is reported.
//
// Registering with the nodes takes a round trip, and a write sent to another node could arrive first. So a
// call that could cause an event waits here. All later calls wait too, to keep their order. A call waits for
// at most half of its timeout. If the stream is not active by then, it begins by reporting a gap (possibly
// lost events).

import { isWithin } from "../../../base/keys/nested-names.ts";
import type { Topic } from "../../../core/messages/subscriptions.ts";
import { REQUEST_KINDS } from "../../../core/requests/request-kinds.ts";
import { clearTimeout, setTimeout } from "../../../io/time/real-timers.ts";
import type { CallRequest, ClientInput } from "../../core/contract/state-machine-types.ts";

/** A `watch` or `subscribe` stream that is not yet registered with the nodes. */
export interface Opening {
  readonly topic: Topic;
  /** Called if a delayed call is sent before the stream is active, so the stream may miss an event. */
  markLate(): void;
}

export class StartGate {
  readonly #feed: (input: ClientInput) => void;
  readonly #opening = new Set<Opening>();
  #held: ClientInput[] = [];
  #timer: NodeJS.Timeout | undefined;
  #untilMs = Number.POSITIVE_INFINITY;

  /** @param feed Passes a delayed input to the client's state machine again. */
  constructor(feed: (input: ClientInput) => void) {
    this.#feed = feed;
  }

  add(opening: Opening): void {
    this.#opening.add(opening);
  }

  /** Stops delaying calls for this stream, because it is now active or has ended. Idempotent. */
  delete(opening: Opening): void {
    if (this.#opening.delete(opening)) this.#release();
  }

  /** Whether this call must wait for a starting stream. If so, it is queued here and resubmitted later. */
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

/** Whether the input starts or changes a call. The streams' own polls for events do not count. */
function isOfCaller(input: ClientInput): boolean {
  if (input.kind === "call") return input.request.kind !== "poll";
  return input.kind === "gets" || "callIds" in input;
}

/** Whether the request could cause an event on the watched key or prefix, or the subscribed channel. */
function concerns(request: CallRequest, { type, name }: Topic): boolean {
  if (type === "channel") return request.kind === "post" && request.key === name;
  if (request.kind !== "write") return REQUEST_KINDS[request.kind].changesAnyKey === true;
  if (request.change.type === "commit") return true;
  return type === "key" ? request.key === name : isWithin(request.key, name);
}
