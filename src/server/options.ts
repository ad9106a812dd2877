// Node options, for both `startNode` and the command line. Only this file validates them: first singly, then
// in combination. An unknown name is an error, because silently ignoring a mistyped safety option is worse
// than not starting. The secret is held in a `Secret` object, so that no log, status or error can show it.

import { types } from "node:util";
import {
  type Address,
  DEFAULT_PORT,
  formatAddress,
  isLoopbackHost,
  parseAddress,
  SEEDS_MAX,
} from "../base/connection/address.ts";
import { parseJoinUrl } from "../base/connection/cluster-url.ts";
import { checkBoolean, checkInteger, checkOneOf, invalidOption, optionError } from "../base/errors.ts";
import { isRecord } from "../base/is-record.ts";
import { NODE_OPTIONS } from "../base/node-option-table.ts";
import { nearestName } from "../base/text/did-you-mean.ts";
import { shortenName } from "../base/text/shorten-name.ts";
import { parseBytes, parseDurationMs } from "../base/text/units.ts";
import { COLLECTION_BYTES_DEFAULT } from "../core/collections/collection-format.ts";
import type { NodeEvent } from "../core/events.ts";
import { isSingleName } from "../core/membership/bootstrap-election.ts";
import type { ReadMode, WriteMode } from "../core/messages/values.ts";
import {
  MEMBERSHIP_DEFAULTS,
  type MembershipOptions,
  REPLICATION_DEFAULTS,
  type RecoverMode,
  type ReplicationOptions,
  resolveNodeCoreOptions,
} from "../core/options.ts";
import type { SegmentStoreOptions } from "../core/store/segment-store-options.ts";
import { EVICTION_POLICIES, type EvictionPolicy } from "../core/store/store.ts";
import { isPem } from "../io/security/pem.ts";
import { LOG_LEVELS, type LogLevel, type NodeLogger } from "./observability/logger.ts";
import { resolveSecret } from "./security/secret.ts";
import { type NodeTls, type NodeTlsFiles, withHiddenKey } from "./security/tls.ts";

export const MEMORY_BYTES_DEFAULT = 256 * 1024 * 1024;
const MEMORY_BYTES_MIN = 1024 * 1024;
/** A value's maximum size as a fraction of `memory`. A value plus its key must fit in half of `memory`. */
const VALUE_SHARE_MAX = 0.49;
/** The most memory that the store can address. A node uses one core, so larger machines run several nodes. */
export const MEMORY_BYTES_MAX = 32 * 1024 ** 3;
const VALUE_BYTES_DEFAULT = 8 * 1024 * 1024;
const VALUE_BYTES_MAX = 256 * 1024 * 1024;
const READY_TIMEOUT_MS_DEFAULT = 30_000;
const STOP_TIMEOUT_MS_DEFAULT = 20_000;
/** Longer than a bad release usually takes to crash, and shorter than an autoscaler's reaction time. */
export const PROBATION_MS_DEFAULT = 20_000;
const SNAPSHOT_EVERY_MS_DEFAULT = 5 * 60_000;
const REDIS_PORT = 6379;

/** A node's options. Everything has a default: `{}` is a new cluster of one node on loopback. */
export interface NodeOptions {
  /**
   * The node's ID, made of `[A-Za-z0-9._-]`. Keep it the same across restarts, or the node counts as a new
   * member. A name over 64 characters is shortened to 64, with a hash that keeps it distinct.
   * @default derived from its address, such as "node-127.0.0.1-7400"
   */
  readonly name?: string | undefined;
  /**
   * The `host:port` to listen on; port 0 picks a free port. A non-loopback host requires a secret.
   * @default "127.0.0.1:7400"
   */
  readonly listen?: string | undefined;
  /** The `host:port` at which other nodes and clients reach this node. @default the bound `listen` address */
  readonly advertise?: string | undefined;
  /**
   * Seed addresses, as `"a:7400,b:7400"`, `"ringhold://a,b"` or an array. The list may include this node, and
   * a DNS name may resolve to several nodes. If no cluster exists yet, the seeds bootstrap one together.
   * @default none: the node bootstraps a cluster, unless a running one dials it within 2.5 s
   */
  readonly join?: string | readonly string[] | undefined;
  /**
   * Whether to bootstrap a new cluster immediately and ignore `join`. Use it on one node only, and only once.
   * @default true if `join` is empty, but only after that wait
   */
  readonly bootstrap?: boolean | undefined;
  /**
   * Failure domain, such as a rack. A key's replicas go to different zones where possible.
   * @default the advertised host, so that each machine is a zone. There is no default zone on 127.0.0.1, or
   * in a cluster whose other members have none.
   */
  readonly zone?: string | undefined;
  /** This node's share of the slots relative to other nodes, an integer from 1 to 64. @default 1 */
  readonly weight?: number | undefined;
  /** Memory for entries and their metadata, in bytes or as `"256mb"`; at least 1 MiB. @default "256mb" */
  readonly memory?: number | string | undefined;
  /** The number of copies of each key, 1 to 7. Must be the same on all nodes of a cluster. @default 3 */
  readonly replicas?: number | undefined;
  /** The default write mode, which decides when a write is acknowledged. @default "quorum" */
  readonly write?: WriteMode | undefined;
  /** The default read mode, which decides how many replicas answer a read. @default "one" */
  readonly read?: ReadMode | undefined;
  /** The cluster's name. Nodes with a different cluster name are refused. @default "ringhold" */
  readonly cluster?: string | undefined;
  /**
   * The `host:port` for Redis clients; port 0 picks a free port. A non-loopback host requires a secret.
   * @default none: no Redis server
   */
  readonly redis?: string | undefined;
  /**
   * Whether the Redis server acts as a Redis Cluster node, so that cluster-aware clients connect to a key's
   * owner. Otherwise the cluster looks like a single Redis server.
   * @default false
   */
  readonly redisCluster?: boolean | undefined;
  /**
   * Implies `redisCluster`, and answers `MOVED` for another node's keys, so that cluster clients follow
   * changes of the ring. Standalone clients then no longer work. @default false
   */
  readonly redisRedirects?: boolean | undefined;
  /**
   * Runs a Redis connection's commands on different keys concurrently. An application's writes and scripts
   * are then several times faster, but other clients may see them out of order. @default false
   */
  readonly redisUnordered?: boolean | undefined;
  /**
   * Which entries a full node evicts. With `volatile`, an entry without a TTL counts as pinned: it is never
   * evicted, and such writes fail once they fill half of the memory. Set it on all nodes. @default "all"
   */
  readonly eviction?: "all" | "volatile" | undefined;
  /**
   * The shared secret (16 to 1,024 bytes) for challenge-response authentication of nodes and clients. During
   * rotation, a list with the active secret first.
   * @default none
   */
  readonly secret?: string | readonly string[] | undefined;
  /** A file of secrets, one per line, to use instead of `secret`. Reloaded when it changes. @default none */
  readonly secretFile?: string | undefined;
  /**
   * A file of users, each with its own secret and permissions (ACL). Requires a cluster secret. Reloaded when
   * it changes.
   * @default none
   */
  readonly usersFile?: string | undefined;
  /** TLS certificates, or their files, which are reloaded when they change. @default none: no TLS */
  readonly tls?: NodeTls | NodeTlsFiles | undefined;
  /**
   * Maximum size of a value, in bytes or as `"8mb"`; at most 256 MiB. It is capped at about half of `memory`.
   * Unless it is below 8 MiB, a collection may also reach 64 MiB, or a quarter of `memory` if that is less.
   * @default 8 MiB, or a quarter of `memory` when that is less
   */
  readonly valueBytesMax?: number | string | undefined;
  /** How long a node may be dead before others take over its slots, in ms or as `"60s"`. @default "60s" */
  readonly deadGrace?: number | string | undefined;
  /**
   * This node's own folder for snapshots, from which it restarts with its data. Created if it is missing.
   * @default none: nothing is written to disk
   */
  readonly data?: string | undefined;
  /** Interval between snapshots, in ms or as `"5m"`; 0 writes one only when the node stops. @default "5m" */
  readonly snapshotEvery?: number | string | undefined;
  /** Whether stopping transfers the node's slots and removes it from the ring permanently. @default false */
  readonly leaveOnStop?: boolean | undefined;
  /**
   * Time limit for a stopping node to transfer its slots, in ms or as `"20s"`; 0 skips the transfer. After
   * the limit the node stops anyway. No transfer is needed if keys have three or more replicas and all other
   * members are healthy.
   * @default "20s", which leaves time to drain within the 30 s that Kubernetes and ECS allow
   */
  readonly stopTimeout?: number | string | undefined;
  /**
   * When the surviving nodes resume service after half of the nodes or more are lost. `"replaced"`: once
   * there is evidence that the missing nodes are gone. `"always"`: without evidence, so both sides of a
   * partition resume. `"never"`: they wait for the missing nodes. Resuming can empty the cache.
   * Use the same value on all nodes.
   * @default "replaced"
   */
  readonly recover?: RecoverMode | undefined;
  /**
   * How long a new node must last before the cluster relies on it, in ms or as `"20s"`. Meanwhile it is ready
   * and serves clients, but enters the ring only to replace a member. A longer time catches later crashes of
   * a bad release, and delays added capacity.
   * @default "20s" with `createCache` or if `join` is one DNS name; otherwise 0
   */
  readonly probation?: number | string | undefined;
  /**
   * How long to wait for the node to become ready, in ms or as `"30s"`; 0 waits forever. A node that replaces
   * a dead member is normally ready within seconds. If dead members outnumber new nodes, joining is blocked
   * until the cluster removes the dead members, which takes `deadGrace`.
   * @default 30000
   */
  readonly readyTimeout?: number | string | undefined;
  /** With this many connections open, further clients are refused. 16 to 65,536. @default 10000 */
  readonly connectionsMax?: number | undefined;
  /**
   * Maximum connections from one IP address (one /64 for IPv6), from 1 to `connectionsMax`.
   * @default half of `connectionsMax`, so that one host cannot use up all connections
   */
  readonly connectionsPerAddressMax?: number | undefined;
  /** The level of the log, which is written to stderr as JSON lines. @default "silent" */
  readonly logLevel?: LogLevel | undefined;
  /** pino, winston, bunyan, `console`, or an object with pino's four methods. Replaces `logLevel`. */
  readonly logger?: NodeLogger | undefined;
  /** Called with each event, in order. Must not throw or block. @default none */
  readonly onEvent?: ((event: NodeEvent) => void) | undefined;
  /** Timing of failure detection; see {@link MembershipOptions}. */
  readonly membership?: Partial<MembershipOptions> | undefined;
  /** Timing and limits of replication; see {@link ReplicationOptions}. */
  readonly replication?: Partial<ReplicationOptions> | undefined;
}

/** {@link NodeOptions} with all defaults applied and all strings parsed. */
export type ResolvedNodeOptions = ReturnType<typeof resolveNodeOptions>;

/**
 * Applies the defaults and validates the options. Does not change its argument; returns a frozen object.
 *
 * @param defaultName supplies the id of a node without a name
 * @throws {CacheError} ERR_INVALID_OPTION naming the option and, unless it is the secret, the value received
 */
export function resolveNodeOptions(
  input: NodeOptions,
  defaultName: (listen: Address, advertise: Address | undefined) => string = () => "unnamed",
) {
  if (!isRecord(input as unknown)) throw invalidOption("options", "an object", input);
  checkNames("", input, Object.keys(NODE_OPTIONS satisfies Record<keyof NodeOptions, object>));
  const text = (name: "name" | "zone" | "cluster", fallback: string): string =>
    checkType(name, input[name] ?? fallback, "string", "a text");
  const listen = address("listen", input.listen ?? `127.0.0.1:${DEFAULT_PORT}`);
  const advertise = input.advertise === undefined ? undefined : address("advertise", input.advertise);
  const memory = input.memory ?? MEMORY_BYTES_DEFAULT;
  const memoryBytes = bytes("memory", memory, MEMORY_BYTES_MIN, MEMORY_BYTES_MAX);
  const valueBytesFallback = Math.min(VALUE_BYTES_DEFAULT, Math.floor(memoryBytes / 4));
  const valueBytesMax = bytes("valueBytesMax", input.valueBytesMax ?? valueBytesFallback, 1, VALUE_BYTES_MAX);
  const seeds = resolveSeeds(input.join ?? []);
  const bootstrap = checkBoolean("bootstrap", input.bootstrap ?? seeds.length === 0);
  const connectionsMax = checkInteger("connectionsMax", input.connectionsMax ?? 10_000, 16, 65_536);
  const perAddress = input.connectionsPerAddressMax ?? Math.ceil(connectionsMax / 2);
  // Validate the state machine's options now, with a placeholder address: the port is not bound yet.
  const core = resolveNodeCoreOptions({
    id: shortenName(text("name", defaultName(listen, advertise))),
    address: "",
    generation: 1,
    zone: shortenName(text("zone", "")),
    weight: input.weight ?? 1,
    clusterName: text("cluster", "ringhold"),
    replicas: input.replicas ?? 3,
    recover: input.recover ?? "replaced",
    defaultWrite: input.write ?? "quorum",
    defaultRead: input.read ?? "one",
    // Cap the value size limit at what fits in memory, so that a larger value gets a "too large" error.
    valueBytesMax: Math.min(valueBytesMax, Math.floor(memoryBytes * VALUE_SHARE_MAX)),
    membership: membershipPart(input),
    replication: part("replication", input.replication, REPLICATION_DEFAULTS),
  });
  const options = {
    name: core.id,
    listen,
    /** `undefined` to advertise the listen address. Port 0 stands for the bound port. */
    advertise,
    /** The seeds, as `host:port`. Empty for a node that bootstraps a cluster. */
    seeds: Object.freeze(bootstrap ? [] : seeds),
    isFounder: bootstrap,
    /** Whether the node founds a cluster only because it has no seeds. */
    isFounderByDefault: bootstrap && input.bootstrap === undefined,
    zone: core.zone,
    weight: core.weight,
    memoryBytes,
    replicas: core.replicas,
    write: core.defaultWrite,
    read: core.defaultRead,
    cluster: core.clusterName,
    redis: input.redis === undefined ? undefined : redisAddress(input.redis),
    redisCluster: checkBoolean("redisCluster", input.redisCluster ?? false),
    redisRedirects: checkBoolean("redisRedirects", input.redisRedirects ?? false),
    redisUnordered: checkBoolean("redisUnordered", input.redisUnordered ?? false),
    eviction: resolveEviction(input.eviction ?? "all"),
    secret: resolveSecret(input.secret),
    secretFile: file("secretFile", input.secretFile),
    usersFile: file("usersFile", input.usersFile),
    tls: resolveTls(input.tls),
    valueBytesMax: core.valueBytesMax,
    data: file("data", input.data),
    snapshotEveryMs: duration("snapshotEvery", input.snapshotEvery ?? SNAPSHOT_EVERY_MS_DEFAULT),
    leaveOnStop: checkBoolean("leaveOnStop", input.leaveOnStop ?? false),
    stopTimeoutMs: duration("stopTimeout", input.stopTimeout ?? STOP_TIMEOUT_MS_DEFAULT),
    recover: core.recover,
    probationMs: duration("probation", input.probation ?? (isSingleName(seeds) ? PROBATION_MS_DEFAULT : 0)),
    readyTimeoutMs: duration("readyTimeout", input.readyTimeout ?? READY_TIMEOUT_MS_DEFAULT),
    connectionsMax,
    connectionsPerAddressMax: checkInteger("connectionsPerAddressMax", perAddress, 1, connectionsMax),
    logLevel: checkOneOf("logLevel", input.logLevel ?? "silent", LOG_LEVELS),
    logger: resolveLogger(input.logger),
    onEvent:
      input.onEvent === undefined
        ? undefined
        : checkType("onEvent", input.onEvent, "function", "a function of one event"),
    membership: core.membership,
    replication: core.replication,
  };
  if (valueBytesMax > memoryBytes)
    throw invalidOption("valueBytesMax", `at most memory (${memoryBytes} bytes)`, valueBytesMax);
  checkPairs(input, options, seeds);
  return Object.freeze(options);
}

/** The largest collection. A limit on values that is below the default holds for collections too. */
export function collectionBytesMaxOf({ valueBytesMax, memoryBytes }: ResolvedNodeOptions): number {
  const bytes = Math.min(COLLECTION_BYTES_DEFAULT, Math.floor(memoryBytes / 4));
  return valueBytesMax < VALUE_BYTES_DEFAULT ? valueBytesMax : Math.max(valueBytesMax, bytes);
}

function checkPairs(input: NodeOptions, options: ResolvedNodeOptions, seeds: readonly string[]): void {
  const { advertise, secret, secretFile, usersFile } = options;
  const forbid = (option: keyof NodeOptions, when: string): never => {
    throw invalidOption(option, `left out when ${when}`, input[option]);
  };
  if (!options.isFounder && seeds.length === 0)
    throw invalidOption("join", "given when bootstrap is false (name a node of the cluster)", input.join);
  if (input.logger !== undefined && input.logLevel !== undefined)
    forbid("logLevel", "logger is given (the logger has its own level)");
  if (advertise !== undefined && isWildcardHost(advertise.host))
    throw invalidOption("advertise", "an address that others can reach", formatAddress(advertise));
  if (options.snapshotEveryMs !== SNAPSHOT_EVERY_MS_DEFAULT && options.data === undefined)
    forbid("snapshotEvery", "data is not given");
  if (options.redisRedirects && options.redis === undefined) forbid("redisRedirects", "redis is not given");
  if (options.redisCluster && options.redis === undefined) forbid("redisCluster", "redis is not given");
  if (secret !== undefined && secretFile !== undefined) forbid("secretFile", "secret is given");
  if (secret !== undefined || secretFile !== undefined) return;
  if (usersFile !== undefined) forbid("usersFile", "there is no secret (nodes need one)");
  demandLoopback("listen", options.listen);
  if (options.redis !== undefined) demandLoopback("redis", options.redis);
}

/** Without a secret, a node may listen only on loopback. */
function demandLoopback(option: "listen" | "redis", address: Address): void {
  if (isLoopbackHost(address.host)) return;
  throw optionError(
    option,
    `Refusing to listen on ${formatAddress(address)} without a secret, because anyone who can reach it could read and ` +
      "change the cache: set one with --secret-file or RINGHOLD_SECRET (option secret), or listen on 127.0.0.1",
  );
}

/** Whether the host is a wildcard (`0.0.0.0` or `::`), which can be bound but not advertised. */
export function isWildcardHost(host: string): boolean {
  return /^(0\.0\.0\.0|[0:]*:[0:]*)$/.test(host);
}

/** Throws for an unknown or null option, and suggests the nearest known name. */
function checkNames(prefix: string, input: object, known: readonly string[]): void {
  for (const [name, value] of Object.entries(input)) {
    const option = `${prefix}${name.slice(0, 100)}`;
    // Reject `null`, which would otherwise be treated as an omitted option.
    if (value === null) throw invalidOption(option, "left out or given a value", value);
    if (known.includes(name)) continue;
    const nearest = nearestName(name, known);
    const hint =
      nearest === undefined ? `known are ${known.join(", ")}` : `did you mean ${prefix}${nearest}?`;
    throw optionError(option, `Unknown option ${option}: ${hint}`);
  }
}

function checkType<T>(name: string, value: T, type: "string" | "function", expected: string): T {
  if (typeof value !== type) throw invalidOption(name, expected, value);
  return value;
}

/** Validates the names in a group of options, and returns those that are not `undefined`. */
function part<T extends object>(name: string, input: Partial<T> | undefined, defaults: T): Partial<T> {
  if (input === undefined) return {};
  if (!isRecord(input as unknown)) throw invalidOption(name, "an object", input);
  checkNames(`${name}.`, input, Object.keys(defaults));
  return Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined)) as Partial<T>;
}

/** Returns the `membership` options, with `deadGraceMs` set from the `deadGrace` option if that is given. */
function membershipPart({ membership, deadGrace }: NodeOptions): Partial<MembershipOptions> {
  const given = part("membership", membership, MEMBERSHIP_DEFAULTS);
  if (deadGrace === undefined) return given;
  if (given.deadGraceMs !== undefined) {
    throw invalidOption("deadGrace", "left out when membership.deadGraceMs is given", deadGrace);
  }
  return { ...given, deadGraceMs: Math.round(duration("deadGrace", deadGrace)) };
}

function address(name: string, value: string): Address {
  const parsed = typeof value === "string" ? parseAddress(value) : undefined;
  if (parsed === undefined) throw invalidOption(name, "host:port, with an IPv6 host in brackets", value);
  return parsed;
}

/** Parses the `redis` option, whose port defaults to 6379. */
function redisAddress(value: string): Address {
  const parsed = address("redis", value);
  return /:\d+$/.test(value.trim()) ? parsed : { host: parsed.host, port: REDIS_PORT };
}

function resolveSeeds(join: string | readonly string[]): readonly string[] {
  const isList =
    typeof join === "string" || (Array.isArray(join) && join.every((part) => typeof part === "string"));
  if (!isList) throw invalidOption("join", "host:port addresses", join);
  const seeds = new Set(
    [join].flat().flatMap((text) => {
      const url = parseJoinUrl(text);
      if ("expected" in url) throw invalidOption("join", url.expected, text);
      return url.seeds;
    }),
  );
  if (seeds.size > SEEDS_MAX) throw invalidOption("join", `at most ${SEEDS_MAX} addresses`, seeds.size);
  return [...seeds];
}

function bytes(name: string, value: number | string, min: number, max: number): number {
  const parsed = typeof value === "string" ? parseBytes(value) : value;
  if (parsed === undefined || !Number.isSafeInteger(parsed) || parsed < min || parsed > max) {
    throw invalidOption(name, `from ${min} to ${max} bytes, as a number or a text such as "256mb"`, value);
  }
  return parsed;
}

function duration(name: string, value: number | string): number {
  const parsed = typeof value === "string" ? parseDurationMs(value) : value;
  // Node's timers hold 31 bits of milliseconds.
  if (parsed === undefined || !(parsed >= 0 && parsed < 2 ** 31)) {
    throw invalidOption(name, 'milliseconds from 0 to 2147483647, or a text such as "30s"', value);
  }
  return parsed;
}

function resolveTls(value: NodeTls | NodeTlsFiles | undefined): NodeTls | NodeTlsFiles | undefined {
  if (value === undefined) return undefined;
  if (typeof value !== "object" || value === null)
    throw invalidOption("tls", "an object { cert, key, ca } or { certFile, keyFile, caFile }", value);
  if (["certFile", "keyFile", "caFile"].some((name) => name in value))
    return resolveTlsFiles(value as NodeTlsFiles);
  return resolvePem(value as NodeTls);
}

function resolvePem(value: NodeTls): NodeTls {
  checkNames("tls.", value, ["cert", "key", "ca"]);
  for (const name of ["cert", "key", "ca"] as const) {
    const pem = value[name];
    const isGiven = (typeof pem === "string" && pem.length > 0) || (types.isUint8Array(pem) && isPem(pem));
    // The invalid value may be part of a private key, so the error shows only its type.
    if (!isGiven)
      throw invalidOption(`tls.${name}`, "a PEM text or bytes", pem === undefined ? pem : typeof pem);
  }
  return withHiddenKey(value);
}

function resolveTlsFiles(value: NodeTlsFiles): NodeTlsFiles {
  checkNames("tls.", value, ["certFile", "keyFile", "caFile"]);
  const { certFile, keyFile, caFile } = value;
  for (const [name, path] of Object.entries({ certFile, keyFile, caFile })) {
    if (file(`tls.${name}`, path) === undefined) throw invalidOption(`tls.${name}`, "a file's name", path);
  }
  return Object.freeze({ certFile, keyFile, caFile });
}

function file(name: string, value: string | undefined): string | undefined {
  if (value === undefined || (typeof value === "string" && value !== "")) return value;
  throw invalidOption(name, `the name of a ${name === "data" ? "folder" : "file"}`, value);
}

/** The options of a node's store. */
export function storeOptionsOf({ memoryBytes, eviction, redis }: ResolvedNodeOptions): SegmentStoreOptions {
  return { bytesMax: memoryBytes, eviction, countsExpiring: redis !== undefined };
}

function resolveEviction(value: EvictionPolicy): EvictionPolicy {
  if (!EVICTION_POLICIES.includes(value))
    throw invalidOption("eviction", EVICTION_POLICIES.join(" or "), value);
  return value;
}

function resolveLogger(value: NodeLogger | undefined): NodeLogger | undefined {
  if (value === undefined) return undefined;
  const isLogger =
    typeof value === "object" &&
    value !== null &&
    (["error", "warn", "info", "debug"] as const).every((method) => typeof value[method] === "function");
  if (!isLogger) throw invalidOption("logger", "a logger with error, warn, info and debug", value);
  return value;
}
