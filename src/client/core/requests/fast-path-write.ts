// The state of one fast-path write (fast-path-writes.ts): which replicas were sent it, and what each has
// answered. Sets of replicas are bit masks, by index in `links`.

import { majorityOf } from "../../../core/cluster/cluster-view.ts";
import type { Entry } from "../../../core/messages/values.ts";
import { FAST_PATH_MS } from "../../../core/shared/failover-timing.ts";
import type { ClientInput } from "../contract/state-machine-types.ts";
import { ATTEMPT_BYTES, costOf } from "../flow-control/link-load.ts";
import type { NodeLink } from "../links/node-link.ts";

/** The bit of the key's first replica. */
export const FIRST = 1;

const NO_LINKS: readonly NodeLink[] = [];

export type SetInput = Extract<ClientInput, { kind: "call" }>;

/** A `set` sent straight to all replicas. It is kept until the last replica answers or times out. */
export class FastPathWrite {
  readonly input: SetInput;
  readonly entry: Entry;
  readonly bytes: number;
  readonly cost: number;
  /** When the call began, which may have been queued since. */
  startMs: number;
  readonly sentMs: number;
  /** When the client stops waiting for acks. */
  readonly endMs: number;
  /** Changes only when the caller extends the deadline. */
  deadlineMs: number;
  /** When the write is next checked: because it is overdue, or is to be sent again. */
  checkMs: number;
  /** The request ID of the latest round. */
  id = 0;
  /** The connections to the key's replicas in that round, in ring order. */
  links = NO_LINKS;
  waiting = 0;
  stored = 0;
  /** The in-sync replicas among those that stored the write. */
  counted = 0;
  refused = 0;
  /** A replica that stored the write in an earlier round. */
  earlierHolder: NodeLink | undefined;
  /** Whether every answer so far is one that a ring change explains. */
  mayResend = true;
  /** The caller has its result, or the write was handed to a coordinator. */
  isSettled = false;
  /** A replica rejected the write with an error that every other node would return too. */
  isDenied = false;
  /** A replica rejected the write because of another write of the key. */
  hasConflict = false;

  constructor(input: SetInput, entry: Entry, nowMs: number) {
    this.input = input;
    this.entry = entry;
    this.bytes = ATTEMPT_BYTES + (entry.value?.length ?? 0);
    this.cost = costOf(this.bytes, false);
    this.startMs = nowMs;
    this.sentMs = nowMs;
    this.endMs = Math.min(input.deadlineMs, nowMs + FAST_PATH_MS);
    this.deadlineMs = input.deadlineMs;
    this.checkMs = this.endMs;
  }

  /** Forgets the answers so far, because a quorum must share one ring. */
  beginRound(id: number, links: readonly NodeLink[]): void {
    if (this.stored !== 0) this.earlierHolder = this.linksIn(this.stored)[0];
    this.id = id;
    this.links = links;
    this.waiting = this.all;
    this.stored = 0;
    this.counted = 0;
    this.refused = 0;
  }

  get opSeq(): number {
    return this.entry.opSeq;
  }

  get all(): number {
    return (1 << this.links.length) - 1;
  }

  /** Whether the write can be forgotten: it succeeded or was passed to a coordinator, and no ack is due. */
  get isOver(): boolean {
    return this.isSettled && this.waiting === 0;
  }

  /** Whether a majority of in-sync replicas has the write, and so does the first replica, in sync or not. */
  get isAcknowledged(): boolean {
    return this.#succeedsWith(0);
  }

  /** Whether the acks that are still due can complete this round. */
  get maySucceed(): boolean {
    return this.#succeedsWith(this.waiting);
  }

  #succeedsWith(furtherAcks: number): boolean {
    const bits = this.counted | furtherAcks;
    // There are at most three replicas.
    const count = (bits & 1) + ((bits >> 1) & 1) + (bits >> 2);
    return ((this.stored | furtherAcks) & FIRST) !== 0 && count >= majorityOf(this.links.length);
  }

  /** The link's bit; 0 if the latest round was not sent on the link. */
  bitOf(link: NodeLink): number {
    const index = this.links.indexOf(link);
    return index < 0 ? 0 : 1 << index;
  }

  linksIn(bits: number): readonly NodeLink[] {
    return this.links.filter((_, index) => (bits & (1 << index)) !== 0);
  }

  outcomes(): readonly (readonly [NodeLink, "stored" | "refused" | "no answer"])[] {
    return this.links.map((link, index) => {
      const bit = 1 << index;
      const isRefused = (this.refused & bit) !== 0;
      return [link, isRefused ? "refused" : (this.stored & bit) !== 0 ? "stored" : "no answer"];
    });
  }
}
