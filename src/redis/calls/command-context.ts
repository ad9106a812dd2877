// The context of a command handler: the session of its connection, and the Redis server's services.

import type { NodeStatus } from "../../core/status.ts";
import type { Store } from "../../core/store/store.ts";
import type { Access } from "../../io/links/link.ts";
import type { Tracker } from "../caching/tracking.ts";
import type { ClusterMap } from "../failover/cluster-map.ts";
import type { Databases } from "../keyspace/databases.ts";
import type { EditQueue } from "../keyspace/edit-queue.ts";
import type { KeyScan } from "../keyspace/key-scan.ts";
import type { CoreKeyspace, Wanted } from "../keyspace/keyspace.ts";
import type { ReadReservations } from "../keyspace/read-reservations.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import type { Reply } from "../protocol/reply.ts";
import type { KeyspaceNotifications } from "../pub-sub/keyspace-notifications.ts";
import type { PubSub } from "../pub-sub/pub-sub.ts";
import type { PubSubQueries } from "../pub-sub/pub-sub-queries.ts";
import type { ScriptCache } from "../scripts/script-cache.ts";
import type { ScriptLog } from "../scripts/script-log.ts";
import type { ScriptRunner } from "../scripts/script-runner.ts";
import type { Session } from "../session/session.ts";
import type { Call } from "./command-call.ts";
import type { CommandStatistics } from "./command-statistics.ts";

/** Returns the counters that INFO reports, all zero. */
export function newCounters() {
  return {
    connectionsTotal: 0,
    commandsTotal: 0,
    rejectedTotal: 0,
    hitsTotal: 0,
    missesTotal: 0,
    slowReadersTotal: 0,
  };
}

/** The services that the Redis server offers to command handlers. */
export interface Services {
  readonly keyspace: CoreKeyspace;
  readonly edits: EditQueue;
  readonly reservations: ReadReservations;
  readonly pubSub: PubSub;
  readonly listeners: PubSubQueries;
  readonly notifications: KeyspaceNotifications;
  readonly scripts: ScriptRunner;
  readonly scriptCache: ScriptCache;
  readonly scriptLog: ScriptLog;
  readonly tracker: Tracker;
  readonly sweep: KeyScan;
  readonly databases: Databases;
  /** Returns this node's store, for statistics; `undefined` if a test has replaced the node's core. */
  store(): Store | undefined;
  /**
   * Returns the size of a key's value; `undefined` if this node is not a replica of the key. It is 0 for a
   * large collection of which `want` selects a part.
   */
  localSize(key: string, want?: Wanted): number | undefined;
  readonly map: ClusterMap;
  readonly counters: ReturnType<typeof newCounters>;
  readonly statistics: CommandStatistics;
  /** Whether the server presents itself as a Redis Cluster. */
  readonly isCluster: boolean;
  /** Whether commands on different keys may take effect in any order, also the keys of one MGET or MSET. */
  readonly isUnordered: boolean;
  /** Whether connections must authenticate. */
  readonly isSecured: boolean;
  /** Checks a user name and secret in constant time. Returns `undefined` if they are wrong. */
  accessOf(name: string, secret: Uint8Array): Access | undefined;
  onAuthenticated(session: Session): void;
  onAuthFailed(session: Session): void;
  /** Reports a request that the user is not authorized to make. */
  onDenied(session: Session, reason: string): void;
  readonly port: number;
  readonly runId: string;
  readonly valueBytesMax: number;
  readonly collectionBytesMax: number;
  readonly memoryBytes: number;
  readonly connectionsMax: number;
  status(): NodeStatus;
  /** Minimum number of replicas that hold every acknowledged write. */
  guaranteedReplicas(): number;
  wallMs(): number;
  /** Whether the node lacks a ring, or has yet to check its clock, by which commands compute expiry times. */
  isLoading(): boolean;
  sessions(): Iterable<Session>;
  session(id: number): Session | undefined;
  onBug(error: unknown): void;
}

type KeyServices = Pick<Services, "wallMs" | "valueBytesMax" | "counters" | "edits" | "isCluster">;

/** A {@link Handler} that uses only its call's keyspace, so it also runs in transactions and scripts. */
export type KeyHandler = (call: Call, context: { readonly services: KeyServices }) => Reply | undefined;

export interface Context {
  readonly session: Session;
  readonly services: Services;
  /** For a script that runs in a batch (`pipelining/script-series.ts`). */
  readonly series?:
    | { run(script: ViewRun<Reply>, view: KeyView, context: Context): Promise<Reply> }
    | undefined;
}

/** Commands that run on the private view of a transaction. */
export interface ViewRun<T> {
  /**
   * Runs the commands on `view`. Called again for each retry, so it must have no other side effects.
   *
   * @param later What may run next on the same view, in order.
   */
  run(view: KeyView, context: Context, later?: readonly ViewRun<unknown>[]): Promise<T>;
}

/**
 * Runs a command. Returns the reply, a promise of it, or `undefined` if the handler ends the call itself, now
 * or later. Throws a `CommandError` for an invalid request.
 */
export type Handler = (call: Call, context: Context) => Reply | Promise<Reply> | undefined;
