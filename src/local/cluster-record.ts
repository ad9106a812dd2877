// One local cluster's view of its state directory, which is the source of truth. Nothing is cached, so a
// command in another terminal can kill or add a node. Each access checks the cluster's id, and so never acts
// on a later cluster in the same directory.

import type { ProcessState } from "../io/os/process-info.ts";
import { readText } from "../io/os/text-file.ts";
import { secretLines, secretsInVariable } from "../server/security/secret.ts";
import type { NodeHttpOptions } from "./node-http.ts";
import { type ProcessTable, SYSTEM_PROCESSES } from "./process-table.ts";
import {
  addressOf,
  type ClusterState,
  LocalClusterError,
  type NodeEntry,
  numberOf,
  redisAddressOf,
  type StateDirectory,
} from "./state-directory.ts";

export interface LocalNode {
  readonly name: string;
  readonly port: number;
  readonly address: string;
  readonly redisAddress: string | undefined;
  readonly pid: number | undefined;
  readonly state: ProcessState;
}

/** Reads and changes what `cluster.json` says about one cluster. */
export class ClusterRecord {
  readonly directory: StateDirectory;
  readonly processes: ProcessTable;
  readonly #id: string;

  constructor(directory: StateDirectory, id: string, processes: ProcessTable = SYSTEM_PROCESSES) {
    this.directory = directory;
    this.processes = processes;
    this.#id = id;
  }

  /** Returns this cluster's state, or `undefined` if it was stopped or another cluster took its directory. */
  read(): ClusterState | undefined {
    const state = this.directory.read();
    return state?.id === this.#id ? state : undefined;
  }

  /** Returns this cluster's state. @throws {LocalClusterError} if the cluster was stopped or replaced */
  readOrThrow(): ClusterState {
    return this.#checked(this.directory.readOrThrow());
  }

  /** Updates `cluster.json`. @throws {LocalClusterError} if the cluster was stopped or replaced */
  update(change: (state: ClusterState) => ClusterState): ClusterState {
    return this.directory.update((state) => change(this.#checked(state)));
  }

  /** Returns all nodes in creation order, with their current process states. */
  nodes(): LocalNode[] {
    return (this.read()?.nodes ?? []).map((node) => describeNode(node, this.processes));
  }

  runningNodes(): LocalNode[] {
    return this.nodes().filter((node) => node.state === "running");
  }

  /** @throws {LocalClusterError} if there is no such node */
  node(name: string): LocalNode {
    return describeNode(this.entry(name), this.processes);
  }

  /** @throws {LocalClusterError} if there is no such node */
  entry(name: string): NodeEntry {
    const { nodes } = this.readOrThrow();
    const found = nodes.find((node) => node.name === name);
    if (found !== undefined) return found;
    const names = nodes.map((node) => node.name).join(", ");
    throw new LocalClusterError(`There is no node ${name} in this cluster: it has ${names}`);
  }

  /** Returns the credentials for HTTP requests to the cluster's nodes. */
  http(): NodeHttpOptions {
    const secret = this.secrets()?.[0];
    return secret === undefined ? {} : { secret };
  }

  /** Returns the cluster's shared secrets, the active one first, or `undefined` if it has none. */
  secrets(): readonly string[] | undefined {
    const file = this.read()?.secretFile;
    if (file === undefined) return secretsInVariable(process.env.RINGHOLD_SECRET);
    const secrets = secretLines(readText(file));
    return secrets.length === 0 ? undefined : secrets;
  }

  nextName(): string {
    return `node-${1 + Math.max(0, ...this.readOrThrow().nodes.map((node) => numberOf(node.name)))}`;
  }

  stateOf(name: string): ProcessState {
    return this.nodes().find((node) => node.name === name)?.state ?? "gone";
  }

  forget(name: string): void {
    this.update((now) => ({ ...now, nodes: now.nodes.filter((node) => node.name !== name) }));
  }

  #checked(state: ClusterState): ClusterState {
    if (state.id === this.#id) return state;
    throw new LocalClusterError(
      `The cluster in ${this.directory.path} was stopped, and another one was started there`,
    );
  }
}

function describeNode(entry: NodeEntry, processes: ProcessTable): LocalNode {
  const state = entry.process === undefined ? "gone" : processes.state(entry.process);
  return {
    name: entry.name,
    port: entry.port,
    address: addressOf(entry),
    redisAddress: redisAddressOf(entry),
    pid: state === "gone" ? undefined : entry.process?.pid,
    state,
  };
}
