// Catch-up, the receiving side of hinted handoff. A node that was out of contact may have missed writes and
// does not know which. It must not serve reads alone until every other member has confirmed that it keeps no
// hints for it from before it asked.
//
// Out of contact means that the process stalled, that other members suspected it, or that a data link
// reconnected. Members reply at once, and are polled until their hints are drained. A reply to a request from
// before the interruption is ignored: it may have waited in a socket while this node was paused.
//
// A member may be unable to hand off its hints, because it is gone or they overflowed. Then the slots shared
// with it are flagged for anti-entropy.

import type { MemberId } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { CatchUpReply } from "../messages/replicas.ts";
import type { Now } from "../state-machine.ts";

const ASK_SPACING_MS = 50;
/** After a peer has been unreachable for this long, this node stops waiting for its hints. */
const UNREACHABLE_MS_MAX = 2_000;
/** How many of the latest catch-up requests to one member are remembered, to accept late replies. */
const REQUESTS_MAX = 64;

/** A member that may still hold writes that this node missed (hinted handoff). */
interface Pending {
  readonly sinceMs: number;
  /** The IDs of the most recent catch-up requests to this member. Replies to other IDs are ignored. */
  readonly requestIds: number[];
  askedMs: number;
}

export interface MissedWriteCatchUpParts {
  readonly view: ClusterView;
  readonly outbox: Outbox;
  readonly nextId: () => number;
  /** Schedules anti-entropy for all slots shared with a member that cannot hand off missed writes. */
  flagShared(member: MemberId): void;
  flagForRepair(slots: CatchUpReply["slots"]): void;
}

/** Polls the other members until each has handed off all the writes that this node missed. */
export class MissedWriteCatchUp {
  readonly #parts: MissedWriteCatchUpParts;
  readonly #pending = new Map<MemberId, Pending>();
  #sinceMs = 0;

  constructor(parts: MissedWriteCatchUpParts) {
    this.#parts = parts;
  }

  /** Whether this node may have missed writes. */
  get isBehind(): boolean {
    return this.#pending.size > 0;
  }

  /** Whether the member has yet to confirm that it has handed off all writes that this node missed. */
  isAsking(member: MemberId): boolean {
    return this.#pending.has(member);
  }

  /** Starts polling these members, except this node itself, for hints that they keep for this node. */
  begin(members: readonly MemberId[], now: Now): void {
    if (this.#pending.size === 0) this.#sinceMs = now.monoMs;
    for (const member of members) {
      if (member === this.#parts.view.self) continue;
      this.#pending.set(member, { sinceMs: now.monoMs, requestIds: [], askedMs: Number.NEGATIVE_INFINITY });
    }
    this.tick(now);
  }

  replied(from: MemberId, reply: CatchUpReply, now: Now): void {
    if (reply.slots.length > 0) this.#parts.flagForRepair(reply.slots);
    if (!reply.isDrained || this.#pending.get(from)?.requestIds.includes(reply.id) !== true) return;
    this.#stopAsking(from, now);
  }

  tick(now: Now): void {
    const { view, outbox, nextId } = this.#parts;
    for (const [member, state] of this.#pending) {
      if (!view.isMember(member)) {
        this.#stopAsking(member, now);
      } else if (view.isUsable(member)) {
        if (now.monoMs - state.askedMs < ASK_SPACING_MS) continue;
        state.askedMs = now.monoMs;
        const id = nextId();
        state.requestIds.push(id);
        if (state.requestIds.length > REQUESTS_MAX) state.requestIds.shift();
        outbox.peer(member, { kind: "catchUp", id });
      } else if (now.monoMs - state.sinceMs > UNREACHABLE_MS_MAX) {
        this.#parts.flagShared(member);
        this.#stopAsking(member, now);
      }
    }
  }

  #stopAsking(member: MemberId, now: Now): void {
    this.#pending.delete(member);
    if (this.#pending.size > 0) return;
    this.#parts.outbox.event({ type: "caughtUp", ms: Math.round(now.monoMs - this.#sinceMs) });
  }
}
