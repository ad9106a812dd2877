// The options of `startCluster`, and their conversion to the flags of the node processes.

import { CacheError, invalidOption } from "../base/errors.ts";
import { isRecord } from "../base/is-record.ts";
import { type NodeOptions, resolveNodeOptions } from "../server/options.ts";

const NODES_MAX = 64;

/** The node options that have a flag of the same name, and may have one value on all nodes. */
const FLAG_OPTIONS = [
  ...(["memory", "replicas", "write", "read", "eviction", "valueBytesMax", "cluster"] as const),
  ...(["deadGrace", "stopTimeout", "recover", "probation", "snapshotEvery", "logLevel"] as const),
] satisfies (keyof TestNodeOptions)[];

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
  > {
  /** The secret that clients need. @default none, whatever RINGHOLD_SECRET says */
  readonly secret?: string | undefined;
}

/** Options of `startCluster`. */
export interface TestClusterOptions {
  /** The number of nodes, 1 to 64. @default 3 */
  readonly nodes?: number | undefined;
  /** @default those of `ringhold node` */
  readonly node?: TestNodeOptions | undefined;
  /** Whether each node has a Redis port, which `redisUrls` lists. @default false */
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
  readonly hasRelays: boolean;
  readonly hasRedis: boolean;
  readonly nodeArguments: readonly string[];
  readonly dataDirectory: string | undefined;
}

/** Validates the options. @throws {CacheError} ERR_INVALID_OPTION naming the option */
export function resolveClusterPlan(options: TestClusterOptions): ClusterPlan {
  checkNames("options", options, ["nodes", "node", "redis", "relays"]);
  const { nodes = 3, node = {}, redis = false, relays = true } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw invalidOption("nodes", `an integer from 1 to ${NODES_MAX}`, nodes);
  if (typeof redis !== "boolean") throw invalidOption("redis", "true or false", redis);
  if (typeof relays !== "boolean") throw invalidOption("relays", "true or false", relays);
  checkNames("node", node, [...FLAG_OPTIONS, "data", "secret", "redisUnordered"]);
  if (Array.isArray(node.secret)) throw invalidOption("node.secret", "one secret", "a list");
  const { redisUnordered } = resolveNodeOptions(node, () => "node-1");
  if (redisUnordered && !redis) throw invalidOption("redis", "true when node.redisUnordered is set", redis);
  const nodeArguments = FLAG_OPTIONS.flatMap((name) =>
    node[name] === undefined ? [] : [`--${name.replaceAll(/[A-Z]/g, "-$&").toLowerCase()}`, `${node[name]}`],
  );
  if (redisUnordered) nodeArguments.push("--redis-unordered");
  return { nodes, hasRelays: relays, hasRedis: redis, nodeArguments, dataDirectory: node.data };
}

function checkNames(group: string, given: object, known: readonly string[]): void {
  if (!isRecord(given)) throw invalidOption(group, "an object", given);
  const option = Object.keys(given).find((name) => !known.includes(name));
  if (option === undefined) return;
  const message = `Unknown option ${option}: in startCluster, ${group} may have ${known.join(", ")}`;
  throw new CacheError("ERR_INVALID_OPTION", message, { details: { option } });
}
