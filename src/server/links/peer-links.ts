// The links between this node and the other members: who is connected on which path, and which link a send
// takes.
//
// Invariants:
// 1. A link belongs to the member that proved its identity in the handshake. Whatever arrives on it is from
//    that member, whatever a field of a message says, and nothing for another member is ever sent on it.
// 2. The core is told `isUp` whenever a link of a member and path opens, and not `isUp` when the last one
//    closes; when a newer process of the member connects, it is told both, because what was under way with
//    the older one is lost.
// 3. A link that stands on a proof which is not valid any more is replaced: by a new one first, where the
//    other side can prove what is valid.
// 4. No message passes a link whose ends do not share a genesis id. A node that does not know its cluster yet
//    learns it with the table of a node that it dialled itself, never from one that dials it: the core hears
//    who called, and looks for itself.
//
// Gossip has a link of its own, so that probes need not wait behind data. Most pairs of a large cluster have
// hardly any: there it goes along on the link for data, until something waits on that one, or the membership
// finds it silent. From then on the pair has two.

import { assert } from "../../base/assert.ts";
import { CacheError } from "../../base/errors.ts";
import { isMemberId, type MemberId } from "../../base/ids.ts";
import type { NodeEvent } from "../../core/events.ts";
import type { Input, Introduction } from "../../core/machine.ts";
import { isGossip } from "../../core/messages/members.ts";
import type { Message, PeerMessage } from "../../core/messages/message.ts";
import type { About, ReportMessage, Secrets } from "../../core/messages/nodes.ts";
import type { RedisServerMessage } from "../../core/messages/redis-server.ts";
import type { Failure } from "../../core/messages/replies.ts";
import type { Access, Link, LinkHandlers } from "../../io/link.ts";
import { setTimeout } from "../../io/timers.ts";
import { FORMATION, IS_WARM, ONE_LINK } from "../../wire/handshake.ts";
import type { SendEffect } from "../driver.ts";
import { Channel, mayReceive, type NodeMessage } from "./channel.ts";

/** The paths between nodes. */
export type NodePath = "peer" | "gossip";

/**
 * Members (or seeds) remembered per path, connected ones excepted; past it those with nothing under way are
 * forgotten.
 */
const CHANNELS_MAX = 1_024;
/** Links kept open with one member on one path. Both sides may dial at once; past it the oldest is cut. */
const LINKS_MAX = 4;

/**
 * How long a link that is to be replaced is kept for what is under way on it, and for the new one to open.
 */
const RENEW_MS = 3_000;

/** Gossip does not go along where more bytes than that wait for the system to take them. */
const CROWDED_BYTES = 64 * 1024;

/** What the links need from the rest of the shell. */
export interface PeerLinksPorts {
  /** This node: its id, boot number, and the genesis id, "" while unknown. */
  self(): { readonly id: MemberId; readonly generation: number; readonly genesisId: string };
  /**
   * Opens a link; `onLink` is called once, before any message is delivered. Rejects with a reason for people.
   * `ip`: the one to take of the addresses that the name has.
   */
  dial(address: string, path: NodePath, onLink: (link: Link) => LinkHandlers, ip?: string): Promise<unknown>;
  /** Must carry the input out at once, unless it is called within a step. */
  feed(input: Input): void;
  onEvent(event: NodeEvent): void;
  nowMs(): number;
  random(): number;
  /** Messages given up before they were sent. */
  onDropped(count: number): void;
  /** For the log: a link came, went, or was turned away. */
  trace(text: "link opened" | "link closed" | "link turned away", facts: object): void;
  /** The answer to a request that came while this node was stopping. */
  refusal(requestId: number): Failure;
}

/** See the top of the file. */
export class PeerLinks {
  readonly #ports: PeerLinksPorts;
  /** By path, then by member. */
  readonly #members: Record<NodePath, Map<MemberId, Channel>> = { peer: new Map(), gossip: new Map() };
  #isDraining = false;
  #isClosed = false;

  constructor(ports: PeerLinksPorts) {
    this.#ports = ports;
  }

  /** Carries out a `send`: at once when a link is open, otherwise when one is, or never. */
  send(effect: SendEffect): void {
    if (this.#isClosed) return;
    const { to, address, path, message } = effect;
    const goesAlong = path === "gossip" && this.#sharedLink(to) !== undefined;
    this.#memberChannel(goesAlong ? "peer" : path, to).send(message, address);
  }

  /** The link for data to the member, where gossip may go along on it; `undefined` where it has its own. */
  #sharedLink(member: MemberId): Link | undefined {
    const link = this.#members.peer.get(member)?.link;
    if (link === undefined || this.#members.gossip.get(member)?.link !== undefined) return undefined;
    return link.remote.capabilities.includes(ONE_LINK) && link.bufferedBytes < CROWDED_BYTES
      ? link
      : undefined;
  }

  /**
   * Says it on an open link to the member. False when there is none, or when the member is of a version that
   * does not know such messages.
   */
  tell(member: MemberId, message: RedisServerMessage | ReportMessage | Secrets | About): boolean {
    const link = this.#members.peer.get(member)?.link;
    if (this.#isClosed || link === undefined || !mayReceive(link, message)) return false;
    link.send(message);
    return true;
  }

  /**
   * Carries out a `redial`: cuts what is open and dials again. Shared links are left for gossip, and not cut.
   */
  redial(member: MemberId, path: NodePath): void {
    const shared = path === "gossip" ? this.#sharedLink(member) : undefined;
    if (shared !== undefined && !this.#isClosed) {
      this.#memberChannel("gossip", member).dialNow(shared.remote.address);
      return;
    }
    const channel = this.#members[path].get(member);
    if (channel === undefined || this.#isClosed) return;
    for (const link of [...channel.links]) this.#cut(link, "silent");
    channel.dialNow();
  }

  /** Carries out an `unlink`: what links and channels know of the others holds no more. */
  unlink(): void {
    const links = this.#allLinks();
    for (const channels of Object.values(this.#members)) {
      for (const channel of channels.values()) channel.close();
    }
    for (const link of links) this.#cut(link, "its cluster is over");
    for (const channels of Object.values(this.#members)) channels.clear();
  }

  /**
   * Calls whoever is at an address, and opens a link for gossip where both are of one cluster, or this node
   * knows none. Resolves to who answered.
   *
   * @throws {CacheError} when nobody does, or somebody who does not belong here
   */
  async meet(address: string, ip: string): Promise<Introduction> {
    let objection: Objection | undefined;
    let met: Introduction | undefined;
    const onLink = (link: Link): LinkHandlers => {
      met = introductionOf(link);
      objection = this.#objection(link, true);
      return objection === undefined ? this.#open(link) : this.#turnAway(link, objection);
    };
    await this.#ports.dial(address, "gossip", onLink, ip);
    if (objection !== undefined && objection !== CLUSTERLESS)
      throw new CacheError(objection.code, `${address} ${objection.reason}`);
    assert(met !== undefined, "a link was opened");
    return met;
  }

  /** Takes a link that another node opened. */
  accept(link: Link): LinkHandlers {
    const objection = this.#objection(link, false);
    // Before the other side can do anything with the answer: membership/formation.ts relies on that.
    if (objection === TOO_EARLY) this.#ports.feed({ kind: "called", by: introductionOf(link) });
    return objection === undefined ? this.#open(link) : this.#turnAway(link, objection);
  }

  /** From now on requests that other nodes hand on are refused; everything else goes on. */
  drain(): void {
    this.#isDraining = true;
  }

  /** Says something to every member that a data link is open to and that knows such messages. */
  tellAll(message: Secrets): void {
    for (const member of this.#members.peer.keys()) this.tell(member, message);
  }

  /** Replaces the links whose other side has proved nothing that is valid now. */
  renew(isValid: (access: Access) => boolean): void {
    const stale = this.#allLinks().filter(({ remote }) => !isValid(remote.access));
    for (const { path, remote } of stale) {
      const channel = this.#members[path as NodePath].get(remote.id as MemberId);
      if (channel?.links.every((link) => stale.includes(link)) === true) channel.dialNow();
    }
    if (stale.length === 0) return;
    const timer = setTimeout(() => {
      for (const link of stale) {
        this.#forget(link);
        link.close();
      }
    }, RENEW_MS);
    timer.unref();
  }

  /** Links open on both paths. */
  get openCount(): number {
    return this.#allLinks().length;
  }

  /** Sends what the links have queued, then closes them all and dials no more. */
  close(): void {
    this.#isClosed = true;
    const links = this.#allLinks();
    for (const path of ["peer", "gossip"] as const) {
      for (const channel of this.#members[path].values()) channel.close();
    }
    for (const link of links) link.close();
  }

  #allLinks(): readonly Link[] {
    return [...this.#members.peer.values(), ...this.#members.gossip.values()].flatMap(({ links }) => links);
  }

  #memberChannel(path: NodePath, member: MemberId): Channel {
    const channels = this.#members[path];
    const known = channels.get(member);
    if (known !== undefined) return known;
    if (channels.size >= CHANNELS_MAX) {
      for (const [other, { isIdle }] of channels) if (isIdle) channels.delete(other);
    }
    const { nowMs, random, onDropped } = this.#ports;
    const channel = new Channel({
      dial: (address) => this.#dial(address, path, member),
      onUnknown: (message) => this.#sendBack(member, message),
      ...{ nowMs, random, onDropped },
    });
    channels.set(member, channel);
    return channel;
  }

  /**
   * A request that the member's version does not know: it has certainly not been done, and another node may
   * do it.
   */
  #sendBack(member: MemberId, message: NodeMessage): void {
    if (message.kind !== "forward") return;
    const { id, request } = message;
    const text = `Node ${member} is of an older version, which does not know this request`;
    const reply: Failure = {
      kind: "failed",
      id: request.id,
      code: "ERR_UNREACHABLE",
      message: text,
      applied: "no",
      elsewhere: true,
    };
    this.#ports.feed({ kind: "peer", from: member, message: { kind: "forwarded", id, reply } });
  }

  async #dial(address: string, path: NodePath, member: MemberId): Promise<void> {
    let objection: Objection | undefined;
    await this.#ports.dial(address, path, (link) => {
      objection = this.#objection(link, true);
      if (objection !== undefined) return this.#turnAway(link, objection);
      // The link is good for whom it reached, but not for what was to be said to `member`.
      if (link.remote.id !== member) objection = later(`is member ${link.remote.id} now`);
      return this.#open(link);
    });
    if (objection !== undefined) throw new CacheError(objection.code, `${address} ${objection.reason}`);
  }

  /** What speaks against using a link; `undefined` for nothing. */
  #objection(link: Link, isDialled: boolean): Objection | undefined {
    const { id, generation, genesisId, address } = link.remote;
    const self = this.#ports.self();
    if (this.#isClosed) return later("came while this node was stopping");
    if (!isMemberId(id)) return never("is not a node");
    if (id === self.id) {
      if (generation === self.generation) return never("is this node itself");
      this.#ports.onEvent({ type: "duplicateId", member: id, address });
      return never(`is another process with this node's name, ${id}: names must differ`);
    }
    if (self.genesisId === "" && !isDialled) return TOO_EARLY;
    if (genesisId === "" && isDialled) return CLUSTERLESS;
    if (self.genesisId !== "" && genesisId !== "" && genesisId !== self.genesisId) {
      return never(`belongs to another cluster (genesis ${genesisId}, here ${self.genesisId})`);
    }
    const current = this.#members[link.path as NodePath].get(id)?.link;
    if (current !== undefined && current.remote.generation > generation) {
      return later(`is an older process of ${id} than the one connected`);
    }
    return undefined;
  }

  #turnAway(link: Link, { reason }: Objection): LinkHandlers {
    this.#ports.trace("link turned away", { ...describe(link), reason });
    link.terminate(reason);
    return IGNORE;
  }

  #open(link: Link): LinkHandlers {
    const path = link.path as NodePath;
    const member = link.remote.id as MemberId;
    const channel = this.#memberChannel(path, member);
    const kept = channel.links.filter(({ remote }) => remote.generation === link.remote.generation);
    const kicked = channel.links.filter((other) => !kept.includes(other));
    kicked.push(...kept.slice(0, Math.max(0, kept.length - LINKS_MAX + 1)));
    for (const other of kicked) this.#cut(other, "replaced by a newer connection");
    this.#ports.trace("link opened", describe(link));
    channel.add(link);
    const { address, capabilities } = link.remote;
    this.#ports.feed({ kind: "link", member, path, isUp: true, address, capabilities });
    channel.flush();
    return {
      onMessages: (messages) => this.#receive(link, messages),
      onClose: (reason) => {
        this.#ports.trace("link closed", { ...describe(link), reason });
        this.#forget(link);
      },
      onOversized: () => this.#ports.onDropped(1),
    };
  }

  #receive(link: Link, messages: readonly Message[]): void {
    const { feed } = this.#ports;
    const { id, address: fromAddress } = link.remote;
    const from = id as MemberId;
    if (!this.#isOfCluster(link, messages)) return;
    const taken = this.#isDraining ? this.#refuseForwards(link, messages) : messages;
    for (let start = 0; start < taken.length; ) {
      const first = taken[start]!;
      let end = start + 1;
      if (isGossip(first)) {
        feed({ kind: "gossip", from, fromAddress, message: first });
        start = end;
        continue;
      }
      // The wire lets nothing else pass between nodes. What is not for the core comes one by one, so that it
      // can be told apart.
      const data = taken as readonly PeerMessage[];
      if (!comesAlone(first)) while (end < taken.length && !comesAlone(taken[end]!)) end++;
      if (end === start + 1) feed({ kind: "peer", from, message: data[start]! });
      else
        feed({
          kind: "peerBatch",
          from,
          messages: end - start === data.length ? data : data.slice(start, end),
        });
      start = end;
    }
  }

  /**
   * Whether what comes on the link is of this node's cluster. Without one, a node takes nothing but a
   * member's whole table, and is of that one's cluster from then on: somebody met may end before it has told
   * anything.
   */
  #isOfCluster(link: Link, messages: readonly Message[]): boolean {
    const { id, genesisId } = link.remote;
    const known = this.#ports.self().genesisId;
    if (known !== "") {
      if (genesisId === "" || genesisId === known) return true;
      this.#cut(link, "it belongs to another cluster");
      return false;
    }
    const isTable = messages.some(
      (message) => message.kind === "sync" && message.records.some((record) => record.id === id),
    );
    if (!isTable || genesisId === "") return false;
    this.#ports.feed({ kind: "genesis", genesisId });
    return true;
  }

  /** Returns the messages that are no forwarded requests. */
  #refuseForwards(link: Link, messages: readonly Message[]): readonly Message[] {
    return messages.filter((message) => {
      if (message.kind !== "forward") return true;
      const reply = this.#ports.refusal(message.request.id);
      link.send({ kind: "forwarded", id: message.id, reply });
      return false;
    });
  }

  #cut(link: Link, reason: string): void {
    this.#forget(link);
    link.terminate(reason);
  }

  /** Does nothing for a link that is forgotten already. */
  #forget(link: Link): void {
    const path = link.path as NodePath;
    const member = link.remote.id as MemberId;
    const channel = this.#members[path].get(member);
    if (channel?.remove(link) && channel.link === undefined) {
      this.#ports.feed({ kind: "link", member, path, isUp: false });
    }
  }
}

/** Whether the core gets it by itself, or not at all: gossip, and what the shell takes. */
function comesAlone(message: Message): boolean {
  const { kind } = message;
  return (
    isGossip(message) ||
    kind === "secrets" ||
    kind === "about" ||
    isReport(message) ||
    isForRedisServer(message)
  );
}

/** Whether it is for the page in the browser. */
export function isReport(message: Message): message is ReportMessage {
  return message.kind === "askReport" || message.kind === "report";
}

/** Whether it is for this node's door, or for those who watch its store. */
export function isForRedisServer(message: Message): message is RedisServerMessage {
  const { kind } = message;
  return (
    kind === "doorAddress" ||
    kind === "publish" ||
    kind === "listeners" ||
    kind === "listening" ||
    kind === "changed" ||
    kind === "watch" ||
    kind === "watching"
  );
}

/** Why a link is not used. Reads as "<address> <reason>". */
interface Objection {
  readonly code: "ERR_UNREACHABLE" | "ERR_PROTOCOL";
  readonly reason: string;
}

/** Trying again may help. */
function later(reason: string): Objection {
  return { code: "ERR_UNREACHABLE", reason };
}

/** Only a change of somebody's options helps. */
function never(reason: string): Objection {
  return { code: "ERR_PROTOCOL", reason };
}

/** Not used, but good to know of. */
const CLUSTERLESS = later("knows no cluster yet");
const TOO_EARLY = later("called before this node knew its cluster");

function introductionOf({ remote }: Link): Introduction {
  const { id, generation, address, genesisId, capabilities } = remote;
  const founds = capabilities.includes(FORMATION);
  const isWarm = capabilities.includes(IS_WARM);
  return { id: id as MemberId, generation, address, genesisId, founds, isWarm };
}

function describe({ path, remote, remoteAddress }: Link): object {
  return { member: remote.id, path, remoteAddress };
}

const IGNORE: LinkHandlers = Object.freeze({ onMessages: () => {}, onClose: () => {} });
