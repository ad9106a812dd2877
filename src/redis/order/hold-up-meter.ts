// Detects a connection that is held up by its order: one whose commands wait for earlier ones nearly all the
// time. Its client then sends as fast as the connection can run them, or faster, however idle the nodes are.

const WINDOW_MS = 1_000;
/** A window counts if commands waited for this share of it. Bursts that drain stay far below. */
const HELD_SHARE_MIN = 0.8;
/** With fewer commands in a window, one of them is slow, and no other order would help. */
const COMMANDS_MIN = 20;

/** Measures, in windows of a second, how long one connection's commands wait for their turn. */
export class HoldUpMeter {
  readonly #nowMs: () => number;
  readonly #onHeldUp: (ms: number) => void;
  /** When the current wait was last seen; `undefined` if no command waits. */
  #seenMs: number | undefined;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #heldMs = 0;
  #commands = 0;

  /** @param onHeldUp Receives the length of each window in which the connection was held up. */
  constructor(nowMs: () => number, onHeldUp: (ms: number) => void) {
    this.#nowMs = nowMs;
    this.#onHeldUp = onHeldUp;
  }

  /** Counts a command that has ended without an outage. */
  countCommand(): void {
    this.#commands++;
  }

  /** Records whether commands wait from now on. Reads the clock only if they do, or did. */
  update(isWaiting: boolean): void {
    if (!isWaiting && this.#seenMs === undefined) return;
    const nowMs = this.#nowMs();
    this.#heldMs += nowMs - (this.#seenMs ?? nowMs);
    this.#seenMs = isWaiting ? nowMs : undefined;
    const windowMs = nowMs - this.#windowStartMs;
    if (windowMs < WINDOW_MS) return;
    if (this.#heldMs >= HELD_SHARE_MIN * windowMs && this.#commands >= COMMANDS_MIN) this.#onHeldUp(windowMs);
    this.#windowStartMs = nowMs;
    this.#heldMs = 0;
    this.#commands = 0;
  }
}
