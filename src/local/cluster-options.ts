// The options of a local cluster.

import type { ProcessTable } from "./process-table.ts";
import type { NodeEntry, NodeHost } from "./state-directory.ts";

export interface LocalClusterOptions {
  /** Directory for `cluster.json` and the node logs. @default ".ringhold" */
  readonly stateDirectory?: string;
  /** Number of nodes, 1 to 64. @default 5 */
  readonly nodes?: number;
  /** The first of the nodes' consecutive ports; 0 picks any free ports. @default 7400 */
  readonly basePort?: number;
  /** The first of the nodes' consecutive Redis ports; 0 picks any free ports. @default no Redis servers */
  readonly redisBasePort?: number | undefined;
  /**
   * Starts one node on each of these hosts (such as network namespaces), ignoring `nodes`. Every node listens
   * on `basePort`, unless that is 0. @default all nodes on 127.0.0.1
   */
  readonly places?: readonly NodeHost[];
  /** Further flags for every node, such as `["--memory", "64mb"]`. */
  readonly nodeArguments?: readonly string[];
  /** Deals the nodes, also later ones, to `zone-1`, `zone-2` and so on in turn. @default no zones */
  readonly zones?: number | undefined;
  /** Flags for the `node` program of every node. */
  readonly v8Flags?: readonly string[];
  /** Chooses the nodes' ports instead of `basePort`, and may cut nodes off. */
  readonly network?: LocalNetwork;
  /** Tracks the nodes' processes. With one, no other process can open the cluster. @default the system's */
  readonly processes?: ProcessTable;
  readonly clusterName?: string | undefined;
  readonly secretFile?: string | undefined;
  /** Snapshot directory, with a subfolder named after each node. @default no snapshots */
  readonly dataDirectory?: string | undefined;
  /** Path of another release's built `ringhold` script, for mixed-version tests. @default this package's */
  readonly command?: string;
  /** Whether the nodes outlive this process. @default false */
  readonly isDetached?: boolean;
  /** Time limit for a node to become ready, in ms. @default 30000; longer for more than five nodes */
  readonly readyTimeoutMs?: number | undefined;
  readonly onProgress?: (line: string) => void;
  /** Aborting cancels the start, stops the nodes started so far, and rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The network between the nodes, if their owner controls it. */
export interface LocalNetwork {
  /** Returns the ports of a node, which are the same in every call. */
  assignPorts(name: string): Promise<AssignedPorts>;
  /** Whether the node cannot reach the main part of the cluster. */
  isCutOff(name: string): boolean;
  /** Whether nothing passes between these two nodes. */
  isCut(ends: readonly [string, string]): boolean;
}

export type AssignedPorts = Pick<NodeEntry, "port" | "advertisedPort" | "redisPort" | "advertisedRedisPort">;
