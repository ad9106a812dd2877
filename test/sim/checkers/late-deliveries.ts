// Records the messages about a key that the network delayed or lost, for `checkers/default-reads.ts`.

import type { Message } from "../../../src/core/messages/message.ts";
import type { Frame } from "../world/codec.ts";

/** How long a write waits for the key's first replica once a quorum has it. */
const PATIENCE_MS = 10;

export interface Delivery {
  readonly to: string;
  readonly sentMs: number;
  /** Infinity if the frame has not arrived. */
  arrivedMs: number;
}

export class LateDeliveries {
  readonly #frames = new Map<Frame, Delivery>();

  sent(frame: Frame, to: string, sentMs: number): void {
    if (frame.messages.some((message) => keyOf(message) !== undefined))
      this.#frames.set(frame, { to, sentMs, arrivedMs: Number.POSITIVE_INFINITY });
  }

  arrived(frame: Frame, nowMs: number): void {
    const delivery = this.#frames.get(frame);
    if (delivery === undefined) return;
    delivery.arrivedMs = Math.min(delivery.arrivedMs, nowMs);
    if (delivery.arrivedMs - delivery.sentMs <= PATIENCE_MS) this.#frames.delete(frame);
  }

  /** The late deliveries that name the key; for "", those of `clear`. */
  of(key: string): Delivery[] {
    const frames = [...this.#frames].filter(([{ messages }]) => messages.some((each) => keyOf(each) === key));
    return frames.map(([, delivery]) => delivery);
  }
}

function keyOf(message: Message): string | undefined {
  if (message.kind === "get" || message.kind === "read") return undefined;
  if (message.kind.startsWith("clear")) return "";
  return "key" in message ? message.key : "entry" in message ? message.entry?.key : undefined;
}
