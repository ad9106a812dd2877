// The context of a command handler: the session of its connection, and the Redis server's services.

import type { NodeStatus } from "../../core/status.ts";
import type { Access } from "../../io/link.ts";
import type { Tracker, Tracking } from "./caching/tracking.ts";
import type { Call } from "./call.ts";
import type { ClusterMap } from "./cluster-map.ts";
import type { EditQueue } from "./commands/edit.ts";
import type { CoreKeyspace } from "./keyspace.ts";
import type { ListenerCensus } from "./listeners.ts";
import type { CommandSpec } from "./protocol/command-table.ts";
import type { Protocol, Reply } from "./protocol/reply.ts";
import type { Request } from "./protocol/request.ts";
import type { PubSub } from "./pub-sub.ts";
import type { ScriptCache } from "./scripts/script-cache.ts";
import type { ScriptRunner } from "./scripts/script-runner.ts";
import type { SlotSweep } from "./slot-sweep.ts";

/** A request that waits for EXEC. */
export interface Queued {
  readonly spec: CommandSpec;
  readonly request: Request;
}

/** The state of one connection that commands read and change. */
export interface Session {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly sinceMs: number;
  /** Time and name of the last request. */
  lastMs: number;
  lastCommand: string;
  protocol: Protocol;
  /** The authenticated user and its grants; `undefined` before authentication. */
  access: Access | undefined;
  /**
   * The index passed to SELECT. Only database 0 exists: with any other index, commands on keys are refused.
   */
  database: bigint;
  name: string;
  libraryName: string;
  libraryVersion: string;
  /** The requests since MULTI; `undefined` outside of a transaction. */
  queue: Queued[] | undefined;
  queueBytes: number;
  /** Whether a request failed to queue, which makes EXEC fail. */
  isQueueBroken: boolean;
  /** Versions of watched keys, 0 for absent ones. */
  readonly watched: Map<string, number>;
  readonly channels: Set<string>;
  readonly patterns: Set<string>;
  /** Total size of `patterns`, maintained by `PubSub`. */
  patternsBytes: number;
  /**
   * CLIENT REPLY mode. `skip next` suppresses the reply to CLIENT REPLY SKIP itself, and `skip` the reply to
   * the following request.
   */
  replies: "on" | "off" | "skip" | "skip next";
  /** Set while client-side caching is on (caching/tracking.ts). */
  tracking: Tracking | undefined;
  /** Runs `action` after the replies to all in-flight requests are written; immediately if there are none. */
  afterRunning(action: () => void): void;
  /** Sends an out-of-band message. */
  push(reply: Reply): void;
  /** Sends what has been written, then closes. */
  close(): void;
}

/**
 * Whether the connection is restricted to subscriber commands, because RESP2 cannot distinguish pushes from
 * replies.
 */
export function isSubscriber(session: Session): boolean {
  return session.protocol === 2 && session.channels.size + session.patterns.size > 0;
}

/** Counters that INFO shows. */
export interface RedisCounters {
  connectionsTotal: number;
  commandsTotal: number;
  rejectedTotal: number;
  hitsTotal: number;
  missesTotal: number;
}

/** The services that the Redis server offers to command handlers. */
export interface Services {
  readonly keyspace: CoreKeyspace;
  readonly edits: EditQueue;
  readonly pubSub: PubSub;
  readonly listeners: ListenerCensus;
  readonly scripts: ScriptRunner;
  readonly scriptCache: ScriptCache;
  readonly tracker: Tracker;
  readonly sweep: SlotSweep;
  readonly map: ClusterMap;
  readonly counters: RedisCounters;
  /** Whether the server presents itself as a Redis Cluster. */
  readonly isCluster: boolean;
  /** Whether connections must authenticate. */
  readonly isSecured: boolean;
  /** Checks a user name and secret. Returns `undefined` for wrong ones, in the same time. */
  accessOf(name: string, secret: Uint8Array): Access | undefined;
  /** Reports a successful authentication. */
  onProved(session: Session): void;
  /** Reports a failed authentication. */
  onWrongSecret(session: Session): void;
  /** Reports a request that the user is not authorized to make. */
  onDenied(session: Session, reason: string): void;
  readonly port: number;
  readonly runId: string;
  readonly version: string;
  readonly valueBytesMax: number;
  readonly memoryBytes: number;
  readonly connectionsMax: number;
  status(): NodeStatus;
  /** Minimum number of replicas that hold every acknowledged write. */
  certainCopies(): number;
  wallMs(): number;
  sessions(): Iterable<Session>;
  /** `undefined` if no connection has this ID. */
  session(id: number): Session | undefined;
  onBug(error: unknown): void;
}

/** The subset of services that key commands need. */
export type KeyServices = Pick<Services, "wallMs" | "valueBytesMax" | "counters" | "edits">;

/** A {@link Handler} that uses only its call's keyspace, so it also runs in transactions and scripts. */
export type KeyHandler = (call: Call, context: { readonly services: KeyServices }) => Reply | undefined;

/** The session and services with which a command runs. */
export interface Context {
  readonly session: Session;
  readonly services: Services;
}

/**
 * Runs a command. Returns the reply, a promise of it, or `undefined` if the handler ends the call itself, now
 * or later. Throws a `CommandError` for an invalid request.
 */
export type Handler = (call: Call, context: Context) => Reply | Promise<Reply> | undefined;
