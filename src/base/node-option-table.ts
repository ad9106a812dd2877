// The table of a node's options. The command's flags, the environment variables, the arguments of node
// processes and the check for unknown names derive from it. `server/options.ts` has the types and defaults.
//
// The option `stopTimeout` is the flag `--stop-timeout` and the variable RINGHOLD_STOP_TIMEOUT.

export interface OptionRow {
  /** The help text of the flag. An option without one has no flag. */
  readonly help?: string;
  /** The placeholder of the flag's value, which also selects its parser. A switch has none. */
  readonly value?: string;
  /** Whether a local cluster passes the flag to all its nodes. */
  readonly isShared?: boolean;
}

/** In the order of the command's help. `server/options.ts` makes a forgotten name a compile error. */
export const NODE_OPTIONS = {
  name: {
    value: "id",
    help: "node id, stable across restarts (default derived from the address: node-127.0.0.1-7400)",
  },
  listen: { value: "host:port", help: "address to listen on (default 127.0.0.1:7400)" },
  advertise: { value: "host:port", help: "address that peers and clients connect to (default as --listen)" },
  join: { value: "addresses", help: "some or all nodes of the cluster to join: HOST:PORT,HOST:PORT" },
  bootstrap: { help: "start a new cluster at once, even if --join is given" },
  cluster: { value: "name", help: "the cluster's name (default ringhold)" },
  zone: { value: "name", help: "failure domain, such as the machine's name" },
  weight: { value: "number", help: "share of the ring relative to other nodes, 1 to 64 (default 1)" },
  redis: { value: "host:port", help: "accept Redis clients on this address" },
  redisCluster: { isShared: true, help: "present the nodes to Redis clients as a Redis Cluster" },
  redisRedirects: {
    isShared: true,
    help: "like --redis-cluster, and answer MOVED so that clients follow the ring",
  },
  redisUnordered: {
    isShared: true,
    help: "run a Redis connection's commands on different keys concurrently, in any order",
  },
  secretFile: { value: "file", help: "file with the cluster's secret (or RINGHOLD_SECRET)" },
  usersFile: { value: "file", help: "file with users and what they may do (`ringhold user` edits it)" },
  data: { value: "folder", help: "folder for snapshots; the latest is loaded at start" },
  leaveOnStop: { help: "transfer the slots and leave the ring permanently when stopped" },
  memory: shared("size", "memory limit for entries (default 256mb)"),
  replicas: shared("count", "copies of each key, 1 to 7 (default 3)"),
  write: shared("mode", "write consistency level for calls that set none (default quorum)"),
  read: shared("mode", "read consistency level for calls that set none (default one)"),
  eviction: shared("policy", "evict any key, or only volatile ones, which have a TTL (default all)"),
  valueBytesMax: shared("size", "largest value (default 8mb, or a quarter of --memory)"),
  deadGrace: shared("duration", "time until a dead node is removed from the cluster (default 60s)"),
  snapshotEvery: shared("duration", "how often a snapshot is written to --data (default 5m)"),
  stopTimeout: shared(
    "duration",
    "how long a stopping node may take to transfer its data; 0 skips the transfer (default 20s)",
  ),
  recover: shared("mode", "when to form a new cluster after most nodes fail (default replaced)"),
  probation: shared(
    "duration",
    "how long a new node must last before it enters the ring (default 20s if --join is one DNS name, else 0)",
  ),
  logLevel: shared("level", "what is logged on stderr, as JSON lines"),
  secret: {},
  tls: {},
  readyTimeout: {},
  connectionsMax: {},
  connectionsPerAddressMax: {},
  logger: {},
  onEvent: {},
  membership: {},
  replication: {},
} as const satisfies Record<string, OptionRow>;

export type NodeOptionName = keyof typeof NODE_OPTIONS;

/** Returns the names of the options whose rows match, in the table's order. */
export function optionsWhere(matches: (row: OptionRow) => unknown): NodeOptionName[] {
  return (Object.keys(NODE_OPTIONS) as NodeOptionName[]).filter((name) => matches(NODE_OPTIONS[name]));
}

export function flagOf(option: string): string {
  return `--${option.replaceAll(/[A-Z]/g, "-$&").toLowerCase()}`;
}

/** Returns the option's environment variable, without the prefix `RINGHOLD_`. */
export function variableOf(option: string): string {
  return option.replaceAll(/[A-Z]/g, "_$&").toUpperCase();
}

/** Returns the command-line arguments that give a node process the named options, where they are set. */
export function argumentsOf(options: object, names: readonly string[]): string[] {
  const durations: readonly string[] = optionsWhere(({ value }) => value === "duration");
  return Object.entries(options).flatMap(([name, value]) => {
    if (!names.includes(name) || value === undefined || value === false) return [];
    if (value === true) return [flagOf(name)];
    return [flagOf(name), typeof value === "number" && durations.includes(name) ? `${value}ms` : `${value}`];
  });
}

function shared(value: string, help: string): OptionRow {
  return { value, help, isShared: true };
}
