// The reading side of feeds: follows one topic across the cluster, through failures and ring changes. SDK
// clients and the Redis server both use it.
//
// The follower opens a feed on each node that matters: one node for a channel, the replicas for a key, and
// all members for a prefix. It skips members that are unhealthy or have failed a poll. Together these feeds
// are a *session*. If one feed is lost, or the ring or the skipped members change, a new session replaces it.
//
// Invariants:
// 1. Every session after the first begins with a gap, reported once all its feeds are open. What the
//    application reads after the gap is therefore kept current by the events that follow.
// 2. No item of a session is reported after the next session has begun.
// 3. A member that is healthy but unreachable from here may acknowledge writes unseen, for any length of
//    time. So each failed probe of such a member also reports a gap.

import { slotOfKey } from "../../base/hash.ts";
import type { MemberId } from "../../base/ids.ts";
import {
  type FeedItem,
  type FeedPlan,
  GAP,
  type PollReply,
  type PollRequest,
  type Topic,
} from "../messages/feeds.ts";
import type { Ring } from "../ring/ring.ts";

/** The interval at which the owner must call {@link Follower.tick}. */
export const FOLLOWER_TICK_MS = 100;
/** A member that has failed a poll is probed after this many ticks. */
const PROBE_TICKS = 10;
/** How long a node may hold a read that has no item. Connection heartbeats detect a silent node sooner. */
const WAIT_MS = 5_000;
/** How long a poll may take, beyond its wait. */
const ANSWER_MS_MAX = 2_000;

export type Poll = Omit<PollRequest, "id">;

export interface FollowerPorts {
  ring(): Ring | undefined;
  isHealthy(member: MemberId): boolean;
  /** Returns a feed number above 0 that this process has not used. */
  nextFeed(): number;
  /**
   * Sends the poll, and later calls `then` with the reply, or with `undefined` if there is none within the
   * timeout. Returns a function that stops waiting.
   */
  ask(to: Addressee, poll: Poll, then: (reply: PollReply | undefined) => void): () => void;
}

export interface Addressee {
  readonly member: MemberId;
  readonly timeoutMs: number;
}

export interface FollowerListener {
  /** Called when all feeds of a session are open. */
  opened(): void;
  items(items: readonly FeedItem[]): void;
  /** Called when a node refuses a feed. The follower tries again at each tick until it is stopped. */
  refused(status: "unsupported" | "full"): void;
}

interface Session {
  readonly plan: FeedPlan;
  readonly members: readonly MemberId[];
  readonly feed: number;
  /** Cancels the poll in flight to each member. */
  readonly cancels: Map<MemberId, () => void>;
  /** The number of feeds that are not open yet. */
  opening: number;
}

/** A member that has failed a poll, and is skipped until it answers a probe. */
interface Failed {
  ticks: number;
  cancelProbe: (() => void) | undefined;
}

export class Follower {
  readonly #topic: Topic;
  readonly #ports: FollowerPorts;
  readonly #listener: FollowerListener;
  readonly #failed = new Map<MemberId, Failed>();
  #session: Session | undefined;
  #isGapDue = false;
  #isStopped = false;

  /** Sends nothing before the first {@link tick}. */
  constructor(topic: Topic, ports: FollowerPorts, listener: FollowerListener) {
    this.#topic = topic;
    this.#ports = ports;
    this.#listener = listener;
  }

  /** Begins a session if there is none that fits the cluster, and probes failed members. */
  tick(): void {
    this.#review();
    for (const [member, failed] of this.#failed) {
      if (this.#ports.ring()?.has(member) !== true) this.#forgetFailure(member);
      else if (++failed.ticks >= PROBE_TICKS) this.#maybeProbe(member, failed);
    }
  }

  /** Makes the first session begin with a gap too, because the application did not wait for it. */
  markLate(): void {
    this.#isGapDue = true;
  }

  /** Closes the feeds. The listener is not called again. */
  stop(): void {
    this.#isStopped = true;
    this.#endSession();
    for (const member of this.#failed.keys()) this.#forgetFailure(member);
  }

  #review(): void {
    const ring = this.#ports.ring();
    if (this.#isStopped || ring === undefined) return;
    const { type, name } = this.#topic;
    const isUsable = (member: MemberId): boolean =>
      ring.has(member) && this.#ports.isHealthy(member) && !this.#failed.has(member);
    const session = this.#session;
    // A subscription stays on its node for as long as it can, because a move may lose messages.
    if (type === "channel" && session?.members.every(isUsable) === true) return;
    const all = (): MemberId[] => ring.members.map(({ id }) => id);
    const replicas = ring.preferenceList(slotOfKey(name));
    const candidates = type === "key" ? replicas : type === "channel" ? [...replicas, ...all()] : all();
    const members = candidates.filter(isUsable).slice(0, type === "channel" ? 1 : undefined);
    if (session?.plan.ringId === ring.id && session.members.join() === members.join()) return;
    this.#endSession();
    const skipped = type === "channel" ? [] : candidates.filter((member) => !isUsable(member));
    if (members.length > 0) this.#beginSession({ type, name, ringId: ring.id, skipped }, members);
  }

  #beginSession(plan: FeedPlan, members: readonly MemberId[]): void {
    const feed = this.#ports.nextFeed();
    const session: Session = { plan, members, feed, cancels: new Map(), opening: members.length };
    this.#session = session;
    for (const member of members) {
      this.#ask(session, member, { ...pollOf("open", feed), plan }, () => {
        if (--session.opening === 0) this.#opened(session);
      });
    }
  }

  #opened(session: Session): void {
    for (const member of session.members) this.#read(session, member, 0);
    if (this.#isGapDue) this.#listener.items([GAP]);
    this.#isGapDue = true;
    if (!this.#isStopped) this.#listener.opened();
  }

  #read(session: Session, member: MemberId, seq: number): void {
    this.#ask(session, member, { ...pollOf("read", session.feed), seq, waitMs: WAIT_MS }, (items) => {
      this.#read(session, member, seq + 1);
      if (items.length > 0) this.#listener.items(items);
    });
  }

  /** Sends a poll of the session. `then` is called if it succeeds; any other result ends the session. */
  #ask(session: Session, member: MemberId, poll: Poll, then: (items: readonly FeedItem[]) => void): void {
    const cancel = this.#ports.ask({ member, timeoutMs: poll.waitMs + ANSWER_MS_MAX }, poll, (reply) => {
      if (this.#session !== session) return;
      if (reply?.status === "ok") {
        then(reply.items);
        return;
      }
      this.#endSession();
      if (reply === undefined) {
        this.#failed.set(member, { ticks: 0, cancelProbe: undefined });
        this.#review();
      } else if (reply.status !== "lost") {
        this.#listener.refused(reply.status);
      }
    });
    session.cancels.set(member, cancel);
  }

  #endSession(): void {
    const session = this.#session;
    this.#session = undefined;
    if (session === undefined) return;
    for (const [member, cancel] of session.cancels) {
      cancel();
      // Do not wait for the reply: a node that misses the request closes the feed when it is idle.
      this.#ports.ask({ member, timeoutMs: ANSWER_MS_MAX }, pollOf("close", session.feed), () => {})();
    }
  }

  /** Checks whether a failed member answers again, with a request that has no effect. */
  #maybeProbe(member: MemberId, failed: Failed): void {
    if (failed.cancelProbe !== undefined || !this.#ports.isHealthy(member)) return;
    failed.cancelProbe = this.#ports.ask(
      { member, timeoutMs: ANSWER_MS_MAX },
      pollOf("close", 0),
      (reply) => {
        if (this.#failed.get(member) !== failed) return;
        if (reply !== undefined) {
          this.#failed.delete(member);
          return;
        }
        this.#failed.set(member, { ticks: 0, cancelProbe: undefined });
        const isSkipped = this.#session?.opening === 0 && this.#session.plan.skipped.includes(member);
        if (isSkipped && this.#ports.isHealthy(member)) this.#listener.items([GAP]);
      },
    );
  }

  #forgetFailure(member: MemberId): void {
    this.#failed.get(member)?.cancelProbe?.();
    this.#failed.delete(member);
  }
}

function pollOf(action: Poll["action"], feed: number): Poll {
  return { kind: "poll", action, feed, plan: undefined, seq: 0, waitMs: 0 };
}
