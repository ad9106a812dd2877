// The public interface of a test cluster. start-cluster.ts implements it.

import type { Cache, CacheOptions, NodeStatus } from "../index.ts";

/**
 * A cluster of real node processes, for tests. Calls reject with ERR_INVALID_ARGUMENT for an unknown node,
 * ERR_UNREACHABLE if a node does not start or answer, and ERR_CLOSED after `stop`.
 */
export interface TestCluster {
  /** The addresses of all nodes, for `connect`. */
  readonly url: string;
  /** The variables that point `createCache` at this cluster. They also blank those that would conflict. */
  readonly env: Readonly<Record<string, string>>;
  /** The nodes' names, as in `cache.locate(key).replicas`. A killed node is listed until it is removed. */
  readonly names: readonly string[];
  /**
   * One `redis://host:port` for the cluster, as behind a load balancer. Each new connection goes to the first
   * of `names` that is ready, and stays there.
   *
   * @throws {CacheError} ERR_UNSUPPORTED without the option `redis`
   */
  readonly redisUrl: string;
  /** `redis://host:port` of each node, in the order of `names`. Empty without the option `redis`. */
  readonly redisUrls: readonly string[];
  /** Returns a new client, which is closed with the cluster. */
  connect(options?: CacheOptions): Promise<Cache>;
  /** Ends the processes of one or more nodes at once: as a crash, or gracefully with "SIGTERM". */
  kill(names: string | readonly string[], signal?: "SIGKILL" | "SIGTERM"): Promise<void>;
  /** Freezes the node's process, or on Windows holds its traffic. Its connections stay open. */
  pause(name: string): Promise<void>;
  resume(name: string): Promise<void>;
  /**
   * Stops the node gracefully if it runs, and starts it with the same name and address. Resolves when it
   * serves, or when it has to wait for other nodes that are down.
   */
  restart(name: string): Promise<void>;
  /** Starts another node, and resolves to its name when it serves. */
  add(): Promise<string>;
  /** Starts that many nodes at once, and resolves to their names when all serve. */
  add(count: number): Promise<string[]>;
  /**
   * Removes one or more nodes for good. Each first transfers its keys, unless it is killed or cut off from
   * nodes.
   */
  remove(names: string | readonly string[]): Promise<void>;
  /**
   * Cuts the node off in both directions: from clients, which include Redis clients, from nodes, or by
   * default from both. Those connections go silent.
   */
  isolate(name: string, options?: { readonly from?: "clients" | "nodes" | undefined }): Promise<void>;
  /**
   * Silences the connections between two or more groups of nodes, in place of any earlier partition. Clients,
   * and nodes in no group, still reach all nodes. A node that is added later is in the largest group.
   */
  partition(...groups: readonly (readonly string[])[]): Promise<void>;
  /** Delays all that the node sends, and so each round trip, by milliseconds or a time such as "200ms". */
  delay(name: string, duration: number | string): Promise<void>;
  /** Ends every isolation, partition and delay. They outlast a restart. */
  heal(): Promise<void>;
  /**
   * Waits until every key has all its copies. A node that is down holds that up until it returns, is removed
   * or has been dead for `deadGrace`.
   *
   * @throws {CacheError} ERR_TIMEOUT with the nodes' verdicts after `timeout`, by default two minutes
   */
  untilSafe(options?: { readonly timeout?: number | string }): Promise<void>;
  /**
   * Waits until the nodes that cannot reach this one have detected its failure.
   *
   * @throws {CacheError} ERR_TIMEOUT after 30 s
   */
  untilDead(name: string): Promise<void>;
  /** Returns the node's view of the cluster, even while it is isolated. */
  status(name: string): Promise<NodeStatus>;
  /** Returns what the node has logged, across its restarts. */
  log(name: string): Promise<string>;
  /** Closes the clients, kills the nodes and deletes their logs. Idempotent. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
