// The real connections, commands and scripts of a Redis port on virtual time. In place of a cluster, the keys
// are in one linearizable map. Each operation takes effect and is answered after delays of its own, so any
// two that run concurrently can overtake each other, which a cluster's FIFO links seldom allow.

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { stampOf } from "../../../src/core/cluster/hybrid-clock.ts";
import type { Change } from "../../../src/core/messages/values.ts";
import { decide } from "../../../src/core/replica/compute-write-effect.ts";
import { attributesOf } from "../../../src/core/shared/entry-attributes.ts";
import { bareValue } from "../../../src/core/shared/entry-metadata.ts";
import { OutputBufferLimit } from "../../../src/io/flow-control/output-buffer-limit.ts";
import { RoundRobinScheduler } from "../../../src/io/flow-control/round-robin-scheduler.ts";
import { newCounters, type Services } from "../../../src/redis/calls/command-context.ts";
import { CommandStatistics } from "../../../src/redis/calls/command-statistics.ts";
import { newCommandFinder } from "../../../src/redis/commands/command-registry.ts";
import { Connection, type ConnectionPorts } from "../../../src/redis/connection/connection.ts";
import { InputBudget } from "../../../src/redis/connection/input-budget.ts";
import { ReconnectPolicy } from "../../../src/redis/failover/reconnect-policy.ts";
import { StallCheck } from "../../../src/redis/failover/stall-check.ts";
import { EditQueue } from "../../../src/redis/keyspace/edit-queue.ts";
import type { Answer, Got, Keyspace, Waiter, Wanted } from "../../../src/redis/keyspace/keyspace.ts";
import { ReadReservations } from "../../../src/redis/keyspace/read-reservations.ts";
import { BacklogCommits } from "../../../src/redis/pipelining/backlog-commits.ts";
import { localFailure } from "../../../src/redis/protocol/errors.ts";
import { NO_BYTES, NOT_FOUND } from "../../../src/redis/protocol/values.ts";
import { WorkerJobHandler } from "../../../src/redis/script-worker/worker-job-handler.ts";
import { ScriptCache } from "../../../src/redis/scripts/script-cache.ts";
import type { ScriptJob } from "../../../src/redis/scripts/worker-messages.ts";
import type { Session, Tracking } from "../../../src/redis/session/session.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { EventQueue } from "./event-queue.ts";

const WALL_MS = 1_000_000;
const BYTES_MAX = 2 ** 20;
const lua = new WorkerJobHandler();

/** Draws the time of one hop. */
export type Delay = () => number;

/** Commands see a value without its metadata. */
function asRead(stored: Got = NOT_FOUND): Got {
  return { ...bareValue(stored), attributes: attributesOf(stored) };
}

export class DelayedKeyspace implements Keyspace {
  readonly isPrivateView = false;
  readonly view = { ring: { ownerOf: () => undefined }, allSpeak: () => true, lacking: () => [] };
  /** How many reads and writes went to other nodes. */
  readonly rounds = { reads: 0, writes: 0 };
  /** This node answers reads of these keys at once. */
  isLocal: (key: string) => boolean = () => false;
  readonly #entries = new Map<string, Got>();
  /** This node's own copies, which lag. */
  readonly #copies = new Map<string, Got>();
  readonly #later: (run: () => void) => void;
  #version = stampOf(WALL_MS);

  constructor(later: (run: () => void) => void) {
    this.#later = later;
  }

  guess(key: string): Got {
    return asRead(this.#copies.get(key));
  }

  peek(key: string): Got {
    return this.guess(key);
  }

  countRead(): void {}

  ownVersion(key: string): number {
    return this.guess(key).version;
  }

  get(key: string, want: Wanted, waiter: Waiter): void {
    const read = (): Got => {
      const stored = asRead(this.#entries.get(key));
      const entry: Got = { ...stored, heldVersion: stored.version, heldBy: "write" };
      return want === "value" || want === "exists" ? { ...entry, version: 0, expiresAt: 0 } : entry;
    };
    if (this.isLocal(key)) waiter.settle(read());
    else this.#run("reads", read, waiter);
  }

  write(key: string, change: Change, waiter: Waiter): void {
    // Like a node of an early release, it leaves changes of collections to a transaction.
    if (change.type === "edit") waiter.settle(localFailure("ERR_UNSUPPORTED", "no edits"));
    else this.#run("writes", () => this.#answerTo(key, change), waiter);
  }

  #answerTo(key: string, change: Change): Answer {
    const decision = change.type === "increment" ? decide(change, this.#live(key), WALL_MS) : undefined;
    if (decision?.type === "refuse") return localFailure(decision.code, decision.message);
    return { kind: "written", id: 0, outcome: this.#apply(key, change) };
  }

  #run(kind: "reads" | "writes", act: () => Answer, waiter: Waiter): void {
    this.rounds[kind]++;
    this.#later(() => {
      const answer = act();
      this.#later(() => waiter.settle(answer));
    });
  }

  #live(key: string): Got | undefined {
    return this.#entries.get(key)?.found ? this.#entries.get(key) : undefined;
  }

  #apply(key: string, change: Change): boolean | number {
    if (change.type === "reserve") return true;
    if (change.type === "commit") {
      const puts = change.items.map((item) => ({ ...item, type: "put" as const }));
      if (puts.some((put) => decide(put, this.#live(put.key), WALL_MS).type !== "write")) return false;
      return puts.every((put) => put.isRead || this.#apply(put.key, put));
    }
    const decision = decide(change, this.#live(key), WALL_MS);
    if (decision.type !== "write") return false;
    const { value = NO_BYTES, format, expiresAt } = decision;
    const entry = {
      ...NOT_FOUND,
      found: decision.value !== undefined,
      value,
      format,
      expiresAt,
      version: ++this.#version,
    };
    this.#entries.set(key, entry);
    this.#later(() => this.guess(key).version < entry.version && this.#copies.set(key, entry));
    return decision.outcome;
  }
}

export class SimulatedConnections {
  readonly queue: EventQueue;
  readonly keyspace: DelayedKeyspace;
  readonly ports: ConnectionPorts;
  scriptRuns = 0;
  heldUpMs = 0;
  hasQuorum = true;
  readonly #connections = new Set<Connection>();

  constructor(
    chance: Prng,
    { isUnordered, delay }: { readonly isUnordered: boolean; readonly delay: Delay },
  ) {
    this.queue = new EventQueue(chance);
    const later = (run: () => void) => this.queue.after(delay(), run);
    this.keyspace = new DelayedKeyspace(later);
    const run = (job: ScriptJob) => {
      this.scriptRuns++;
      // A chain travels to the thread and back in one message.
      const result = job.link === undefined ? undefined : lua.take(job);
      return new Promise((resolve) => later(() => resolve(result ?? lua.take(job))));
    };
    const nothing = () => {};
    const services = {
      ...{ keyspace: this.keyspace, edits: new EditQueue(), counters: newCounters(), store: nothing },
      ...{
        scripts: { run, nextTimeUs: () => 0 },
        scriptCache: new ScriptCache(nothing),
        statistics: new CommandStatistics(),
      },
      ...{ valueBytesMax: BYTES_MAX, wallMs: () => WALL_MS, onBug: console.error },
      ...{ isUnordered, reservations: new ReadReservations(this.keyspace) },
      isLoading: () => false,
      localSize: () => 0,
      listeners: { receiversElsewhere: async () => 0 },
      pubSub: { forget: nothing, publish: () => 0 },
      tracker: {
        turnOn: (session: Session, tracking: Tracking) => Object.assign(session, { tracking }),
        keyspaceOf: () => this.keyspace,
      },
      databases: { check: nothing },
    };
    const wake = (connection: Connection) =>
      this.queue.after(0, () => {
        connection.resume();
        connection.flush();
      });
    this.ports = {
      ...{ services, isUnordered, wake, commandOf: newCommandFinder(), nowMs: () => this.queue.nowMs },
      limits: { argumentsMax: 1_000, argumentBytesMax: BYTES_MAX, requestBytesMax: BYTES_MAX },
      turns: new RoundRobinScheduler({ nowMs: () => 0 }),
      input: new InputBudget(),
      onRead: () => {},
      barrier: { pass: (work: () => void) => work() },
      batches: new BacklogCommits(services as unknown as Services, () => this.hasQuorum),
      stalls: new StallCheck({
        detectStall: nothing,
        connections: () => this.#connections,
        nowMs: () => this.queue.nowMs,
      }),
      reconnects: new ReconnectPolicy(() => this.hasQuorum),
      onClose: (connection: Connection) => this.#connections.delete(connection),
      replyBytesOf: () => 0,
      unread: new OutputBufferLimit(Number.POSITIVE_INFINITY, { nowMs: () => 0, wake: nothing }),
      metrics: { hotKeys: { read: nothing }, read: nothing },
      onHeldUp: (_: Connection, ms: number) => (this.heldUpMs += ms),
    } as unknown as ConnectionPorts;
  }

  /** Opens a connection on which bytes take no time. `server` is the node's end of it. */
  connect(server = new EventEmitter()): RawRedis {
    const client = new EventEmitter();
    const writingTo = (peer: EventEmitter) => (bytes: Uint8Array) => {
      const chunk = Buffer.from(bytes);
      queueMicrotask(() => peer.emit("data", chunk));
    };
    const ends = {
      writableLength: 0,
      cork: () => {},
      uncork: () => {},
      pause: () => {},
      resume: () => {},
      unref: () => {},
      destroy: () => {},
      end: () => queueMicrotask(() => client.emit("close")),
    };
    const connection = new Connection(
      1,
      Object.assign(server, { ...ends, write: writingTo(client) }) as unknown as Socket,
      this.ports,
    );
    this.#connections.add(connection);
    return new RawRedis(Object.assign(client, { write: writingTo(server) }) as unknown as Socket);
  }

  /** Runs events, and after each all promises, until `work` has settled. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const result = work.finally(() => {
      isSettled = true;
    });
    for (;;) {
      await new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
      if (isSettled) return result;
      if (!this.queue.step(Number.POSITIVE_INFINITY)) throw new Error("A command was never answered");
    }
  }
}
