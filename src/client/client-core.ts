// A client as a pure state machine. The shell carries out its effects; the simulator runs it under virtual
// time.
//
//   input --> calls       what callers ask for
//         |     --> journey     which node each call goes to next, and when it is over
//         |     --> attempts    what is under way on the links, and who waits for room there
//         --> links       connections to the nodes
//         --> view        the cluster, as its nodes tell

import type { CacheError } from "../base/errors.ts";
import { type Hashes, slotOfKey } from "../base/hash.ts";
import { compareIds } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { Machine, Now } from "../core/machine.ts";
import { isInRing } from "../core/messages/members.ts";
import type { ClientReply } from "../core/messages/replies.ts";
import type { CallRequest, ClientEffect, ClientInput } from "./client-machine.ts";
import { type AwayAddress, LinkTable } from "./connections/link-table.ts";
import type { NodeLink } from "./connections/node-link.ts";
import { TopologyView } from "./connections/topology-view.ts";
import { Calls } from "./requests/call-table.ts";
import { Router } from "./requests/router.ts";
import { CLIENT_TIMING, type ClientTiming } from "./requests/timing.ts";

/** What a client's core is told at birth. */
export interface ClientCoreOptions {
  /** `host:port` of at least one node. */
  readonly seeds: readonly string[];
  /** Random safe integer above 0: two clients with one id would pass for each other's retries. */
  readonly clientId: number;
  readonly timing?: Partial<ClientTiming>;
}

export interface ClientCorePorts {
  readonly hashes: Hashes;
  readonly prng: Prng;
}

/** By then all nodes know of a change of the ring, and have told their clients. */
const PUZZLE_MS = 3_000;
/** A tick later than this means that this process stood still. */
const STALL_MS_MIN = 100;

/** See the top of the file. */
export class ClientCore implements Machine<ClientInput, ClientEffect> {
  readonly #clientId: number;
  readonly #hashes: Hashes;
  readonly #view: TopologyView;
  readonly #links: LinkTable;
  readonly #calls: Calls;
  #clusterAheadMs = 0;
  #hasStarted = false;

  constructor(options: ClientCoreOptions, { hashes, prng }: ClientCorePorts, now: Now) {
    const { clientId } = options;
    const timing = { ...CLIENT_TIMING, ...options.timing };
    const view = new TopologyView(hashes);
    const links = new LinkTable(options.seeds, timing, prng.fork("links"), {
      linkUp: (link, at, out) => this.#calls.retryPolicy.linkUp(link, at, out),
      linkDown: (link, at, out) => this.#calls.retryPolicy.linkDown(link, at, out),
    });
    const router = new Router(view, links, prng.fork("router"));
    this.#clientId = clientId;
    this.#hashes = hashes;
    this.#view = view;
    this.#links = links;
    this.#calls = new Calls({ clientId, timing, view, links, router, prng }, now);
  }

  /** The cluster as this client sees it. Not to be changed. */
  get view(): TopologyView {
    return this.#view;
  }

  /** The wall time of the nodes, from this process's own: as the node said that was heard last. */
  clusterWallMs(wallMs: number): number {
    return wallMs + this.#clusterAheadMs;
  }

  /** Calls under way. */
  get pending(): number {
    return this.#calls.pending;
  }

  /** Addresses of the nodes that calls can be sent to now, ascending. */
  get connected(): readonly string[] {
    return this.#links.up.map((link) => link.address);
  }

  isConnected(address: string): boolean {
    return this.#links.get(address)?.phase === "up";
  }

  /**
   * Connects to all members, where only some are needed as a rule. Returns whether any was not connected; the
   * next tick dials.
   */
  reachAll(nowMs: number): boolean {
    return this.#links.reachAll(nowMs);
  }

  /** Whether a connection is being made for the first time, or again after it was given up as idle. */
  get isOpening(): boolean {
    return this.#links.isOpening;
  }

  /** Why the addresses that are not connected are not, as far as known; the first 16 of them. */
  get failures(): readonly AwayAddress[] {
    return this.#links.failures;
  }

  deadline(): number {
    if (!this.#hasStarted) return Number.NEGATIVE_INFINITY;
    return Math.min(this.#calls.deadline(), this.#links.deadlineMs);
  }

  /** Whether so many calls wait that {@link ClientCore.refusalOf} may have an error for a further one. */
  get mayRefuse(): boolean {
    return this.#calls.queues.areLong;
  }

  /**
   * The error of a call that would be refused for certain if it were made now; `undefined` to make it.
   * Changes nothing: under overload most calls end here, and what they cost is taken from those that are
   * served.
   */
  refusalOf(request: CallRequest, deadlineMs: number, nowMs: number): CacheError | undefined {
    if (!("key" in request) || !this.mayRefuse) return undefined;
    const owner = this.#view.preferenceList(slotOfKey(request.key))[0];
    const address = owner === undefined ? undefined : this.#view.member(owner)?.address;
    const link = address === undefined ? undefined : this.#links.get(address);
    return link && this.#calls.queues.refusalOf(request, link, { deadlineMs, nowMs });
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    const out: ClientEffect[] = [];
    switch (input.kind) {
      case "call":
        this.#calls.start(input, now, out);
        break;
      case "gets":
        this.#calls.startReads(input, now, out);
        break;
      case "cancel":
        this.#calls.cancel(input.callIds, now, out);
        break;
      case "extend":
        this.#calls.extend(input.callIds, input.deadlineMs);
        break;
      case "message":
        this.#calls.retryPolicy.received(input.ownMs ?? 0);
        this.#message(input.address, input.message, now, out);
        break;
      case "messages":
        this.#calls.retryPolicy.received(input.ownMs ?? 0);
        for (const message of input.messages) this.#message(input.address, message, now, out);
        break;
      case "link":
        this.#link(input, now, out);
        break;
      case "tick":
        this.#tick(now, out);
        break;
      case "close":
        this.#calls.close(now, out);
        this.#links.close(out);
        break;
    }
    return out;
  }

  #message(address: string, message: ClientReply, now: Now, out: ClientEffect[]): void {
    const link = this.#links.get(address);
    if (link === undefined || link.phase === "waiting" || link.phase === "dialling") return;
    this.#links.heard(link, now);
    if (message.kind === "claimed" && message.status === "yours") link.lentMs = now.monoMs;
    if (message.kind === "pong") {
      this.#clusterAheadMs = message.wallMs - now.wallMs;
      this.#calls.direct.beat(address, message, now);
      this.#links.pong(link, message, now, out);
      this.#solvePuzzle(link, now, out);
    } else if (message.kind === "topology") {
      link.puzzle = undefined;
      if (this.#view.apply(message)) this.#viewChanged(now, out);
    } else if (message.kind === "topologyNews") {
      const outcome = this.#view.applyUpdate(message);
      link.puzzle = outcome === "puzzling" ? { ringId: message.ringId, sinceMs: now.monoMs } : undefined;
      if (outcome === "taken") this.#viewChanged(now, out);
    } else if (message.kind === "overloaded") this.#calls.retryPolicy.overloaded(link, message, now, out);
    else this.#calls.retryPolicy.replied(link, message, now, out);
  }

  /** What was missing has come from others, or the node is to tell all again. */
  #solvePuzzle(link: NodeLink, now: Now, out: ClientEffect[]): void {
    const { puzzle } = link;
    if (puzzle === undefined) return;
    if (puzzle.ringId === this.#view.ringId) link.puzzle = undefined;
    else if (now.monoMs - puzzle.sinceMs >= PUZZLE_MS) this.#links.renew(link, now, out);
  }

  #link(input: Extract<ClientInput, { kind: "link" }>, now: Now, out: ClientEffect[]): void {
    if (this.#calls.isClosed) return;
    if (input.isUp) this.#links.opened(input.address, input.capabilities ?? "all", now, out);
    else {
      const failure = { code: input.code ?? "ERR_UNREACHABLE", reason: input.reason ?? "connection lost" };
      this.#links.closed(input.address, failure, now, out);
      this.#calls.retryPolicy.hastenWaiting();
    }
  }

  #tick(now: Now, out: ClientEffect[]): void {
    if (this.#calls.isClosed) return;
    const lateMs = now.monoMs - this.deadline();
    if (this.#hasStarted && lateMs > STALL_MS_MIN) {
      this.#links.forgive(lateMs, now);
      this.#calls.retryPolicy.stalled(now);
    }
    this.#hasStarted = true;
    this.#links.tick(now, out);
    this.#calls.tick(now, out);
  }

  /**
   * Links to the members of the ring. Each client has an order of its own, so that no node is in all
   * selections.
   */
  #viewChanged(now: Now, out: ClientEffect[]): void {
    const scored = this.#view.members
      .filter((member) => isInRing(member.ringState))
      .map(({ id, address }) => ({ id, address, score: this.#hashes.hash32(id, this.#clientId >>> 0) }));
    scored.sort((a, b) => a.score - b.score || compareIds(a.id, b.id));
    out.push({ kind: "topology" });
    this.#links.setMembers(
      scored.map(({ address }) => address),
      now,
      out,
    );
  }
}
