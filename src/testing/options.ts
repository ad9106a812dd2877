// The options of `startCluster`, and their conversion to the flags of the node processes.

import { checkBoolean, checkInteger, invalidOption, optionError } from "../base/errors.ts";
import { isRecord } from "../base/is-record.ts";
import { argumentsOf, optionsWhere } from "../base/node-option-table.ts";
import { type NodeOptions, resolveNodeOptions } from "../server/options.ts";

export const NODES_MAX = 64;

/** The node options that have a flag of the same name, and may have one value on all nodes. */
const FLAG_OPTIONS = [...optionsWhere(({ isShared, value }) => isShared && value), "cluster"];

/** The node options that are flags without a value, and need a Redis port. */
const REDIS_OPTIONS = ["redisUnordered", "redisRedirects"] as const;

/** The options that all nodes of a test cluster share. Each node gets its own subfolder of `data`. */
export interface TestNodeOptions
  extends Pick<
    NodeOptions,
    | "memory"
    | "replicas"
    | "write"
    | "read"
    | "eviction"
    | "valueBytesMax"
    | "cluster"
    | "deadGrace"
    | "stopTimeout"
    | "recover"
    | "probation"
    | "data"
    | "snapshotEvery"
    | "logLevel"
    | "redisUnordered"
    | "redisRedirects"
  > {
  /** The secret that clients need. @default none, whatever RINGHOLD_SECRET says */
  readonly secret?: string | undefined;
}

/** Options of `startCluster`. */
export interface TestClusterOptions {
  /** The number of nodes, 1 to 64. @default 3 */
  readonly nodes?: number | undefined;
  /** Deals the nodes, also added ones, to `zone-1`, `zone-2` and so on in turn. @default no zones */
  readonly zones?: number | undefined;
  /** @default those of `ringhold node` */
  readonly node?: TestNodeOptions | undefined;
  /** Whether each node has a Redis port, for `redisUrl` and `redisUrls`. @default false */
  readonly redis?: boolean | undefined;
  /**
   * Whether all traffic passes through relays, which `isolate`, `partition` and `delay` need. Turn them off
   * in a load test, because they cost processor time.
   * @default true
   */
  readonly relays?: boolean | undefined;
}

/** What the supervisor needs to start a cluster. */
export interface ClusterPlan {
  readonly nodes: number;
  readonly zones: number | undefined;
  readonly hasRelays: boolean;
  readonly hasRedis: boolean;
  readonly nodeArguments: readonly string[];
  readonly dataDirectory: string | undefined;
}

/** Validates the options. @throws {CacheError} ERR_INVALID_OPTION naming the option */
export function resolveClusterPlan(options: TestClusterOptions): ClusterPlan {
  checkNames("options", options, ["nodes", "zones", "node", "redis", "relays"]);
  const { nodes = 3, zones, node = {}, redis = false, relays = true } = options;
  checkInteger("nodes", nodes, 1, NODES_MAX);
  if (zones !== undefined) checkInteger("zones", zones, 1, NODES_MAX);
  checkBoolean("redis", redis);
  checkBoolean("relays", relays);
  checkNames("node", node, [...FLAG_OPTIONS, ...REDIS_OPTIONS, "data", "secret"]);
  if (Array.isArray(node.secret)) throw invalidOption("node.secret", "one secret", "a list");
  const resolved = resolveNodeOptions({ ...node, redis: "127.0.0.1:0" }, () => "node-1");
  const switches = REDIS_OPTIONS.filter((name) => resolved[name]);
  if (switches.length > 0 && !redis)
    throw invalidOption("redis", `true when node.${switches[0]} is set`, redis);
  const nodeArguments = argumentsOf(node, [...FLAG_OPTIONS, ...switches]);
  return { nodes, zones, hasRelays: relays, hasRedis: redis, nodeArguments, dataDirectory: node.data };
}

function checkNames(group: string, given: object, known: readonly string[]): void {
  if (!isRecord(given)) throw invalidOption(group, "an object", given);
  const option = Object.keys(given).find((name) => !known.includes(name));
  if (option === undefined) return;
  throw optionError(
    option,
    `Unknown option ${option}: in startCluster, ${group} may have ${known.join(", ")}`,
  );
}
