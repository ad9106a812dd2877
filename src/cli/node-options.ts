// The flags that configure a node, and their conversion to node options and back to arguments. `ringhold
// cluster start` accepts only the `SharedNodeFlags`, validates them and passes them to every node.

import type { Command } from "commander";
import { CacheError } from "../base/errors.ts";
import { READ_MODES, type ReadMode, WRITE_MODES, type WriteMode } from "../core/messages/values.ts";
import { RECOVER_MODES, type RecoverMode } from "../core/options.ts";
import { EVICTION_POLICIES, type EvictionPolicy } from "../core/store/store.ts";
import type { NodeOptions } from "../server/options.ts";
import { readFile, readSecrets } from "./connection.ts";
import { UsageError } from "./errors.ts";
import { integer, interval, lifetime, option, size, withOptions } from "./options.ts";

/** Flags that can have the same value on every node of a cluster. */
export interface SharedNodeFlags {
  readonly memory?: number;
  readonly replicas?: number;
  readonly write?: WriteMode;
  readonly read?: ReadMode;
  readonly valueBytesMax?: number;
  readonly deadGrace?: number;
  readonly snapshotEvery?: number;
  readonly stopTimeout?: number;
  readonly eviction?: EvictionPolicy;
  readonly recover?: RecoverMode;
  readonly probation?: number;
  readonly logLevel: "silent" | "error" | "warn" | "info" | "debug";
}

/** The flags of `ringhold node` as commander parses them. */
export interface NodeFlags extends SharedNodeFlags {
  readonly name?: string;
  readonly listen?: string;
  readonly advertise?: string;
  readonly join?: readonly string[];
  readonly bootstrap?: boolean;
  readonly cluster?: string;
  readonly zone?: string;
  readonly weight?: number;
  readonly secretFile?: string;
  readonly usersFile?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsCa?: string;
  readonly redis?: string;
  readonly redisCluster?: boolean;
  readonly redisRedirects?: boolean;
  readonly redisUnordered?: boolean;
  readonly data?: string;
  readonly leaveOnStop?: boolean;
  readonly json?: boolean;
  readonly ownerPid?: number;
  readonly advertiseRedisPort?: number;
  readonly cores?: number | "all";
  readonly supervised?: boolean;
}

export function withSharedNodeFlags(command: Command): Command {
  return withOptions(command, [
    option("--memory <size>", "memory limit for entries (default 256mb)", { parse: size }),
    option("--replicas <count>", "copies of each key, 1 to 7 (default 3)", { parse: integer(1, 7) }),
    option("--write <mode>", "write consistency level for calls that set none (default quorum)", {
      choices: WRITE_MODES,
    }),
    option("--read <mode>", "read consistency level for calls that set none (default one)", {
      choices: READ_MODES,
    }),
    option("--eviction <policy>", "evict any key, or only volatile ones, which have a TTL (default all)", {
      choices: EVICTION_POLICIES,
    }),
    option("--value-bytes-max <size>", "largest value (default 8mb, or a quarter of --memory)", {
      parse: size,
    }),
    option("--dead-grace <duration>", "time until a dead node is removed from the cluster (default 60s)", {
      parse: lifetime,
    }),
    option("--snapshot-every <duration>", "how often a snapshot is written to --data (default 5m)", {
      parse: interval,
    }),
    option(
      "--stop-timeout <duration>",
      "how long a stopping node may take to transfer its data; 0 skips the transfer (default 20s)",
      { parse: interval },
    ),
    option("--recover <mode>", "when to form a new cluster after most nodes fail (default replaced)", {
      choices: RECOVER_MODES,
    }),
    option(
      "--probation <duration>",
      "how long a new node must last before it enters the ring (default 20s if --join is one DNS name, else 0)",
      { parse: interval },
    ),
    option("--log-level <level>", "what is logged on stderr, as JSON lines", {
      choices: ["silent", "error", "warn", "info", "debug"],
      fallback: "info",
    }),
  ]);
}

/** Converts parsed flags back into command-line arguments for the node processes. */
export function sharedNodeArguments(flags: SharedNodeFlags): string[] {
  const pairs: [string, string | number | undefined][] = [
    ["--memory", flags.memory],
    ["--eviction", flags.eviction],
    ["--replicas", flags.replicas],
    ["--write", flags.write],
    ["--read", flags.read],
    ["--value-bytes-max", flags.valueBytesMax],
    ["--dead-grace", flags.deadGrace === undefined ? undefined : `${flags.deadGrace}ms`],
    ["--snapshot-every", flags.snapshotEvery === undefined ? undefined : `${flags.snapshotEvery}ms`],
    ["--stop-timeout", flags.stopTimeout === undefined ? undefined : `${flags.stopTimeout}ms`],
    ["--recover", flags.recover],
    ["--probation", flags.probation === undefined ? undefined : `${flags.probation}ms`],
    ["--log-level", flags.logLevel],
  ];
  return pairs.flatMap(([flag, value]) => (value === undefined ? [] : [flag, String(value)]));
}

/** Like {@link sharedNodeArguments}, for all flags that configure one node. */
export function nodeArguments(flags: NodeFlags): string[] {
  const { name, listen, advertise, cluster, zone, weight, redis, data } = flags;
  const values = {
    ...{ name, listen, advertise, join: flags.join?.join(","), cluster, zone, weight, redis, data },
    ...{ "secret-file": flags.secretFile, "users-file": flags.usersFile },
    ...{ "tls-cert": flags.tlsCert, "tls-key": flags.tlsKey, "tls-ca": flags.tlsCa },
  };
  const switches = {
    ...{ bootstrap: flags.bootstrap, json: flags.json },
    ...{ "redis-cluster": flags.redisCluster, "leave-on-stop": flags.leaveOnStop },
    "redis-redirects": flags.redisRedirects,
    "redis-unordered": flags.redisUnordered,
  };
  return [
    ...Object.entries(values).flatMap(([flag, value]) =>
      value === undefined ? [] : [`--${flag}`, `${value}`],
    ),
    ...Object.entries(switches).flatMap(([flag, isOn]) => (isOn === true ? [`--${flag}`] : [])),
    ...sharedNodeArguments(flags),
  ];
}

/** Validates the flags before any node is started. @throws {UsageError} naming the invalid flag */
export async function checkNodeFlags(flags: NodeFlags): Promise<void> {
  const { resolveNodeOptions } = await import("../server/options.ts");
  try {
    resolveNodeOptions(nodeOptions(flags), () => "node-1");
  } catch (error) {
    throw toUsageError(error, flags.secretFile);
  }
}

/** Converts flags to node options. @throws {UsageError} if a file that they name cannot be read */
export function nodeOptions(flags: NodeFlags): NodeOptions {
  const { name, listen, advertise, join, bootstrap, cluster, zone, weight } = flags;
  const { memory, replicas, write, read, valueBytesMax, leaveOnStop, logLevel } = flags;
  const { redis, redisCluster, usersFile, deadGrace, data, snapshotEvery, stopTimeout, recover } = flags;
  return {
    ...{ name, listen, advertise, join, bootstrap, cluster, zone, weight },
    ...{ memory, replicas, write, read, valueBytesMax, leaveOnStop, logLevel },
    ...{ redis, redisCluster, usersFile, deadGrace, data, snapshotEvery, stopTimeout, recover },
    probation: flags.probation,
    eviction: flags.eviction,
    redisRedirects: flags.redisRedirects,
    redisUnordered: flags.redisUnordered,
    ...secretOptions(flags.secretFile),
    tls: tlsFiles(flags),
  };
}

/** With `--secret-file`, gives the node the path instead of the contents, so that it can reload the file. */
function secretOptions(secretFile: string | undefined): Pick<NodeOptions, "secret" | "secretFile"> {
  const secret = readSecrets(secretFile);
  return secretFile === undefined ? { secret } : { secretFile };
}

function tlsFiles({ tlsCert, tlsKey, tlsCa }: NodeFlags): NodeOptions["tls"] {
  if (tlsCert === undefined || tlsKey === undefined || tlsCa === undefined) return undefined;
  // Fails early, with the flag's name, if a file is unreadable.
  readFile("--tls-cert", tlsCert);
  readFile("--tls-key", tlsKey);
  readFile("--tls-ca", tlsCa);
  return { certFile: tlsCert, keyFile: tlsKey, caFile: tlsCa };
}

/**
 * Turns an invalid-option error into a usage error that names the flag (`--value-bytes-max`) instead of the
 * option (`valueBytesMax`). For an invalid secret, it names `--secret-file` if that flag was given, and
 * otherwise RINGHOLD_SECRET.
 */
export function toUsageError(error: unknown, secretFile: string | undefined): unknown {
  if (!(error instanceof CacheError) || error.code !== "ERR_INVALID_OPTION") return error;
  const isAddressTaken = error.cause !== undefined;
  if (isAddressTaken) return error;
  const message = error.message.replace(/^Option (\w+)/, (_match, name: string) => {
    if (name === "secret") return secretFile === undefined ? "RINGHOLD_SECRET" : "--secret-file";
    const flag = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    return `option --${flag}`;
  });
  return new UsageError(message);
}
