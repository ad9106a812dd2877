// Decides whether a client has abandoned its connection: it has closed it, and requests from before the end
// of a stall were still unanswered (`stall-check.ts`). TCP does not tell a close from a half-close, so the
// writes of such a connection get an error.

import type { StallCheck } from "./stall-check.ts";

export class ClientPresence {
  readonly #stalls: Pick<StallCheck, "checkedStall">;
  /** The latest stall whose check found the client present, or that ended before it connected. */
  #passedStall: number;
  /** Offsets in the client's input: read so far, read by the end of that check, and answered. */
  #readBytes = 0;
  #stalledBytes = 0;
  #answeredBytes = 0;
  #hasClosed = false;
  #hasLeftBacklog = false;

  constructor(stalls: Pick<StallCheck, "acceptedStall" | "checkedStall">) {
    this.#stalls = stalls;
    this.#passedStall = stalls.acceptedStall;
  }

  get isAbandoned(): boolean {
    return this.#hasClosed && (this.#hasLeftBacklog || this.#passedStall < this.#stalls.checkedStall);
  }

  noteInput(bytes: number): void {
    this.#readBytes += bytes;
  }

  /** @param inputEnd The offset at which the answered request ends. */
  noteAnswer(inputEnd: number): void {
    this.#answeredBytes = inputEnd;
  }

  noteClose(): void {
    this.#hasClosed = true;
    this.#hasLeftBacklog ||= this.#answeredBytes < this.#stalledBytes;
  }

  endStallCheck(): void {
    if (this.#hasClosed || this.#passedStall === this.#stalls.checkedStall) return;
    this.#passedStall = this.#stalls.checkedStall;
    this.#stalledBytes = this.#readBytes;
  }
}
