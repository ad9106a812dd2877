// A simulated node process: a NodeCore and an I/O layer modelled on server/state-machine-driver.ts. It dials
// on demand, sends at most one frame per step and destination, reports link changes to the core, and dials
// the seeds until it has a cluster ID.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { MemberId, RingId } from "../../../src/base/ids.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import { type GossipMessage, isGossip } from "../../../src/core/messages/members.ts";
import type { Message, PeerMessage } from "../../../src/core/messages/message.ts";
import { PROTOCOL_3, PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { NodeCoreInput, NodeCoreOptions } from "../../../src/core/options.ts";
import { resolveNodeCoreOptions } from "../../../src/core/options.ts";
import { canMerge } from "../../../src/core/recovery/merge-rules.ts";
import { SeedAnswers } from "../../../src/core/recovery/seed-answers.ts";
import type { StopKind, WarmStart } from "../../../src/core/shared/warm-start.ts";
import type {
  ClientHandle,
  Effect,
  Input,
  ListedAddress,
  Machine,
  NodeIdentity,
  Now,
} from "../../../src/core/state-machine.ts";
import type { NodeStatus } from "../../../src/core/status.ts";
import { ChangeLog } from "../../../src/core/store/change-log.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import type { Store, StoreWatch } from "../../../src/core/store/store.ts";
import { JournalEncoder } from "../../../src/disk/journal-format.ts";
import { Violation } from "../checkers/violation.ts";
import { Channels, type Peer } from "./channels.ts";
import { HostClock, type Sleep } from "./clock.ts";
import type { Connection, Connections, Endpoint, SideIndex } from "./connections.ts";
import type { EventQueue } from "./event-queue.ts";
import { asLocalCommit } from "./local-commits.ts";
import { ProcessLoop } from "./process.ts";
import { prngFor } from "./randomness.ts";
import { load, type Snapshot, SnapshotWriting } from "./snapshots.ts";

/** A NodeCore, or something that stands in for it. */
export interface NodeMachine extends Machine<Input, Effect> {
  readonly clusterId: string;
  /** Returns the node's status; `undefined` for a test double that has none. */
  status(now: Now): NodeStatus | undefined;
  /** See {@link NodeCore.lineage}. */
  readonly lineage?: NodeCore["lineage"];
  /** See {@link NodeCore.safety}. */
  safety?: NodeCore["safety"];
  readonly view?: NodeCore["view"] | undefined;
  readonly mayExit?: boolean;
  readonly isMerging?: boolean | undefined;
  readonly stopKind?: StopKind | undefined;
  standing?(now: Now): NodeIdentity["standing"];
  readonly linkGeneration?: number | undefined;
  readonly isWarm?: boolean | undefined;
  readonly lastRun?: NodeCore["lastRun"];
  noticeIfSuperseded?: NodeCore["noticeIfSuperseded"];
  wouldJoin?: NodeCore["wouldJoin"];
}

export interface NodePorts {
  readonly store: Store;
  readonly hashes: Hashes;
  readonly prng: Prng;
  readonly warm: WarmStart | undefined;
  readonly changes: ChangeLog;
}

export type NodeFactory = (options: NodeCoreOptions, ports: NodePorts, now: Now) => NodeMachine;

/** The callbacks by which the simulation observes a node process. */
export interface NodeObserver {
  event(node: NodeProcess, event: NodeEvent): void;
  /** Called just before the node handles a client's request. */
  request(node: NodeProcess, client: ClientHandle, request: ClientRequest): void;
  /** Just before a reply leaves the node. */
  reply(node: NodeProcess, client: ClientHandle, message: ClientReply): void;
  /** Just before a message leaves for another node. */
  sent(message: Message): void;
  trace(source: string, text: () => string): void;
}

export interface NodeEnvironment {
  readonly seed: number;
  readonly queue: EventQueue;
  readonly connections: Connections;
  readonly hashes: Hashes;
  readonly createNode: NodeFactory;
  readonly createStore: (watch: StoreWatch, node: NodeProcess) => Store;
  readonly observer: NodeObserver;
  /** How often nodes write snapshots; 0 for never. */
  readonly snapshotEveryMs: number;
  /** Simulated DNS: returns the current addresses of a name. A plain address resolves to itself. */
  resolve(address: string, host: string): readonly string[];
}

/** Wall clocks that are kept by a time daemon differ by up to this from the true time. */
export const USUAL_CLOCK_ERROR_MS = 20;
/** A client handle that no connection has. Replies to it are discarded. */
const NOBODY = 0;
/** The node is told of a stall if its event loop was blocked for at least this long. */
const STALL_MS = 100;

export class NodeProcess implements Endpoint {
  readonly host: string;
  readonly id: MemberId;
  /** The hash of the node's ID, which marks the entry versions that this node assigns. */
  readonly origin: number;
  readonly role = "node" as const;
  readonly loop: ProcessLoop;
  epoch = 0;
  isRunning = false;
  /** The last start's options; `undefined` before the first. */
  options: NodeCoreOptions | undefined;
  store: Store | undefined;
  readonly #seedAnswers = new Map<string, SeedAnswers>();
  /** When the running process started (virtual ms). */
  startedAtMs = 0;
  /** When the node last crashed, was paused or left (virtual ms); -Infinity for never. */
  lastFaultMs = Number.NEGATIVE_INFINITY;
  hasLeft = false;
  /** Whether the last process shut down gracefully and notified the other nodes. */
  hasStopped = false;
  /** The highest protocol that it announces. Lower it while it is stopped to imitate the previous release. */
  protocol = PROTOCOL_MAX;
  /** The node's snapshot files, oldest first. They survive a crash. */
  readonly disk: Snapshot[] = [];
  /** The ID of the node's current ring; "" if it has none. */
  ringId: RingId | "" = "";
  readonly #env: NodeEnvironment;
  readonly #prng: Prng;
  #core: NodeMachine | undefined;
  /** `undefined` without snapshots. */
  #journal: { readonly encoder: JournalEncoder; readonly chunks: Buffer[] } | undefined;
  #generation = 0;
  #channels: Channels;
  #clients = new Map<ClientHandle, { connection: Connection; side: SideIndex }>();
  #handles = new Map<number, ClientHandle>();
  readonly #askers = new Map<ClientHandle, (reply: ClientReply) => void>();
  #nextHandle = 1;

  /** @param id The member ID. It differs from `host` for a second process that claims another node's ID. */
  constructor(host: string, env: NodeEnvironment, id = host) {
    this.host = host;
    this.id = id as MemberId;
    this.origin = env.hashes.hash32(id);
    this.#env = env;
    this.#prng = prngFor(env.seed, `node shell ${host}`);
    const machine = {
      tick: () => this.#step({ kind: "tick" }),
      deadline: () => this.#core?.deadline() ?? Number.POSITIVE_INFINITY,
    };
    const clock = new HostClock(Math.round((this.#prng.float() - 0.5) * 2 * USUAL_CLOCK_ERROR_MS));
    this.loop = new ProcessLoop(host, env.queue, machine, clock);
    this.#channels = this.#newChannels();
  }

  get isResponsive(): boolean {
    return this.loop.isResponsive;
  }

  get clusterId(): string {
    return this.#core?.clusterId ?? "";
  }

  get isMerging(): boolean {
    return this.#core?.isMerging === true;
  }

  get address(): string {
    return this.options?.address ?? "";
  }

  get core(): NodeMachine | undefined {
    return this.#core;
  }

  get view(): NodeMachine["view"] {
    return this.#core?.view;
  }

  get status(): NodeStatus | undefined {
    return this.#core?.status(this.loop.now);
  }

  /** Starts a process with empty memory. Its generation is greater than at any start before. */
  start(input: Omit<NodeCoreInput, "id" | "generation">): void {
    if (this.isRunning) throw new Error(`${this.id} is running`);
    const { queue, connections, createNode, createStore, hashes, seed } = this.#env;
    if (this.options !== undefined && this.options.address !== input.address) {
      connections.unlisten(this.options.address, this);
    }
    this.epoch++;
    this.loop.reset();
    this.#forgetConnections();
    // Monotonic clocks: half of the processes start near zero, as with performance.now(), the others
    // anywhere.
    this.loop.clock.monoOffsetMs = this.#prng.chance(0.5)
      ? 20 + this.#prng.below(50) - queue.nowMs
      : this.#prng.below(100_000_000) / 7;
    const now = this.loop.now;
    this.#generation = Math.max(this.#generation + 1, now.wallMs);
    this.options = resolveNodeCoreOptions({ ...input, id: this.id, generation: this.#generation });
    const term = prngFor(seed, `changes ${this.host} ${this.epoch}`).uint32() >>> 1;
    const changes = new ChangeLog(hashes, term);
    this.store = createStore(changes, this);
    const prng = prngFor(seed, `node ${this.host} ${this.epoch}`);
    const warm = this.#load(this.store);
    this.#core = createNode(this.options, { store: this.store, hashes, prng, warm, changes }, now);
    this.isRunning = true;
    this.hasLeft = false;
    this.hasStopped = false;
    this.ringId = "";
    this.startedAtMs = queue.nowMs;
    connections.listen(input.address, this);
    this.loop.arm();
    this.#scheduleSnapshot();
  }

  /** Loads the latest snapshot into the store. Returns `undefined` if snapshots are disabled. */
  #load(store: Store): WarmStart | undefined {
    const file = this.disk.at(-1);
    if (this.#env.snapshotEveryMs === 0) return undefined;
    // Half of the seeds have no room for the journal's tombstones, as after very many changes.
    const room = { bytesMax: 2 ** 20, tombstoneShare: this.#env.seed % 4 < 2 ? 0.5 : 0.000_1 };
    const warm =
      file && load(file, store, this.loop.now.wallMs, () => new SegmentStore(room, this.#env.hashes));
    const journal = file?.journal ?? { chunks: [], from: 0 };
    this.#journal = { encoder: new JournalEncoder(), chunks: journal.chunks };
    // Some seeds journal values, as after an operator's snapshot, until that room is used up.
    this.#journal.encoder.valueBytesLeft = this.#env.seed % 7 === 6 ? 2 ** 20 : 0;
    store.setJournal(this.#journal.encoder);
    if (file !== undefined)
      this.disk.splice(-1, 1, { ...file, journal, stop: file.stop === "clean" ? undefined : file.stop });
    return warm ?? { clusterId: "", wallMs: 0, members: [], rules: [] };
  }

  /** Copies of the snapshots, which load whole. */
  backup(): Snapshot[] {
    return this.disk.map((file) => ({ ...file, journal: undefined }));
  }

  #scheduleSnapshot(): void {
    const { queue, snapshotEveryMs } = this.#env;
    const { epoch } = this;
    if (snapshotEveryMs === 0) return;
    queue.after(snapshotEveryMs * (0.5 + this.#prng.float()), () => {
      if (this.epoch !== epoch || !this.isRunning) return;
      const writing = this.#beginSnapshot();
      if (writing === undefined) this.#scheduleSnapshot();
      else this.#writeOn(writing, epoch);
    });
  }

  /** Writes a snapshot in steps, like a slow disk, so that the store changes while it is being written. */
  #writeOn(writing: SnapshotWriting, epoch: number): void {
    if (this.epoch !== epoch || !this.isRunning) return;
    const file = writing.step();
    if (file !== undefined) {
      this.#keep(file);
      this.#scheduleSnapshot();
    } else this.#env.queue.after(10, () => this.#writeOn(writing, epoch));
  }

  #beginSnapshot({ isFinal = false } = {}): SnapshotWriting | undefined {
    const lineage = this.#core?.lineage;
    if (lineage === undefined || this.store === undefined) return undefined;
    const chunks = isFinal ? undefined : this.#journal?.chunks;
    const journal = chunks && { chunks, from: chunks.length };
    const about = { ...lineage, journal, beganMs: this.#env.queue.nowMs, wallMs: this.loop.now.wallMs };
    return new SnapshotWriting(this.store, about);
  }

  #recordStop(stop: StopKind | undefined): void {
    const file = this.disk.pop();
    if (file !== undefined) this.disk.push({ ...file, stop });
  }

  #keep(file: Snapshot): void {
    this.disk.push(file);
    if (this.disk.length > 2) this.disk.shift();
  }

  /** Kills the process. With `isSilent`, its peers are not notified, as in a power failure. */
  crash(isSilent: boolean): void {
    if (!this.isRunning) return;
    this.isRunning = false;
    this.lastFaultMs = this.#env.queue.nowMs;
    this.loop.reset();
    if (isSilent) this.#env.connections.powerOff(this);
    this.#env.connections.abandon(this, isSilent);
    this.#core = undefined;
    this.store = undefined;
    this.#seedAnswers.clear();
    this.#forgetConnections();
  }

  /** Shuts the node down gracefully: it notifies the other nodes, and writes a final snapshot if enabled. */
  stop(): void {
    this.loop.accept(() => {
      const writing = this.#env.snapshotEveryMs === 0 ? undefined : this.#beginSnapshot({ isFinal: true });
      const stop = this.#core?.stopKind;
      this.#step({ kind: "farewell" });
      if (writing !== undefined) this.#keep(writing.finish());
      if (stop !== undefined) this.#recordStop(stop);
      this.crash(false);
      this.hasStopped = true;
    });
  }

  /** Stops as a real node does on SIGTERM: hands its slots over if it must, for at most `timeoutMs`. */
  shutDown(timeoutMs: number): void {
    const { queue } = this.#env;
    const { epoch } = this;
    const untilMs = queue.nowMs + timeoutMs;
    const poll = () => {
      if (this.epoch !== epoch || !this.isRunning) return;
      if (this.#core?.mayExit === false && queue.nowMs < untilMs) queue.after(5, poll);
      else this.stop();
    };
    this.lastFaultMs = queue.nowMs;
    this.loop.accept(() => this.#step({ kind: "stop" }));
    poll();
  }

  pause(): void {
    this.lastFaultMs = this.#env.queue.nowMs;
    this.loop.hold();
  }

  resume(): void {
    if (!this.isRunning) return;
    this.lastFaultMs = this.#env.queue.nowMs;
    this.loop.release(this.#onStall);
  }

  /** Suspends the node's machine. Returns a function that resumes it. */
  sleep(sleep: Sleep): () => void {
    const { epoch } = this;
    this.lastFaultMs = this.#env.queue.nowMs;
    this.loop.fallAsleep(sleep);
    return () => {
      if (this.epoch !== epoch || !this.isRunning) return;
      this.lastFaultMs = this.#env.queue.nowMs;
      this.loop.wakeUp(this.#onStall);
    };
  }

  readonly #onStall = (ms: number): void => {
    if (ms >= STALL_MS) this.#step({ kind: "stall", ms });
  };

  leave(): void {
    this.lastFaultMs = this.#env.queue.nowMs;
    this.loop.accept(() => this.#step({ kind: "leave" }));
  }

  /** Queries /safez. Returns a function that gives the answer, or `undefined` while it is pending. */
  askSafety(): () => boolean | undefined {
    const askedMs = this.loop.now.monoMs;
    this.loop.accept(() => this.#step({ kind: "checkSafety" }));
    return () => this.#core?.safety?.(askedMs, this.loop.now)?.isSafe;
  }

  /** Simulates an operator's request for a new zone and weight. The reply is discarded. */
  wish(zone: string, weight: number): void {
    const request = { kind: "place", id: 1, zone, weight } as const;
    this.loop.accept(() => this.#step({ kind: "client", client: NOBODY, request }));
  }

  /** Connects a client inside the running process, such as its Redis server. */
  attach(client: ClientHandle, onReply: (reply: ClientReply) => void): void {
    this.#askers.set(client, onReply);
  }

  feed(input: Input): void {
    this.loop.accept(() => this.#step(input));
  }

  /** Makes a request from within the process, as its Redis server does. A crash leaves it unanswered. */
  ask(request: ClientRequest, then: (reply: ClientReply) => void): void {
    const client = this.#nextHandle++;
    this.attach(client, then);
    this.feed({ kind: "client", client, request });
  }

  opened(connection: Connection, side: SideIndex): void {
    this.#accept(connection, side, () => {
      const { endpoint } = connection.sides[side === 0 ? 1 : 0];
      if (endpoint.role === "client") return this.#clientOpened(connection, side);
      const peer = endpoint as NodeProcess;
      const { clusterId } = side === 0 ? connection : peer;
      const identity = { ...peer.introduce(), clusterId, lastRun: peer.core?.lastRun };
      const isLaterLinked = this.#channels.isLaterLinked(connection, identity);
      const notice = clusterId === "" ? undefined : this.#core?.noticeIfSuperseded?.(identity, isLaterLinked);
      if (notice === undefined) return this.#channels.opened(connection, identity);
      const { connections, queue } = this.#env;
      connections.send(connection, side, [notice]);
      // Closing at once would fail the peer's dial, and lose the notice.
      const closeMs = Math.max(queue.nowMs, connection.sides[side].arrivesAfterMs);
      queue.at(closeMs, () => connections.close(connection, side));
    });
  }

  received(connection: Connection, side: SideIndex, messages: readonly Message[]): void {
    this.#accept(connection, side, () => {
      const { epoch, clusterId } = this;
      const known = this.#channels.peerOf(connection)?.clusterId ?? "";
      if (clusterId !== "" && known !== "" && known !== clusterId) {
        this.#env.connections.close(connection, side);
        this.#channels.closed(connection);
        return;
      }
      const from = this.#channels.peerOf(connection)?.id;
      if (messages.length === 0 && connection.path === "peer" && from !== undefined)
        this.#step({ kind: "peerBatch", from, messages: [] });
      for (const message of messages) {
        if (this.epoch !== epoch || !this.isRunning) return;
        this.#receive(connection, message);
      }
    });
  }

  closed(connection: Connection, side: SideIndex): void {
    this.#accept(connection, side, () => this.#lost(connection));
  }

  #accept(connection: Connection, side: SideIndex, work: () => void): void {
    if (!this.loop.accept(work)) this.#env.connections.close(connection, side);
  }

  #receive(connection: Connection, message: Message): void {
    if (connection.path === "client") {
      const client = this.#handles.get(connection.id);
      if (client === undefined) return;
      const request = message as ClientRequest;
      this.#env.observer.request(this, client, request);
      const waitedMs = this.#env.connections.processors?.waitedMs(this);
      this.#step({
        kind: "client",
        client,
        request: asLocalCommit(request),
        ...(waitedMs === undefined ? {} : { waitedMs }),
      });
      return;
    }
    const peer = this.#channels.peerOf(connection);
    if (peer === undefined || (this.clusterId === "" && !this.#isTable(peer, message))) return;
    if (connection.path === "peer" && !isGossip(message)) {
      this.#step({ kind: "peer", from: peer.id, message: message as PeerMessage });
    } else {
      const gossip = message as GossipMessage;
      this.#step({ kind: "gossip", from: peer.id, fromAddress: peer.address, message: gossip });
    }
  }

  /**
   * As in server/links/peer-links.ts: a node without a cluster accepts only a member table, and joins by it.
   */
  #isTable({ id, clusterId, standing }: Peer, message: Message): boolean {
    const isTable = message.kind === "sync" && message.records.some((record) => record.id === id);
    if (isTable && clusterId !== "") {
      this.#step({ kind: "clusterId", clusterId, ageMs: standing?.ageMs });
      this.#channels.unlinkExcept(clusterId);
    }
    return isTable && clusterId !== "";
  }

  #clientOpened(connection: Connection, side: SideIndex): void {
    const client = this.#nextHandle++;
    this.#clients.set(client, { connection, side });
    this.#handles.set(connection.id, client);
    this.#step({ kind: "clientOpened", client, protocol: connection.protocol });
  }

  #lost(connection: Connection): void {
    if (connection.path === "client") {
      const client = this.#handles.get(connection.id);
      if (client === undefined) return;
      this.#handles.delete(connection.id);
      this.#clients.delete(client);
      this.#step({ kind: "clientClosed", client });
      return;
    }
    this.#channels.closed(connection);
  }

  #step(input: Input): void {
    const core = this.#core;
    if (core === undefined) return;
    const { observer } = this.#env;
    observer.trace(this.host, () => `<- ${describe(input)}`);
    let effects: readonly Effect[];
    try {
      effects = core.step(input, this.loop.now);
    } catch (error) {
      if (error instanceof Violation) throw error;
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      throw new Violation("assertion", `${this.id} on ${describe(input)}: ${text}`, this.#env.queue.count);
    }
    if (this.#journal?.encoder.isEmpty === false)
      this.#journal.chunks.push(Buffer.from(this.#journal.encoder.take()));
    this.#carryOut(effects);
    this.loop.arm();
  }

  #carryOut(effects: readonly Effect[]): void {
    const frames = new Map<string, { send: (messages: Message[]) => void; messages: Message[] }>();
    const flush = () => {
      for (const { send, messages } of frames.values()) send(messages);
      frames.clear();
    };
    const add = (key: string, message: Message, send: (messages: Message[]) => void) => {
      const frame = frames.get(key);
      if (frame === undefined) frames.set(key, { send, messages: [message] });
      else frame.messages.push(message);
    };
    for (const effect of effects) {
      this.#env.observer.trace(this.host, () => `-> ${describe(effect)}`);
      if (effect.kind === "send") {
        this.#env.observer.sent(effect.message);
        const { to, address, path } = effect;
        const key = `${path} ${to === "" ? `@${address}` : to}`;
        add(key, effect.message, (messages) => this.#channels.send({ to, address, path }, messages));
      } else if (effect.kind === "reply") {
        const { client, message } = effect;
        this.#env.observer.reply(this, client, message);
        this.#askers.get(client)?.(message);
        add(`client ${client}`, message, (messages) => this.#reply(client, messages));
      } else if (effect.kind === "publish") {
        for (const [client, { connection }] of this.#clients) {
          const update = connection.protocol >= PROTOCOL_3 ? effect.update : effect.stepless;
          if (update !== undefined)
            add(`client ${client}`, update, (messages) => this.#reply(client, messages));
        }
      } else if (effect.kind === "event") {
        if (effect.event.type === "ringChanged") this.ringId = effect.event.ringId;
        if (effect.event.type === "settled") this.#recordStop(undefined);
        this.#env.observer.event(this, effect.event);
      } else if (effect.kind === "look") {
        this.#look(effect.at);
      } else if (effect.kind === "unlink") {
        flush();
        this.#channels.unlink();
        if (effect.hasClients === true) this.#closeClients();
      } else if (effect.kind === "redial") {
        flush();
        this.#channels.redial(effect.member, effect.path);
      } else if (effect.kind === "released") {
        flush();
        this.#released();
      }
    }
    flush();
  }

  #reply(client: ClientHandle, messages: readonly Message[]): void {
    const entry = this.#clients.get(client);
    if (entry === undefined) return;
    this.#env.connections.send(entry.connection, entry.side, messages);
  }

  #closeClients(): void {
    const { connections, queue } = this.#env;
    for (const { connection, side } of this.#clients.values()) {
      connections.close(connection, side);
      queue.after(0, () => this.closed(connection, side));
    }
  }

  #newChannels(): Channels {
    const { queue, connections } = this.#env;
    return new Channels({
      endpoint: this,
      queue,
      connections,
      prng: this.#prng,
      accept: (work) => this.loop.accept(work),
      news: (member, path, isUp, protocol, peer) => {
        const clusterAgeMs = peer?.clusterId === this.clusterId ? peer.standing?.ageMs : undefined;
        const { isWarm = false, lastRun } = peer ?? {};
        this.#step({
          kind: "link",
          member,
          path,
          isUp,
          clusterAgeMs,
          isWarm,
          lastRun,
          ...(protocol && { protocol }),
        });
      },
      refused: (member) => this.#step({ kind: "refused", member }),
    });
  }

  #released(): void {
    const { epoch } = this;
    if (this.#core?.stopKind === "outlived") this.#recordStop("outlived");
    this.hasLeft = true;
    this.#env.queue.after(100, () => {
      if (this.epoch === epoch) this.crash(false);
      this.hasLeft = true;
    });
  }

  /** Resolves the addresses and contacts each node, as server/links/seed-discovery.ts does. */
  #look(at: readonly string[]): void {
    const { connections, queue, resolve } = this.#env;
    const sights = at.map((each) => {
      const listed = undefined as ListedAddress[] | undefined;
      return {
        at: each,
        met: [] as NodeIdentity[],
        hasSelf: false,
        isWhole: true,
        listed,
        isCombined: false,
      };
    });
    let left = 1;
    const ended = () => {
      if (--left === 0) this.loop.accept(() => this.#step({ kind: "looked", sights }));
    };
    for (const sight of sights) {
      const answers = this.#seedAnswers.get(sight.at) ?? new SeedAnswers();
      this.#seedAnswers.set(sight.at, answers);
      const { addresses, isCombined } = answers.add(resolve(sight.at, this.host));
      sight.isCombined = isCombined;
      if (addresses.length === 0) sight.isWhole = false;
      for (const address of addresses) {
        left++;
        connections.call(this, address, (who, isRefused) => {
          const isSelf = who?.id === this.id && who.generation === this.introduce().generation;
          if (who !== undefined) this.met(who);
          const isRejected = who !== undefined && this.#rejects(who.clusterId);
          if (who === undefined || isRejected || (who.id === this.id && !isSelf)) sight.isWhole = false;
          else if (isSelf) sight.hasSelf = true;
          else sight.met.push(who);
          const answer = who !== undefined && !isRejected ? "node" : isRefused ? "refused" : "silent";
          sight.listed = [...(sight.listed ?? []), { address, answer }];
          ended();
        });
      }
    }
    const { epoch } = this;
    queue.after(0, () => {
      if (this.epoch === epoch && this.isRunning) ended();
    });
  }

  introduce(): NodeIdentity {
    const generation = this.#core?.linkGeneration ?? this.#generation;
    const { id, address, clusterId } = this;
    const isWarm = this.#core?.isWarm === true;
    const standing = this.#core?.standing?.(this.loop.now);
    return { id, generation, address, clusterId, isWarm, standing };
  }

  called(by: NodeIdentity): void {
    if (this.clusterId === "") this.loop.accept(() => this.#step({ kind: "called", by }));
    else this.met(by);
  }

  met(node: NodeIdentity): void {
    if (canMerge(node, this.introduce())) this.loop.accept(() => this.#step({ kind: "rival", node }));
  }

  wouldJoin(clusterId: string): boolean {
    return this.#core?.wouldJoin?.(clusterId, this.loop.now) ?? true;
  }

  /** As in server/links/peer-links.ts: whether a node of that cluster is turned away. */
  #rejects(clusterId: string): boolean {
    if (clusterId === "") return false;
    return this.clusterId === "" ? !this.wouldJoin(clusterId) : clusterId !== this.clusterId;
  }

  #forgetConnections(): void {
    this.#channels = this.#newChannels();
    this.#clients = new Map();
    this.#handles = new Map();
    this.#askers.clear();
  }
}

/** Formats a value as one line for the trace. */
export function describe(value: unknown): string {
  return JSON.stringify(value, (key, field: unknown) => {
    if (field instanceof Uint8Array) return new TextDecoder().decode(field);
    if (Array.isArray(field) && field.length > 12) return `[${field.length} ${key}]`;
    return field;
  });
}
