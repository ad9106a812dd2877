// When a link is next dialled or pinged, and why it last failed. `connection-pool.ts` changes these fields.

import type { ErrorCode } from "../../../base/errors.ts";

/** Why the last connection to an address failed. */
export interface LinkFailure {
  readonly code: ErrorCode;
  readonly reason: string;
}

export class DialState {
  /** Whether the link is kept open even when no call needs it. */
  isPersistent = false;
  /** When the link's next action is due: a dial, a dial's timeout, or a heartbeat, by the link's phase. */
  nextMs: number;
  /** Upper bound of the next pause before dialling. */
  backoffMs: number;
  dialledMs = Number.NEGATIVE_INFINITY;
  failedMs = Number.NEGATIVE_INFINITY;
  failure: LinkFailure | undefined;
  pingedMs = Number.NEGATIVE_INFINITY;
  leaseGrantedMs = Number.NEGATIVE_INFINITY;
  /** Whether the client is skipping heartbeats on this idle link. If so, the node's silence is no failure. */
  isResting = false;

  constructor(nextMs: number, backoffMs: number) {
    this.nextMs = nextMs;
    this.backoffMs = backoffMs;
  }
}
