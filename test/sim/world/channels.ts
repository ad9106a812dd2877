// A node's links to its peers, modelled on server/links/peer-links.ts and server/links/peer-send-queue.ts. A
// connection is dialled on demand, messages wait for it for at most two seconds, and failed dials back off
// exponentially.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { isGossip } from "../../../src/core/messages/members.ts";
import type { Message, Path } from "../../../src/core/messages/message.ts";
import { isInProtocol } from "../../../src/core/messages/protocol.ts";
import type { LastRun } from "../../../src/core/shared/warm-start.ts";
import type { ClusterStanding } from "../../../src/core/state-machine.ts";
import type { Connection, Connections, Endpoint, SideIndex } from "./connections.ts";
import type { EventQueue } from "./event-queue.ts";

const WAITING_MAX = 1000;
const WAITING_MS_MAX = 2000;
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 2000;
/** A connection lost before this age counts as a failed attempt. */
const STABLE_MS_MIN = 1000;

/** The node at the other end of a connection, as it identified itself in the handshake. */
export interface Peer {
  readonly id: MemberId;
  readonly address: string;
  readonly generation: number;
  /** The peer's cluster ID when the connection opened; "" if it had no cluster. */
  readonly clusterId: string;
  readonly standing?: ClusterStanding | undefined;
  readonly isWarm?: boolean;
  readonly lastRun?: LastRun | undefined;
}

/** Where a frame goes: `to` is "" when only an address is known. */
export interface Destination {
  readonly to: MemberId | "";
  readonly address: string;
  readonly path: Path;
}

interface Channel {
  readonly to: MemberId | "";
  readonly path: Path;
  address: string;
  readonly links: Connection[];
  openedMs: number;
  waiting: { readonly message: Message; readonly sinceMs: number }[];
  isDialling: boolean;
  failures: number;
  retryAtMs: number;
  isRetrySet: boolean;
}

export interface ChannelsParts {
  readonly endpoint: Endpoint;
  readonly queue: EventQueue;
  readonly connections: Connections;
  readonly prng: Prng;
  /** Runs `work` now or, if the process is paused, when it resumes. */
  accept(work: () => void): void;
  /** Reports that a connection to the member has opened on this path, or that the last one has closed. */
  news(member: MemberId, path: "peer" | "gossip", isUp: boolean, protocol?: number, peer?: Peer): void;
  /** A dial to the member was refused. */
  refused(member: MemberId): void;
}

/** The outgoing connections and send queues of one node process. A restart discards them. */
export class Channels {
  readonly #parts: ChannelsParts;
  readonly #epoch: number;
  readonly #byName = new Map<string, Channel>();
  readonly #peers = new Map<number, Peer>();

  constructor(parts: ChannelsParts) {
    this.#parts = parts;
    this.#epoch = parts.endpoint.epoch;
  }

  /** Who is at the other end of an open connection. */
  peerOf(connection: Connection): Peer | undefined {
    return this.#peers.get(connection.id);
  }

  send(destination: Destination, messages: readonly Message[]): void {
    const channel = this.#sharedChannel(destination) ?? this.#channel(destination);
    channel.address = destination.address;
    const link = channel.links.at(-1);
    if (link !== undefined) {
      // Gossip relies on the link to withhold the steps of a ring change. Other senders must ask first.
      const sent = messages.filter((message) => !isGossip(message) || isInProtocol(message, link.protocol));
      if (sent.length > 0) this.#sendOn(link, sent);
      return;
    }
    const sinceMs = this.#parts.queue.nowMs;
    for (const message of messages) channel.waiting.push({ message, sinceMs });
    channel.waiting.splice(0, channel.waiting.length - WAITING_MAX);
    this.#dialSoon(channel);
  }

  /**
   * Registers a new connection, inbound or outbound. If two processes claim the same member ID, only the
   * connections to the later one are kept.
   */
  opened(connection: Connection, peer: Peer): void {
    const path = connection.path as "peer" | "gossip";
    const channel = this.#channel({ to: peer.id, address: peer.address, path });
    if (this.isLaterLinked(connection, peer)) {
      this.#parts.connections.close(connection, this.#sideOf(connection));
      return;
    }
    for (const link of [...channel.links]) {
      if (this.#peers.get(link.id)!.generation === peer.generation) continue;
      channel.links.splice(channel.links.indexOf(link), 1);
      this.#parts.connections.close(link, this.#sideOf(link));
    }
    this.#peers.set(connection.id, peer);
    channel.links.push(connection);
    channel.openedMs = this.#parts.queue.nowMs;
    this.#parts.news(peer.id, path, true, connection.protocol, peer);
    this.#flush(channel);
  }

  /** Whether a later process with the peer's name has a link on the connection's path. */
  isLaterLinked(connection: Connection, peer: Peer): boolean {
    const links = this.#byName.get(`${connection.path} ${peer.id}`)?.links ?? [];
    return links.some((link) => this.#peers.get(link.id)!.generation > peer.generation);
  }

  /** Handles a closed connection. */
  closed(connection: Connection): void {
    const peer = this.#peers.get(connection.id);
    if (peer === undefined) return;
    const path = connection.path as "peer" | "gossip";
    const channel = this.#channel({ to: peer.id, address: peer.address, path });
    const index = channel.links.indexOf(connection);
    if (index === -1) return;
    channel.links.splice(index, 1);
    if (channel.links.length > 0) return;
    if (this.#parts.queue.nowMs - channel.openedMs >= STABLE_MS_MIN) channel.failures = 0;
    else this.#backOff(channel);
    this.#parts.news(peer.id, path, false);
  }

  /** Closes the connections to the member on this path, and dials again at once. */
  redial(member: MemberId, path: "peer" | "gossip"): void {
    const shared = this.#sharedChannel({ to: member, address: "", path });
    const channel = this.#channel({ to: member, address: "", path });
    if (shared !== undefined) channel.address ||= shared.address;
    this.#cut(channel);
    if (channel.address !== "" && !channel.isDialling) this.#dial(channel);
  }

  /** Closes all connections, and drops all queued messages. */
  unlink(): void {
    for (const channel of this.#byName.values()) {
      channel.waiting = [];
      this.#cut(channel);
    }
  }

  /** Cuts the links to nodes of other clusters. */
  unlinkExcept(clusterId: string): void {
    for (const channel of this.#byName.values())
      if (channel.links.some(({ id }) => this.#peers.get(id)!.clusterId !== clusterId)) this.#cut(channel);
  }

  #cut(channel: Channel): void {
    const { connections, queue, accept } = this.#parts;
    for (const link of [...channel.links]) {
      connections.close(link, this.#sideOf(link));
      // Report the close in a separate event, so that the node is not re-entered during its current step.
      queue.after(0, () => {
        if (this.#isCurrent) accept(() => this.closed(link));
      });
    }
  }

  get #isCurrent(): boolean {
    const { endpoint } = this.#parts;
    return endpoint.isRunning && endpoint.epoch === this.#epoch;
  }

  #channel({ to, address, path }: Destination): Channel {
    const name = `${path} ${to === "" ? `@${address}` : to}`;
    let channel = this.#byName.get(name);
    if (channel === undefined) {
      channel = {
        to,
        path,
        address,
        links: [],
        openedMs: 0,
        waiting: [],
        isDialling: false,
        failures: 0,
        retryAtMs: 0,
        isRetrySet: false,
      };
      this.#byName.set(name, channel);
    }
    return channel;
  }

  /** Returns the data channel if gossip should use it, because gossip has no connection of its own. */
  #sharedChannel(destination: Destination): Channel | undefined {
    if (destination.path !== "gossip" || this.#channel(destination).links.length > 0) return undefined;
    const data = this.#channel({ ...destination, path: "peer" });
    return data.links.length > 0 ? data : undefined;
  }

  #dialSoon(channel: Channel): void {
    const { queue, accept } = this.#parts;
    if (channel.isDialling || channel.isRetrySet) return;
    if (channel.retryAtMs <= queue.nowMs) {
      this.#dial(channel);
      return;
    }
    channel.isRetrySet = true;
    queue.at(channel.retryAtMs, () => {
      if (!this.#isCurrent) return;
      accept(() => {
        channel.isRetrySet = false;
        this.#dropOld(channel);
        const isNeeded = channel.waiting.length > 0 && channel.links.length === 0;
        if (isNeeded && !channel.isDialling) this.#dial(channel);
      });
    });
  }

  #dial(channel: Channel): void {
    const { connections, endpoint, accept } = this.#parts;
    channel.isDialling = true;
    const failed = () => {
      channel.isDialling = false;
      this.#backOff(channel);
      this.#dropOld(channel);
      if (channel.waiting.length > 0 && channel.links.length === 0) this.#dialSoon(channel);
    };
    connections.dial(
      endpoint,
      { address: channel.address, path: channel.path },
      {
        onFailure: (why) => {
          if (!this.#isCurrent) return;
          accept(() => {
            if (why === "refused" && channel.to !== "") this.#parts.refused(channel.to);
            failed();
          });
        },
        onOpen: (connection) => {
          if (!this.#isCurrent) return;
          accept(() => {
            channel.isDialling = false;
            const peer = connection.sides[1].endpoint.id as MemberId;
            if (channel.to !== "" && channel.to !== peer) failed();
            // A seed node was dialled by address only. Its ID is now known, so requeue its messages under the
            // ID.
            else if (channel.to === "") this.#handOver(channel, peer);
          });
        },
      },
    );
  }

  /** Moves the messages queued for an address to the channel of the member that answered there. */
  #handOver(channel: Channel, peer: MemberId): void {
    const named = this.#channel({ to: peer, address: channel.address, path: channel.path });
    named.waiting.push(...channel.waiting.splice(0));
  }

  #flush(channel: Channel): void {
    const link = channel.links.at(-1);
    this.#dropOld(channel);
    const waiting = channel.waiting.splice(0).map(({ message }) => message);
    // The member may have been rolled back since these were queued.
    const messages = waiting.filter((message) => link !== undefined && isInProtocol(message, link.protocol));
    if (link !== undefined && messages.length > 0) this.#sendOn(link, messages);
  }

  #sendOn(link: Connection, messages: readonly Message[]): void {
    this.#parts.connections.send(link, this.#sideOf(link), messages);
  }

  #dropOld(channel: Channel): void {
    const { nowMs } = this.#parts.queue;
    channel.waiting = channel.waiting.filter(({ sinceMs }) => nowMs - sinceMs <= WAITING_MS_MAX);
  }

  #backOff(channel: Channel): void {
    const { queue, prng } = this.#parts;
    const backoffMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(20, channel.failures));
    channel.retryAtMs = queue.nowMs + backoffMs * (0.5 + prng.float() / 2);
    channel.failures++;
  }

  #sideOf(connection: Connection): SideIndex {
    return connection.sides[0].endpoint === this.#parts.endpoint ? 0 : 1;
  }
}
