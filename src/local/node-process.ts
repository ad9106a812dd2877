// Starts a node as a child process: its script, arguments and environment.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, openSync } from "node:fs";
import { join } from "node:path";
import { packageFolder } from "./package-folder.ts";
import {
  addressOf,
  advertisedAddressOf,
  type ClusterState,
  LocalClusterError,
  type NodeEntry,
  numberOf,
  redisAddressOf,
} from "./state-directory.ts";

interface SpawnOptions {
  readonly state: ClusterState;
  /** Without seeds, the node creates a cluster. */
  readonly seeds: readonly string[];
  readonly logFile: string;
}

/** Starts the node's process. It has no PID if it could not be started. */
export function spawnNode(entry: NodeEntry, options: SpawnOptions): ChildProcess {
  const log = openSync(options.logFile, "a");
  try {
    const { launcher = [], environment = {} } = entry.place ?? {};
    const [program, ...words] = [...launcher, process.execPath];
    const child = spawn(program!, [...words, ...nodeArguments(entry, options)], {
      stdio: ["ignore", log, log],
      // Windows kills attached children with their parent, before they can write a final snapshot.
      detached: options.state.owner === undefined || process.platform === "win32",
      windowsHide: true,
      env: { ...nodeEnvironment(), ...environment },
    });
    // Ignore spawn errors here: the wait for readiness reports a process that did not start.
    child.on("error", () => {});
    child.unref();
    return child;
  } finally {
    closeSync(log);
  }
}

function nodeArguments(entry: NodeEntry, { state, seeds }: SpawnOptions): string[] {
  const flags = {
    "--name": entry.name,
    "--listen": addressOf(entry),
    "--advertise": entry.advertisedPort === undefined ? undefined : advertisedAddressOf(entry),
    "--redis": redisAddressOf(entry),
    "--advertise-redis-port": entry.advertisedRedisPort,
    "--zone": state.zones && `zone-${1 + ((numberOf(entry.name) - 1) % state.zones)}`,
    "--cluster": state.clusterName,
    "--secret-file": state.secretFile,
    "--data": state.dataDirectory && join(state.dataDirectory, entry.name),
    "--owner-pid": state.owner?.pid,
  };
  return [
    ...[...(state.v8Flags ?? []), entry.command ?? commandFile(), "node"],
    ...Object.entries(flags).flatMap(([flag, value]) => (value === undefined ? [] : [flag, `${value}`])),
    ...(seeds.length === 0 ? ["--bootstrap"] : ["--join", seeds.join(",")]),
    ...state.nodeArguments,
  ];
}

/** Returns the path of the built `ringhold` script. @throws {LocalClusterError} if it has not been built */
export function commandFile(): string {
  const file = join(packageFolder(), "dist", "src", "cli", "main.js");
  if (!existsSync(file)) throw new LocalClusterError(`${file} is missing: run \`npm run build\` first`);
  return file;
}

/**
 * Returns the environment for node processes. RINGHOLD_* variables other than the secret are removed, because
 * nodes get their options as flags. npm's lifecycle variables are removed too: a node that sees them stops
 * when npx exits.
 */
export function nodeEnvironment(): NodeJS.ProcessEnv {
  const isDropped = (name: string) => name.startsWith("RINGHOLD_") || name.startsWith("npm_lifecycle_");
  const kept = Object.entries(process.env).filter(([name]) => !isDropped(name) || name === "RINGHOLD_SECRET");
  return Object.fromEntries(kept);
}
