// A simulated container platform on the loopback interface. It starts instances of an application at new
// addresses, lists the running ones under one DNS name, and stops or kills them.
//
// Each 127.0.0.x address represents a machine. Linux has all these addresses; macOS needs an alias for each.

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "../../src/benchmarks/leftovers.ts";
import type { NodeOptions, NodeStatus } from "../../src/index.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { Instance } from "./instance.ts";
import { SERVICE_NAME } from "./messages.ts";

/** The largest number of ports that any scenario uses on one simulated machine. */
const PORT_COUNT = 6;

export class Platform {
  /** The ports that every simulated machine uses. Nodes join the cluster through the first one. */
  readonly ports: readonly number[];
  /** A temporary folder, which is removed when the scenario ends. */
  readonly folder: string;
  /** The nodes' logs and the platform's actions, in order of arrival. */
  readonly log: string[] = [];
  /** Starts that failed, and processes that crashed without being killed. */
  readonly faults: string[] = [];
  startMsMax = 0;
  stopMsMax = 0;
  readonly #overrides: NodeOptions;
  readonly #hostsFile: string;
  readonly #all: Instance[] = [];
  /** The instances that have neither exited nor been sent a stop signal. */
  readonly #running = new Set<Instance>();
  #lastHost = 1;

  /** Runs `use` with a new platform, and then kills its instances and removes its folder. */
  static async with<T>(overrides: NodeOptions, use: (platform: Platform) => Promise<T>): Promise<T> {
    using folder = temporaryFolder("ringhold-lifecycle-");
    const platform = new Platform(await findFreePorts(PORT_COUNT), overrides, folder.path);
    try {
      return await use(platform);
    } finally {
      await platform.kill(platform.#all);
    }
  }

  private constructor(ports: readonly number[], overrides: NodeOptions, folder: string) {
    this.ports = ports;
    this.folder = folder;
    this.#hostsFile = join(folder, "hosts.json");
    this.#overrides = overrides;
  }

  /** The instances that a load balancer would send requests to, oldest first. */
  serving(): Instance[] {
    return [...this.#running].filter(({ isReady }) => isReady);
  }

  statuses(): Promise<NodeStatus[]> {
    return Promise.all(this.serving().map((instance) => instance.status()));
  }

  /** Returns node options for `count` new simulated machines, each with a previously unused IP address. */
  newMachines(count: number, { nodesEach = 1 } = {}): NodeOptions[] {
    const hosts = Array.from({ length: count }, () => `127.0.0.${++this.#lastHost}`);
    const join = `${SERVICE_NAME}:${this.ports[0]}`;
    return hosts.flatMap((host) =>
      this.ports.slice(0, nodesEach).map((port) => ({ listen: `${host}:${port}`, join })),
    );
  }

  /** Starts instances together, and resolves when all are ready. @throws {Error} if a start fails */
  async start(nodes: readonly NodeOptions[], { isWorker = false } = {}): Promise<Instance[]> {
    const instances = await this.tryStart(nodes, { isWorker });
    if (instances.some(({ isReady }) => !isReady)) throw new Error("An instance did not start");
    return instances;
  }

  /** Starts instances together, and resolves when each is ready or has failed. */
  async tryStart(nodes: readonly NodeOptions[], { isWorker = false } = {}): Promise<Instance[]> {
    const startMs = performance.now();
    const shared = { hostsFile: this.#hostsFile, isWorker, onLog: (line: string) => this.log.push(line) };
    // Add the addresses to DNS before starting, so that every new instance can find its peers.
    this.#publish(nodes);
    const instances = nodes.map(
      (node) => new Instance({ ...shared, options: { ...node, ...this.#overrides } }),
    );
    await Promise.all(instances.map((instance) => this.#supervise(instance)));
    this.startMsMax = Math.max(this.startMsMax, performance.now() - startMs);
    return instances;
  }

  /** Sends SIGTERM to all the instances at once, and resolves when they have exited. Never rejects. */
  async stop(instances: readonly Instance[]): Promise<void> {
    const startMs = performance.now();
    const codes = await this.#end(instances, "SIGTERM");
    this.stopMsMax = Math.max(this.stopMsMax, performance.now() - startMs);
    for (const code of codes) if (code !== 0) this.faults.push(`a stop ended with ${code}`);
  }

  async kill(instances: readonly Instance[]): Promise<void> {
    await this.#end(instances, "SIGKILL");
  }

  /** Adds a line to the log. */
  note(text: string): void {
    this.log.push(JSON.stringify({ time: new Date(), platform: text }));
  }

  async #supervise(instance: Instance): Promise<void> {
    const { listen } = instance.options;
    this.note(`start ${listen}`);
    this.#all.push(instance);
    this.#running.add(instance);
    void instance.ended.then((code) => {
      const isUnasked = this.#running.delete(instance);
      if (isUnasked && instance.isReady) this.faults.push(`${listen} crashed with ${code}`);
    });
    const outcome = await instance.started;
    if (outcome.kind === "failed") this.faults.push(`${listen} did not start: ${outcome.error}`);
  }

  #end(instances: readonly Instance[], signal: "SIGTERM" | "SIGKILL"): Promise<(number | string)[]> {
    for (const instance of instances)
      if (this.#running.delete(instance)) this.note(`${signal} ${instance.options.listen}`);
    this.#publish([]);
    return Promise.all(instances.map((instance) => instance.end(signal)));
  }

  /** Updates the DNS entry. It includes unready instances, or the first ones could not find each other. */
  #publish(starting: readonly NodeOptions[]): void {
    const nodes = [...[...this.#running].map(({ options }) => options), ...starting];
    const hosts = new Set(nodes.map(({ listen }) => listen?.split(":")[0]));
    writeFileSync(`${this.#hostsFile}.new`, JSON.stringify([...hosts]));
    renameSync(`${this.#hostsFile}.new`, this.#hostsFile);
  }
}
