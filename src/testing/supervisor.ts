// The operations of a test cluster, as its supervisor process runs them on a `LocalCluster` and its network.

import { CacheError } from "../base/errors.ts";
import type { NodeStatus } from "../core/status.ts";
import type { LocalNode } from "../local/cluster-record.ts";
import { LocalCluster } from "../local/local-cluster.ts";
import { CAN_PAUSE, type ProcessTable } from "../local/process-table.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import { CLIENT, type IsolatedFrom } from "./network-faults.ts";
import type { ClusterPlan } from "./options.ts";
import { type Backend, startRedisBalancer } from "./redis-balancer.ts";
import { RelayNetwork } from "./relay-network.ts";

/** How much of a node's log an error shows. */
const LOG_LINES_MAX = 20;

/** The nodes that a cluster has at one time. */
export interface ClusterLayout {
  readonly url: string;
  readonly names: readonly string[];
  readonly redisUrls: readonly string[];
  readonly redisUrl: string | undefined;
}

/** Starts and controls one test cluster. `TestCluster` documents the operations. */
export class Supervisor {
  readonly #plan: ClusterPlan;
  readonly #directory: StateDirectory;
  readonly #network: RelayNetwork;
  readonly #processes: ProcessTable;
  /** Set by {@link start}, which the test process awaits before any other call. */
  #cluster!: LocalCluster;
  #redisUrl: string | undefined;

  constructor(plan: ClusterPlan, directory: StateDirectory, processes: ProcessTable) {
    this.#plan = plan;
    this.#directory = directory;
    this.#network = new RelayNetwork(plan);
    this.#processes = processes;
  }

  async start(): Promise<ClusterLayout> {
    const { nodes, zones, nodeArguments, dataDirectory } = this.#plan;
    const options = { nodes, zones, nodeArguments, dataDirectory, stateDirectory: this.#directory.path };
    await this.#showingLog(async () => {
      this.#cluster = await LocalCluster.start({
        ...options,
        network: this.#network,
        processes: this.#processes,
      });
      await this.#cluster.untilSafe();
    });
    if (this.#plan.hasRedis) this.#redisUrl = await startRedisBalancer(() => this.#backends());
    return this.layout();
  }

  async layout(): Promise<ClusterLayout> {
    const [url, names] = [this.#cluster.url(), this.#names()];
    const redisUrls = await Promise.all(names.map((name) => this.#network.redisUrl(name)));
    return {
      url,
      names,
      redisUrls: redisUrls.filter((each) => each !== undefined),
      redisUrl: this.#redisUrl,
    };
  }

  /** The running nodes that clients can reach. Those that are cut off come last, even before they notice. */
  #backends(): Promise<Backend[]> {
    const network = this.#network;
    const nodes = this.#cluster
      .nodes()
      .filter(({ name, state }) => state === "running" && !network.isCut([CLIENT, name]))
      .sort((a, b) => Number(network.isCutOff(a.name)) - Number(network.isCutOff(b.name)));
    return Promise.all(
      nodes.map(async ({ name, address }) => {
        const url = new URL((await network.redisUrl(name))!); // every node has a Redis port
        return { address, redisPort: Number(url.port) };
      }),
    );
  }

  async kill(names: readonly string[], signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    for (const name of names) this.#find(name);
    await Promise.all(names.map((name) => this.#kill(name, signal)));
  }

  async #kill(name: string, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    // A paused node must be able to hand over its keys.
    if (signal === "SIGTERM") this.#release(name);
    if (this.#find(name).state !== "gone")
      await (signal === "SIGTERM" ? this.#cluster.stopNode(name) : this.#cluster.kill(name));
    this.#network.closeRelays(name);
    this.#release(name);
  }

  pause(name: string): void {
    this.#findLiving(name);
    if (CAN_PAUSE) {
      this.#cluster.pause(name);
      return;
    }
    this.#checkRelayed([name], "pause nodes on Windows");
    this.#network.change((faults) => faults.hold(name));
  }

  resume(name: string): void {
    this.#findLiving(name);
    if (CAN_PAUSE) this.#cluster.resume(name);
    else this.#release(name);
  }

  async restart(name: string): Promise<void> {
    await this.#kill(name, "SIGTERM");
    await this.#network.assignPorts(name);
    await this.#showingLog(() => this.#cluster.restart(name));
  }

  add(count: number): Promise<string[]> {
    return this.#showingLog(() => this.#cluster.addMany(count));
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const name of names) this.#release(this.#find(name).name);
    // A node that is cut off cannot transfer its slots.
    await this.kill(
      names.filter((name) => this.#network.isCutOff(name)),
      "SIGKILL",
    );
    await this.#cluster.removeMany(names);
    for (const name of names) {
      this.#network.closeRelays(name);
      this.#network.change((faults) => faults.forget(name));
    }
  }

  isolate(name: string, { from }: { readonly from?: IsolatedFrom }): void {
    this.#checkRelayed([name]);
    this.#network.change((faults) => faults.isolate(name, from));
  }

  partition(groups: readonly (readonly string[])[]): void {
    this.#checkRelayed(groups.flat());
    this.#network.change((faults) => faults.partition(groups, this.#names()));
  }

  delay(name: string, ms: number): void {
    this.#checkRelayed([name]);
    this.#network.change((faults) => faults.delay(name, ms));
  }

  heal(): void {
    this.#network.change((faults) => faults.heal());
  }

  async untilSafe(timeoutMs: number): Promise<void> {
    await this.#cluster.untilSafe({ timeoutMs }).catch(({ message }: Error) => {
      throw new CacheError("ERR_TIMEOUT", message);
    });
  }

  async untilDead(name: string): Promise<void> {
    await this.#cluster.untilDead(this.#find(name).name).catch(({ message }: Error) => {
      throw new CacheError("ERR_TIMEOUT", message);
    });
  }

  status(name: string): Promise<NodeStatus> {
    return this.#cluster.status(this.#findLiving(name).name);
  }

  log(name: string): string {
    return this.#directory.logTail(this.#find(name).name, Number.POSITIVE_INFINITY);
  }

  /** Adds the log of the node that a failure names, because the file is deleted with the cluster. */
  async #showingLog<T>(start: () => Promise<T>): Promise<T> {
    try {
      return await start();
    } catch (error) {
      const { message } = error as Error;
      const [name] = /\bnode-\d+/.exec(message) ?? [];
      if (name === undefined) throw error;
      const problem = message.replace(/(?: \(|; )its log is .*/, "");
      throw new Error(`${problem}\nThe log of ${name}:\n${this.#directory.logTail(name, LOG_LINES_MAX)}`);
    }
  }

  #release(name: string): void {
    this.#network.change((faults) => faults.release(name));
  }

  #names(): string[] {
    return this.#cluster.nodes().map(({ name }) => name);
  }

  #find(name: string): LocalNode {
    const node = this.#cluster.nodes().find((each) => each.name === name);
    if (node !== undefined) return node;
    const names = this.#names().join(", ");
    throw new CacheError("ERR_INVALID_ARGUMENT", `There is no node ${name} in this cluster: it has ${names}`);
  }

  #findLiving(name: string): LocalNode {
    const node = this.#find(name);
    if (node.state !== "gone") return node;
    throw new CacheError("ERR_UNREACHABLE", `Node ${name} is not running: call restart("${name}") first`);
  }

  #checkRelayed(names: readonly string[], action = "isolate, partition or delay nodes"): void {
    for (const name of names) this.#find(name);
    if (this.#plan.hasRelays) return;
    throw new CacheError("ERR_UNSUPPORTED", `Cannot ${action}: start the cluster without relays: false`);
  }
}
