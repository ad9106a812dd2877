// The flags that configure a node (`base/node-option-table.ts`), and their conversion to node options and
// back to arguments.

import type { Option } from "commander";
import { CacheError } from "../base/errors.ts";
import {
  argumentsOf,
  flagOf,
  NODE_OPTIONS,
  type NodeOptionName,
  type OptionRow,
  optionsWhere,
} from "../base/node-option-table.ts";
import { READ_MODES, WRITE_MODES } from "../core/messages/values.ts";
import { RECOVER_MODES } from "../core/options.ts";
import { EVICTION_POLICIES } from "../core/store/store.ts";
import type { LogLevel } from "../server/observability/logger.ts";
import type { NodeOptions } from "../server/options.ts";
import { readFile, readSecrets } from "./connection.ts";
import { UsageError } from "./errors.ts";
import { address, addressList, integer, interval, lifetime, option, redisAddress, size } from "./options.ts";

/** The node options that have a flag. */
export const FLAG_OPTIONS = optionsWhere(({ help }) => help);
/** Those that `ringhold cluster start` passes to every node. */
export const SHARED_OPTIONS = optionsWhere(({ isShared }) => isShared);

/** The parsers, by the placeholder of the value, and by name where an option needs its own. */
const PARSERS: Readonly<Record<string, Parameters<typeof option>[2]>> = {
  "<host:port>": { parse: address },
  "<addresses>": { parse: addressList },
  "<size>": { parse: size },
  "<duration>": { parse: interval },
  redis: { parse: redisAddress },
  weight: { parse: integer(1, 64) },
  replicas: { parse: integer(1, 7) },
  deadGrace: { parse: lifetime },
  write: { choices: WRITE_MODES },
  read: { choices: READ_MODES },
  eviction: { choices: EVICTION_POLICIES },
  recover: { choices: RECOVER_MODES },
  logLevel: { choices: ["silent", "error", "warn", "info", "debug"], fallback: "info" },
};

/** The flags of `ringhold node` as commander parses them. */
export interface NodeFlags extends NodeOptions {
  readonly join?: readonly string[];
  readonly memory?: number;
  readonly logLevel: LogLevel;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsCa?: string;
  readonly json?: boolean;
  readonly ownerPid?: number;
  readonly advertiseRedisPort?: number;
  readonly cores?: number | "all";
  readonly supervised?: boolean;
}

/** Returns the flag of a node option. */
export function nodeFlag(name: NodeOptionName): Option {
  const { value, help = "" }: OptionRow = NODE_OPTIONS[name];
  if (value === undefined) return option(flagOf(name), help);
  return option(`${flagOf(name)} <${value}>`, help, PARSERS[name] ?? PARSERS[`<${value}>`]);
}

/** Converts parsed flags back into the command-line arguments of one node process. */
export function nodeArguments(flags: NodeFlags): string[] {
  return argumentsOf(flags, [...FLAG_OPTIONS, "tlsCert", "tlsKey", "tlsCa", "json"]);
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
  const given: NodeOptions = Object.fromEntries(FLAG_OPTIONS.map((name) => [name, flags[name]]));
  const secret = readSecrets(flags.secretFile);
  // With `--secret-file`, the node gets the path instead of the contents, so that it can reload the file.
  return { ...given, ...(flags.secretFile === undefined && { secret }), tls: tlsFiles(flags) };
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
    return `option ${flagOf(name)}`;
  });
  return new UsageError(message);
}
