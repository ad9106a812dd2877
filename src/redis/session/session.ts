// The per-connection state of a Redis client, as command handlers, Pub/Sub and client-side caching see it.

import type { Access } from "../../io/links/link.ts";
import type { CommandSpec } from "../protocol/command-table.ts";
import type { Protocol, Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";

/** A command queued between MULTI and EXEC. */
export interface Queued {
  readonly spec: CommandSpec;
  readonly request: Request;
}

/** What an EXEC runs. */
export interface QueuedTransaction {
  readonly queue: readonly Queued[];
  readonly bytes: number;
  /** The version of each key at the time of WATCH; 0 for a key that was absent. */
  readonly watched: ReadonlyMap<string, number>;
  readonly isBroken: boolean;
}

/** The CLIENT TRACKING options and state of one connection. */
export interface Tracking {
  readonly isBroadcast: boolean;
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  readonly skipsOwn: boolean;
  /** ID of the connection that receives the invalidations instead (REDIRECT); 0 for this one. */
  readonly redirect: number;
  /** BCAST prefixes as Latin-1 text; `[""]` matches every key. */
  readonly prefixes: readonly string[];
  /** Set by CLIENT CACHING: the next command is tracked in OPTIN mode, or not tracked in OPTOUT mode. */
  isExcepted: boolean;
  /** Whether the connection that should receive this client's invalidations (REDIRECT) has closed. */
  isRedirectBroken: boolean;
}

/** The state of one connection that commands read and change. */
export interface Session extends SessionOutput {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly sinceMs: number;
  /** When the last request ran. */
  lastMs: number;
  lastCommand: string;
  protocol: Protocol;
  /** The authenticated user and its grants; `undefined` before authentication. */
  access: Access | undefined;
  /** The index passed to SELECT. If that database does not exist, key commands are refused. */
  database: number;
  name: string;
  libraryName: string;
  libraryVersion: string;
  /** The requests since MULTI; `undefined` outside of a transaction. */
  queue: Queued[] | undefined;
  queueBytes: number;
  /** Whether a request failed to queue, which makes EXEC fail. */
  isQueueBroken: boolean;
  /** The state of each watched key at the time of WATCH (`atomic/key-states.ts`). */
  readonly watched: Map<string, number>;
  readonly channels: Set<string>;
  readonly patterns: Set<string>;
  readonly shardChannels: Set<string>;
  /** Total size of `patterns`, maintained by `PubSub`. */
  patternsBytes: number;
  /**
   * CLIENT REPLY mode. `skip next` suppresses the reply to CLIENT REPLY SKIP itself, and `skip` the reply to
   * the following request.
   */
  replies: "on" | "off" | "skip" | "skip next";
  /** Set while client-side caching is on (caching/tracking.ts). */
  tracking: Tracking | undefined;
}

/** What a session needs from its connection. */
export interface SessionOutput {
  /** Runs `action` after the replies to all in-flight requests are written; immediately if there are none. */
  afterRunning(action: () => void): void;
  /** Resolves once the finished replies have been sent, or the client has been disconnected as too slow. */
  drained(): Promise<void>;
  /** Sends an out-of-band message. */
  push(reply: Reply): void;
  /** Closes the connection after sending the replies to its in-flight requests. */
  close(): void;
}

type Origin = Pick<Session, "id" | "address" | "localAddress" | "sinceMs" | "access">;

/** Returns the state of a client that has just connected. */
export function newSession(
  output: SessionOutput,
  { id, address, localAddress, sinceMs, access }: Origin,
): Session {
  return {
    id,
    address,
    localAddress,
    sinceMs,
    access,
    lastMs: sinceMs,
    lastCommand: "",
    protocol: 2,
    database: 0,
    name: "",
    libraryName: "",
    libraryVersion: "",
    queue: undefined,
    queueBytes: 0,
    isQueueBroken: false,
    watched: new Map(),
    channels: new Set(),
    patterns: new Set(),
    shardChannels: new Set(),
    patternsBytes: 0,
    replies: "on",
    tracking: undefined,
    afterRunning: (action) => output.afterRunning(action),
    drained: () => output.drained(),
    push: (reply) => output.push(reply),
    close: () => output.close(),
  };
}

/** Whether the connection may use only subscriber commands: RESP2 cannot tell pushes from replies. */
export function isSubscriber(session: Session): boolean {
  return session.protocol === 2 && subscriptionCount(session) > 0;
}

export function subscriptionCount({ channels, patterns, shardChannels }: Session): number {
  return channels.size + patterns.size + shardChannels.size;
}

/** Leaves MULTI and returns what it has collected; `undefined` outside of a transaction. */
export function takeTransaction(session: Session): QueuedTransaction | undefined {
  const { queue, queueBytes: bytes, isQueueBroken: isBroken } = session;
  if (queue === undefined) return undefined;
  const watched = new Map(session.watched);
  endTransaction(session);
  return { queue, bytes, watched, isBroken };
}

/** Leaves MULTI: drops the queued commands and the watched keys. */
export function endTransaction(session: Session): void {
  session.queue = undefined;
  session.queueBytes = 0;
  session.isQueueBroken = false;
  session.watched.clear();
}
