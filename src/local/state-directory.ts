// The state directory of a local cluster: `cluster.json` lists its processes, and `logs/` holds their output.
// The file is the single source of truth. Every command reads it, changes it and replaces it atomically, so a
// reader never sees a partial file.

import { existsSync, mkdirSync, readdirSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { compareNames } from "../base/text/name-order.ts";
import { shellWord } from "../base/text/shell-word.ts";
import type { ProcessIdentity } from "../io/os/os-process.ts";
import { readText } from "../io/os/text-file.ts";
import { type ProcessTable, SYSTEM_PROCESSES } from "./process-table.ts";
import { renameFile } from "./rename-file.ts";

/** The default state directory, relative to the working directory. */
export const STATE_DIRECTORY = ".ringhold";

/** Where a node runs if it does not listen on 127.0.0.1, for example in a network namespace. */
export interface NodeHost {
  /** The IP address or host name that the node listens on, without a port. */
  readonly host: string;
  /** A wrapper command that starts the node. It must use `exec`, to keep the same pid. @default none */
  readonly launcher?: readonly string[];
  /** Extra environment variables for the node process. @default none */
  readonly environment?: Readonly<Record<string, string>>;
}

/** One node's record in `cluster.json`. */
export interface NodeEntry {
  readonly name: string;
  readonly port: number;
  /** The port of a relay through which nodes and clients reach this node. @default `port` */
  readonly advertisedPort?: number | undefined;
  /** `undefined` if the node listens on 127.0.0.1. */
  readonly place?: NodeHost | undefined;
  /** `undefined` when the node has no Redis server. */
  readonly redisPort?: number | undefined;
  /** Like `advertisedPort`, for the Redis clients that follow the slot map. @default `redisPort` */
  readonly advertisedRedisPort?: number | undefined;
  /** Path of the built `ringhold` script that runs the node. @default this package's own */
  readonly command?: string | undefined;
  /** The node's last process, which may have exited since; `undefined` until the node is first started. */
  readonly process?: ProcessIdentity | undefined;
}

/** The contents of `cluster.json`. */
export interface ClusterState {
  readonly format: 1;
  /** A random id that distinguishes this cluster from earlier and later ones in the same directory. */
  readonly id: string;
  /** The process that started the cluster. The nodes stop when it exits. `undefined` with `--detach`. */
  readonly owner?: ProcessIdentity | undefined;
  /** The first of the nodes' consecutive ports, or 0 if the nodes use any free ports. */
  readonly basePort: number;
  /** Like `basePort`, for the nodes' Redis servers; `undefined` when they have none. */
  readonly redisBasePort?: number | undefined;
  /** Flags that every node of this cluster is started with. */
  readonly nodeArguments: readonly string[];
  /** The number of zones, to which the nodes are dealt in turn; `undefined` for none. */
  readonly zones?: number | undefined;
  readonly v8Flags?: readonly string[] | undefined;
  /** The cluster's name, unless it is the default. */
  readonly clusterName?: string | undefined;
  /** Path of the cluster's secret file, if any. The secret itself is never stored in `cluster.json`. */
  readonly secretFile?: string | undefined;
  /** Snapshot directory, with one subfolder per node; `undefined` if snapshots are off. */
  readonly dataDirectory?: string | undefined;
  readonly nodes: readonly NodeEntry[];
}

/** A failed operation on a local cluster. The message tells the user what to do. */
export class LocalClusterError extends Error {
  override readonly name = "LocalClusterError";
}

/** Reads and writes the state of one local cluster. The directory is created on the first write. */
export class StateDirectory {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  logFile(name: string): string {
    return join(this.path, "logs", `${name}.log`);
  }

  /** Returns the names of the nodes that have a log, ordered by their number. */
  loggedNodes(): string[] {
    const folder = join(this.path, "logs");
    return (existsSync(folder) ? readdirSync(folder) : [])
      .flatMap((file) => /^node-\d+(?=\.log$)/.exec(file) ?? [])
      .sort(compareNames);
  }

  /** Returns the last lines of a node's log; "" if it has none. */
  logTail(name: string, lineCount: number): string {
    const file = this.logFile(name);
    return existsSync(file) ? readText(file).trimEnd().split("\n").slice(-lineCount).join("\n") : "";
  }

  /** Reads `cluster.json`, if it exists. @throws {LocalClusterError} if unreadable or invalid */
  read(): ClusterState | undefined {
    let text: string;
    try {
      text = readText(this.#file());
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (code === "ENOENT" || code === "ENOTDIR") return undefined;
      throw new LocalClusterError(`Cannot read ${this.#file()} (${code}): check its permissions`);
    }
    const state = parseState(text);
    if (state === undefined) {
      throw new LocalClusterError(
        `${this.#file()} is not the state of a local cluster: remove it, or name another directory with --state`,
      );
    }
    return state;
  }

  /** Replaces `cluster.json` atomically, creating the directory if needed. */
  write(state: ClusterState): void {
    const next = `${this.#file()}.${process.pid}.tmp`;
    try {
      makeDirectory(join(this.path, "logs"));
      if (this.#isDedicated() && !existsSync(this.#ignoreFile())) writeFileSync(this.#ignoreFile(), "*\n");
      writeFileSync(next, `${JSON.stringify(state, undefined, 2)}\n`);
      renameFile({ source: next, target: this.#file() });
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (existsSync(next)) rmSync(next);
      const advice = code === "ENOSPC" ? "free some space on its disk" : "name another with --state";
      throw new LocalClusterError(`Cannot write to the state directory ${this.path} (${code}): ${advice}`);
    }
  }

  /** Applies `change` to `cluster.json`. @throws {LocalClusterError} if the file is missing */
  update(change: (state: ClusterState) => ClusterState): ClusterState {
    const state = change(this.readOrThrow());
    this.write(state);
    return state;
  }

  /** Reads `cluster.json`. @throws {LocalClusterError} if the file is missing */
  readOrThrow(): ClusterState {
    const state = this.read();
    if (state === undefined) {
      throw new LocalClusterError(
        `No local cluster in ${this.path}: start one with \`ringhold cluster start\`, or name its directory with --state`,
      );
    }
    return state;
  }

  /** Deletes `cluster.json`, but keeps the logs. */
  clear(): void {
    rmSync(this.#file(), { force: true });
  }

  /** Removes the cluster's files, and the directory if it is then empty. */
  removeAll(): void {
    this.clear();
    rmSync(join(this.path, "logs"), { recursive: true, force: true });
    if (this.#isDedicated()) rmSync(this.#ignoreFile(), { force: true });
    try {
      rmdirSync(this.path);
    } catch {
      // Ignore the error: the directory contains other files, or has already been removed.
    }
  }

  #file(): string {
    return join(this.path, "cluster.json");
  }

  #ignoreFile(): string {
    return join(this.path, ".gitignore");
  }

  /** A directory of another name may hold the user's files too, which Git must not ignore. */
  #isDedicated(): boolean {
    return basename(this.path) === STATE_DIRECTORY;
  }
}

/** Returns what a suggested command needs to reach the state directory, with a leading space. */
export function stateFlag(path: string): string {
  return path === STATE_DIRECTORY ? "" : ` --state ${shellWord(path)}`;
}

export function addressOf({ place, port }: NodeEntry): string {
  return `${place?.host ?? "127.0.0.1"}:${port}`;
}

/** Returns the address that other nodes and clients dial. */
export function advertisedAddressOf(entry: NodeEntry): string {
  return addressOf({ ...entry, port: entry.advertisedPort ?? entry.port });
}

export function redisAddressOf(entry: NodeEntry): string | undefined {
  return entry.redisPort === undefined ? undefined : addressOf({ ...entry, port: entry.redisPort });
}

/** Returns the nodes whose processes are running or paused. */
export function livingNodes(state: ClusterState, processes: ProcessTable = SYSTEM_PROCESSES): NodeEntry[] {
  return state.nodes.filter((node) => node.process !== undefined && processes.state(node.process) !== "gone");
}

/** Creates a directory and its parents. A recursive `mkdirSync` would hang on a path inside `/proc`. */
function makeDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === "EEXIST") return;
    if (code !== "ENOENT" || dirname(path) === path) throw error;
    makeDirectory(dirname(path));
    mkdirSync(path);
  }
}

function parseState(text: string): ClusterState | undefined {
  try {
    const parsed = JSON.parse(text) as Partial<ClusterState> | null;
    return parsed?.format === 1 && Array.isArray(parsed.nodes) ? (parsed as ClusterState) : undefined;
  } catch {
    return undefined;
  }
}

export function numberOf(name: string): number {
  return Number(/-(\d+)$/.exec(name)?.[1] ?? 0);
}
