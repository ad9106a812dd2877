// Simulated TCP connections: dialled, accepted, carrying frames in order, and closed with or without notice.
//
// Each side has its own view of a connection. A crash closes the crashed side at once. The other side learns
// of it after a short delay (FIN or RST), unless the host lost power, is partitioned, or the notification is
// lost. Frames in flight when a side closes may still arrive. No frame reaches a later process at the same
// address.

import type { Message, Path } from "../../../src/core/messages/message.ts";
import { isInProtocol, PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import { PROGRESS_MS } from "../../../src/core/shared/failover-timing.ts";
import type { NodeIdentity } from "../../../src/core/state-machine.ts";
import { Violation } from "../checkers/violation.ts";
import type { CheckedCodec, Frame, Role } from "./codec.ts";
import type { TraceDigest } from "./digest.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Network } from "./network.ts";
import type { ChargedProcess, Processors } from "./processors.ts";

/** A process at one end of connections. */
export interface Endpoint extends ChargedProcess {
  /** The name of the simulated machine that the process runs on. */
  readonly host: string;
  /** A node's member ID, or a client's name. Two hosts may claim the same member ID. */
  readonly id: string;
  readonly role: Role;
  /** The highest protocol that it announces. @default that of this build */
  readonly protocol?: number;
  /** Number of the process on this host: changes with every start. */
  readonly epoch: number;
  readonly isRunning: boolean;
  /** False while paused or stalled: nothing is accepted or read. */
  readonly isResponsive: boolean;
  /** The cluster ID; "" while unknown. Processes of different clusters refuse each other. */
  readonly clusterId: string;
  /** Returns the identity that a node presents in a handshake; `undefined` for a client. */
  introduce(): NodeIdentity | undefined;
  /** Reports that another node has contacted this one. A node without a cluster uses this for discovery. */
  called(by: NodeIdentity): void;
  /** Reports that a dialled node answered, but belongs to another cluster or to none. */
  met?(node: NodeIdentity): void;
  /** Whether this node, while it has no cluster, would join the given cluster. @default always */
  wouldJoin?(clusterId: string): boolean;
  /** A connection is ready for use. */
  opened(connection: Connection, side: SideIndex): void;
  /** No messages stand for a part of a large frame that has crossed the connection, in either direction. */
  received(connection: Connection, side: SideIndex, messages: readonly Message[]): void;
  /** The other side, or the network, closed it. */
  closed(connection: Connection, side: SideIndex): void;
}

/** A side of a connection: 0 dialled, and 1 accepted. */
export type SideIndex = 0 | 1;

export type DialFailure = "refused" | "timeout" | "mismatch";

interface Side {
  readonly endpoint: Endpoint;
  readonly epoch: number;
  isOpen: boolean;
  /** The earliest time at which this side's next frame may arrive, so that frames stay in order. */
  arrivesAfterMs: number;
  /** Frames that await retransmission after a network cut or packet loss, oldest first. */
  held: Frame[];
  heldBytes: number;
  retransmitMs: number;
}

export interface Connection {
  readonly id: number;
  readonly path: Path;
  readonly sides: readonly [Side, Side];
  /** What the handshake negotiated. */
  readonly protocol: number;
  /** The acceptor's cluster ID at the handshake. */
  readonly clusterId: string;
}

export interface HeldFrame {
  readonly source: string;
  readonly target: string;
  readonly messages: readonly Message[];
  deliver(): void;
}

/** How long a dial waits for an answer. */
const DIAL_TIMEOUT_MS = 1000;
/** The first TCP retransmission timeout. It doubles with each attempt, up to the maximum below. */
const RETRANSMIT_MS = 200;
const RETRANSMIT_MS_MAX = 10_000;
/** Bytes that may wait in one direction of a stuck connection; past it the connection breaks. */
const HELD_BYTES_MAX = 8 * 1024 * 1024;

export class Connections {
  /** Set by a scenario that charges for processor time. */
  processors: Processors | undefined;
  /**
   * Set to take the order of deliveries over from the network (`races/`). Returns whether it took the frame.
   */
  maybeHold: ((frame: HeldFrame) => boolean) | undefined;
  readonly #queue: EventQueue;
  readonly #network: Network;
  readonly #codec: CheckedCodec;
  readonly #digest: TraceDigest;
  readonly #listeners = new Map<string, Endpoint>();
  /** Hosts without power. A connection attempt to one of them times out instead of being refused. */
  readonly #silentHosts = new Set<string>();
  readonly #open = new Map<string, Set<Connection>>();
  #nextId = 1;

  constructor(parts: { queue: EventQueue; network: Network; codec: CheckedCodec; digest: TraceDigest }) {
    this.#queue = parts.queue;
    this.#network = parts.network;
    this.#codec = parts.codec;
    this.#digest = parts.digest;
  }

  listen(address: string, endpoint: Endpoint): void {
    this.#listeners.set(address, endpoint);
    this.#silentHosts.delete(endpoint.host);
  }

  /** Forgets an address that its host has given up for another one. */
  unlisten(address: string, endpoint: Endpoint): void {
    if (this.#listeners.get(address) === endpoint) this.#listeners.delete(address);
  }

  /**
   * The endpoint's host lost power: nothing there answers, not even with a refusal, until it listens again.
   */
  powerOff(endpoint: Endpoint): void {
    this.#silentHosts.add(endpoint.host);
  }

  /**
   * Opens a connection. Exactly one of the endpoint's `opened` and `onFailure` follows, unless the dialling
   * process ends first. `onOpen` comes right before `opened`.
   */
  dial(
    dialler: Endpoint,
    target: { address: string; path: Path },
    outcome: { onOpen: (connection: Connection) => void; onFailure: (why: DialFailure) => void },
  ): void {
    const { epoch } = dialler;
    const fail = (why: DialFailure, ms: number) => {
      this.#queue.after(ms, () => {
        if (dialler.epoch === epoch && dialler.isRunning) outcome.onFailure(why);
      });
    };
    // An address on which no process ever listened refuses the connection.
    const acceptor = this.#listeners.get(target.address);
    if (acceptor === undefined) {
      fail("refused", 1);
      return;
    }
    const there = () => this.#network.delayMs(dialler.host, acceptor.host, target.path);
    const back = () => this.#network.delayMs(acceptor.host, dialler.host, target.path);
    // Connecting takes two round trips: the TCP handshake, then Ringhold's own.
    const toMs = there() + back() + there();
    const backMs = back();
    this.#queue.after(toMs, () => {
      if (this.#network.isRejected(dialler.host, acceptor.host)) return fail("refused", backMs);
      if (!this.#network.isConnected(dialler.host, acceptor.host)) return fail("timeout", DIAL_TIMEOUT_MS);
      if (this.#silentHosts.has(acceptor.host)) return fail("timeout", DIAL_TIMEOUT_MS);
      if (!acceptor.isRunning || this.#listeners.get(target.address) !== acceptor) {
        return fail("refused", backMs);
      }
      if (this.#isFrozen(acceptor)) return fail("timeout", DIAL_TIMEOUT_MS);
      if (dialler.id === acceptor.id || !isSameCluster(dialler, acceptor)) {
        const by = dialler.introduce();
        const answering = acceptor.introduce();
        if (by !== undefined && dialler.id !== acceptor.id) {
          acceptor.called(by);
          this.#queue.after(
            backMs,
            () => dialler.epoch === epoch && dialler.isRunning && dialler.met?.(answering!),
          );
        }
        return fail("mismatch", backMs);
      }
      if (dialler.epoch !== epoch || !dialler.isRunning) return;
      const connection = this.#create(target.path, dialler, acceptor);
      const [here, peer] = connection.sides;
      const openMs = this.#queue.nowMs + backMs;
      peer.isOpen = true;
      peer.arrivesAfterMs = openMs;
      acceptor.opened(connection, 1);
      this.#queue.at(openMs, () => {
        if (dialler.epoch !== epoch || !dialler.isRunning) return;
        if (!peer.isOpen) return outcome.onFailure("mismatch");
        here.isOpen = true;
        outcome.onOpen(connection);
        dialler.opened(connection, 0);
      });
    });
  }

  /**
   * Connects to the address, exchanges identities and disconnects. `onAnswer` receives the other node's
   * identity, or `undefined` if there was no answer. It is not called if the calling process exits first.
   */
  call(
    caller: Endpoint,
    address: string,
    onAnswer: (who: NodeIdentity | undefined, isRefused: boolean) => void,
  ): void {
    const { epoch } = caller;
    const answer = (who: NodeIdentity | undefined, ms: number) => {
      this.#queue.after(ms, () => {
        if (caller.epoch === epoch && caller.isRunning)
          onAnswer(who, who === undefined && ms < DIAL_TIMEOUT_MS);
      });
    };
    const target = this.#listeners.get(address);
    if (target === undefined) {
      answer(undefined, 1);
      return;
    }
    const there = () => this.#network.delayMs(caller.host, target.host, "gossip");
    const back = this.#network.delayMs(target.host, caller.host, "gossip");
    this.#queue.after(there() + back + there(), () => {
      const isThere = target.isRunning && this.#listeners.get(address) === target;
      const isSilent = this.#silentHosts.has(target.host) || this.#isFrozen(target);
      if (isSilent || !this.#network.isConnected(caller.host, target.host))
        answer(undefined, DIAL_TIMEOUT_MS);
      else if (!isThere) answer(undefined, back);
      else {
        const who = target.introduce();
        const by = caller.introduce();
        if (by !== undefined && target !== caller) target.called(by);
        answer(who, back);
      }
    });
  }

  /** Sends one frame. Dropped when this side is closed. */
  send(connection: Connection, from: SideIndex, messages: readonly Message[]): void {
    const side = connection.sides[from];
    if (!side.isOpen) return;
    const added = messages.find((message) => !isInProtocol(message, connection.protocol));
    if (added !== undefined) {
      const text = `${this.#hosts(connection, from).join(" to ")}: "${added.kind}" in protocol ${connection.protocol}`;
      throw new Violation("no message of a later protocol", text);
    }
    const frame = this.#codec.encode(messages, connection.path, side.endpoint.role);
    if (this.maybeHold !== undefined) {
      const [source, target] = this.#hosts(connection, from);
      const deliver = () => this.#arrive(connection, from, frame);
      if (this.maybeHold({ source, target, messages, deliver })) return;
    }
    if (this.#network.profile.mode === "stream") this.#sendInOrder(connection, from, frame);
    else this.#sendLoosely(connection, from, frame);
  }

  /** Closes one side of the connection. The other side is notified, unless the network is cut. */
  close(connection: Connection, from: SideIndex): void {
    this.#closeSide(connection, from);
    this.#tellClosed(connection, from);
  }

  /** Resets every connection of a running process. Both sides are notified. */
  reset(endpoint: Endpoint): void {
    for (const connection of [...(this.#open.get(endpoint.host) ?? [])]) {
      const index: SideIndex = connection.sides[0].endpoint === endpoint ? 0 : 1;
      if (connection.sides[index].isOpen) this.#breakSide(connection, index);
    }
  }

  /** Closes the connections of an exited process. With `isSilent`, the other sides are not notified. */
  abandon(endpoint: Endpoint, isSilent: boolean): void {
    for (const connection of [...(this.#open.get(endpoint.host) ?? [])]) {
      for (const index of [0, 1] as const) {
        const side = connection.sides[index];
        if (side.endpoint !== endpoint || !side.isOpen) continue;
        this.#closeSide(connection, index);
        if (!isSilent) this.#tellClosed(connection, index);
      }
    }
  }

  #create(path: Path, dialler: Endpoint, acceptor: Endpoint): Connection {
    const connection: Connection = {
      id: this.#nextId++,
      path,
      sides: [newSide(dialler), newSide(acceptor)],
      protocol: Math.min(dialler.protocol ?? PROTOCOL_MAX, acceptor.protocol ?? PROTOCOL_MAX),
      clusterId: acceptor.clusterId,
    };
    for (const { endpoint } of connection.sides) {
      let open = this.#open.get(endpoint.host);
      if (open === undefined) {
        open = new Set();
        this.#open.set(endpoint.host, open);
      }
      open.add(connection);
    }
    return connection;
  }

  #closeSide(connection: Connection, index: SideIndex): void {
    const side = connection.sides[index];
    side.isOpen = false;
    side.held = [];
    side.heldBytes = 0;
    this.#open.get(side.endpoint.host)?.delete(connection);
  }

  /** Sends a FIN or RST to the other side. It takes one network delay, and is lost if the network is cut. */
  #tellClosed(connection: Connection, from: SideIndex): void {
    const to: SideIndex = from === 0 ? 1 : 0;
    const source = connection.sides[from].endpoint;
    const target = connection.sides[to];
    if (this.#network.isCut(source.host, target.endpoint.host)) return;
    // The close arrives after all frames that this side has sent, except those awaiting retransmission.
    const delayMs = this.#network.delayMs(source.host, target.endpoint.host, connection.path);
    const atMs = Math.max(this.#queue.nowMs + delayMs, connection.sides[from].arrivesAfterMs + 0.001);
    this.#queue.at(atMs, () => {
      if (!target.isOpen || !this.#isCurrent(target)) return;
      if (this.#network.isCut(source.host, target.endpoint.host)) return;
      this.#closeSide(connection, to);
      target.endpoint.closed(connection, to);
    });
  }

  #sendInOrder(connection: Connection, from: SideIndex, frame: Frame): void {
    const side = connection.sides[from];
    const [source, target] = this.#hosts(connection, from);
    const delayMs = this.#network.delayMs(source, target, connection.path);
    const size = () => this.#codec.sizeOf(frame);
    const firstByteMs = Math.max(this.#queue.nowMs + delayMs, side.arrivesAfterMs + 0.001);
    const atMs = firstByteMs + this.#network.transferMs(source, target, size);
    side.arrivesAfterMs = atMs;
    for (let ms = firstByteMs + PROGRESS_MS; ms < atMs; ms += PROGRESS_MS)
      this.#queue.at(ms, () => this.#reportProgress(connection));
    const isLost = this.#network.isLost(source, target, connection.path, size);
    this.#queue.at(atMs, () => {
      if (side.held.length === 0 && !isLost && !this.#network.isCut(source, target)) {
        this.#arrive(connection, from, frame);
        return;
      }
      // Queue the frame for retransmission, unless the sender has closed its socket.
      if (!side.isOpen) return;
      side.held.push(frame);
      side.heldBytes += size();
      if (side.heldBytes > HELD_BYTES_MAX) this.#breakSide(connection, from);
      else if (side.held.length === 1) this.#retransmitLater(connection, from);
    });
  }

  /** A process that is only working through a turn answers afterwards. */
  #isFrozen(endpoint: Endpoint): boolean {
    return !endpoint.isResponsive && this.processors?.isBusy(endpoint) !== true;
  }

  #reportProgress(connection: Connection): void {
    const isMoving =
      connection.sides.every(({ isOpen, endpoint }) => isOpen && endpoint.isResponsive) &&
      this.#network.isConnected(...this.#hosts(connection, 0));
    if (!isMoving) return;
    for (const index of [0, 1] as const) connection.sides[index].endpoint.received(connection, index, []);
  }

  #retransmitLater(connection: Connection, from: SideIndex): void {
    const side = connection.sides[from];
    const [source, target] = this.#hosts(connection, from);
    this.#queue.after(side.retransmitMs, () => {
      if (side.held.length === 0) return;
      const size = () => this.#codec.sizeOf(side.held[0]!);
      const isLost = this.#network.isLost(source, target, connection.path, size);
      if (isLost || this.#network.isCut(source, target)) {
        side.retransmitMs = Math.min(RETRANSMIT_MS_MAX, side.retransmitMs * 2);
        this.#retransmitLater(connection, from);
        return;
      }
      const frames = side.held;
      side.held = [];
      side.heldBytes = 0;
      side.retransmitMs = RETRANSMIT_MS;
      for (const frame of frames) this.#arrive(connection, from, frame);
    });
  }

  /** Aborts the connection and notifies both sides, after a send buffer overflow or an injected reset. */
  #breakSide(connection: Connection, index: SideIndex): void {
    const side = connection.sides[index];
    this.#closeSide(connection, index);
    this.#tellClosed(connection, index);
    side.endpoint.closed(connection, index);
  }

  #sendLoosely(connection: Connection, from: SideIndex, frame: Frame): void {
    const [source, target] = this.#hosts(connection, from);
    const copies = this.#network.isDuplicated(source, target, connection.path) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (this.#network.isLost(source, target, connection.path, () => this.#codec.sizeOf(frame))) continue;
      const delayMs = this.#network.delayMs(source, target, connection.path);
      // A frame must not arrive before the receiver knows of the connection.
      const atMs = Math.max(this.#queue.nowMs + delayMs, connection.sides[from].arrivesAfterMs + 0.001);
      this.#queue.at(atMs, () => {
        if (!this.#network.isCut(source, target)) this.#arrive(connection, from, frame);
      });
    }
  }

  #arrive(connection: Connection, from: SideIndex, frame: Frame): void {
    const to: SideIndex = from === 0 ? 1 : 0;
    const side = connection.sides[to];
    if (!this.#isCurrent(side)) {
      this.#answerReset(connection, to);
      return;
    }
    if (!side.isOpen) {
      this.#answerReset(connection, to);
      // In `datagram` mode, a frame between nodes is delivered even after the connection has closed, as if it
      // had been read just before.
      const isLate = this.#network.profile.mode === "datagram" && connection.path !== "client";
      if (!isLate) return;
    }
    this.#digest.addNumber(connection.id);
    this.#digest.addNumber(this.#queue.nowMs);
    if (frame.bytes !== undefined) this.#digest.addBytes(frame.bytes);
    const sender = connection.sides[from].endpoint.role;
    const messages = this.#codec.decode(frame, connection.path, sender);
    const deliver = () => side.endpoint.received(connection, to, messages);
    if (this.processors === undefined) deliver();
    else {
      const source = { connectionId: connection.id, isFromClient: sender === "client" };
      this.processors.receive(side.endpoint, { atMs: this.#queue.nowMs, messages, deliver, ...source });
    }
  }

  /** Answers a frame for an unknown connection with a RST, unless the host has no power. */
  #answerReset(connection: Connection, at: SideIndex): void {
    const { endpoint } = connection.sides[at];
    const from: SideIndex = at === 0 ? 1 : 0;
    if (connection.sides[from].isOpen && !this.#silentHosts.has(endpoint.host)) {
      this.#tellClosed(connection, at);
    }
  }

  #isCurrent(side: Side): boolean {
    return side.endpoint.isRunning && side.endpoint.epoch === side.epoch;
  }

  #hosts(connection: Connection, from: SideIndex): [string, string] {
    const to: SideIndex = from === 0 ? 1 : 0;
    return [connection.sides[from].endpoint.host, connection.sides[to].endpoint.host];
  }
}

function newSide(endpoint: Endpoint): Side {
  return {
    endpoint,
    epoch: endpoint.epoch,
    isOpen: false,
    arrivesAfterMs: 0,
    held: [],
    heldBytes: 0,
    retransmitMs: RETRANSMIT_MS,
  };
}

/**
 * The handshake's cluster check. The acceptor must have a cluster ID. The dialler must have the same one, or
 * have none and be willing to join.
 */
function isSameCluster(dialler: Endpoint, acceptor: Endpoint): boolean {
  if (acceptor.clusterId === "") return false;
  if (dialler.clusterId === "") return dialler.wouldJoin?.(acceptor.clusterId) ?? true;
  return dialler.clusterId === acceptor.clusterId;
}
