// One direction of a relayed connection. It passes bytes and the end of the stream on in order, each after
// the current delay. An infinite delay is a partition: as with TCP, nothing is refused or lost, and what was
// sent arrives when the partition heals.

import type { Socket } from "node:net";
import { monotonicMs } from "../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../io/time/real-timers.ts";

/** With this much held, the line stops reading, as a full TCP window would. */
const HELD_BYTES_MAX = 4 * 1024 * 1024;

interface Held {
  /** `undefined` for the end of the stream. */
  readonly chunk: Buffer | undefined;
  readonly receivedMs: number;
}

/** Copies one socket's input to another socket, with a delay that may change. */
export class DelayLine {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #delayMs: () => number;
  readonly #held: Held[] = [];
  #heldBytes = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor({ source, target }: { source: Socket; target: Socket }, delayMs: () => number) {
    this.#source = source;
    this.#target = target;
    this.#delayMs = delayMs;
    source.on("data", (chunk: Buffer) => this.#receive(chunk)).on("close", () => this.#receive(undefined));
    target.on("drain", () => this.flush());
  }

  /** Passes on what is due. Call it after the delay has changed. */
  flush(): void {
    clearTimeout(this.#timer);
    for (let next = this.#held[0]; next !== undefined; next = this.#held[0]) {
      const waitMs = next.receivedMs + this.#delayMs() - monotonicMs();
      if (waitMs > 0) {
        if (Number.isFinite(waitMs)) this.#timer = setTimeout(() => this.flush(), waitMs);
        break;
      }
      this.#held.shift();
      this.#heldBytes -= next.chunk?.length ?? 0;
      if (next.chunk === undefined) this.#target.destroySoon();
      else this.#target.write(next.chunk);
    }
    if (this.#heldBytes >= HELD_BYTES_MAX || this.#target.writableNeedDrain) this.#source.pause();
    else this.#source.resume();
  }

  #receive(chunk: Buffer | undefined): void {
    this.#held.push({ chunk, receivedMs: monotonicMs() });
    this.#heldBytes += chunk?.length ?? 0;
    this.flush();
  }
}
