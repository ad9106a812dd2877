// Keeps one client's messages on a channel in order, without a round trip for each.
//
// Only the oldest unanswered message, the leader, is routed, queued and retried like other calls. The others
// follow it in order on the same connection. When the leader fails over, they are sent again behind it
// (go-back-N), and the nodes drop the duplicates.

import type { Now } from "../../../core/state-machine.ts";
import type { ClientEffect } from "../contract/state-machine-types.ts";
import { SHARE } from "../flow-control/congestion-window.ts";
import type { NodeLink } from "../links/node-link.ts";
import type { Call } from "./call.ts";

export interface PublishOrderPorts {
  /** Routes a call that has become the leader. */
  begin(call: Call, now: Now, out: ClientEffect[]): void;
  send(call: Call, link: NodeLink, now: Now, out: ClientEffect[]): void;
}

interface Channel {
  readonly name: string;
  /** The calls from the leader on, oldest first. */
  readonly calls: Call[];
  /** The followers that wait to be sent. */
  readonly held: Set<Call>;
  /** The connection on which the first `sentCount` calls were sent. */
  link: NodeLink | undefined;
  sentCount: number;
}

export class PublishOrder {
  readonly #ports: PublishOrderPorts;
  readonly #channels = new Map<string, Channel>();
  readonly #changed = new Set<Channel>();

  constructor(ports: PublishOrderPorts) {
    this.#ports = ports;
  }

  /** Records that a call needs an attempt. Returns true for a follower, which {@link flush} will send. */
  holds(call: Call): boolean {
    if (call.request.kind !== "post") return false;
    const name = call.request.key;
    const channel: Channel = this.#channels.get(name) ?? {
      name,
      calls: [],
      held: new Set(),
      link: undefined,
      sentCount: 0,
    };
    this.#channels.set(name, channel);
    this.#changed.add(channel);
    if (call.opSeq > (channel.calls.at(-1)?.opSeq ?? 0)) channel.calls.push(call);
    else channel.sentCount = 0;
    if (channel.calls[0] === call) return false;
    channel.held.add(call);
    return true;
  }

  /** Whether the call is a message behind an earlier one of its channel. */
  isFollower(call: Call): boolean {
    return (this.#channelOf(call)?.calls[0] ?? call) !== call;
  }

  /** Records that a call was settled or cancelled. */
  ended(call: Call): void {
    const channel = this.#channelOf(call);
    if (channel === undefined) return;
    channel.held.delete(call);
    this.#changed.add(channel);
  }

  /** Records that a call leaves its link's queue, so that its followers are sent with it. */
  dequeued(call: Call): void {
    const channel = this.#channelOf(call);
    if (channel !== undefined) this.#changed.add(channel);
  }

  /** Sends the messages whose turn has come. Call it after each input. */
  flush(now: Now, out: ClientEffect[]): void {
    if (this.#changed.size === 0) return;
    for (const channel of this.#changed) {
      this.#changed.delete(channel);
      const { calls } = channel;
      const endedCount = calls.findIndex((call) => !call.isSettled);
      const leader = calls[endedCount];
      if (leader === undefined) {
        this.#channels.delete(channel.name);
        continue;
      }
      calls.splice(0, endedCount);
      channel.sentCount = Math.max(0, channel.sentCount - endedCount);
      // Beginning a call marks its channel as changed, so this loop returns to it.
      if (channel.held.delete(leader)) this.#ports.begin(leader, now, out);
      else if (leader.current?.link.phase === "up") this.#follow(channel, leader.current.link, now, out);
    }
  }

  #follow(channel: Channel, link: NodeLink, now: Now, out: ClientEffect[]): void {
    if (channel.link !== link) channel.sentCount = 0;
    channel.link = link;
    for (; channel.sentCount < channel.calls.length; channel.sentCount++) {
      const call = channel.calls[channel.sentCount]!;
      if (call.isSettled || call.current?.link === link || now.monoMs >= call.deadlineMs) continue;
      if (!hasTurn(call, link, channel.sentCount)) return;
      channel.held.delete(call);
      this.#ports.send(call, link, now, out);
    }
  }

  #channelOf({ request }: Call): Channel | undefined {
    return request.kind === "post" ? this.#channels.get(request.key) : undefined;
  }
}

/**
 * Queued calls take every free place in the window. So a follower may exceed it if it is older than the
 * queued single calls. Bulk calls are always older, and leave a channel one share.
 */
function hasTurn(call: Call, { load }: NodeLink, sentCount: number): boolean {
  const bytes = load.weightOf(call.request);
  const queued = load.queue.oldestSingle;
  const mayExceed = queued === undefined ? sentCount < SHARE : call.id < queued.id;
  return (mayExceed && load.hasRoomAside(bytes)) || (queued === undefined && load.hasRoom(bytes));
}
