// Simulates separate hosts with Linux network namespaces on a bridge, to inject network faults into real
// processes. It needs root, and `ip`, `tc` and `ss` from iproute2 (see {@link HostNetwork.obstacle}).
//
//   this process (.254) --- bridge --- veth --- host 1 (.1)
//                             |------ veth --- host 2 (.2) ...
//
// To cut one direction of a link, a static neighbour (ARP) entry sends the frames to an unused MAC address.
// As with a broken switch, connections stay open and nothing arrives. Removing the route would instead give
// the sender an error at once. To simulate power loss, a host's link goes down before its processes are
// killed, so that peers see no connection close.
//
// {@link HostNetwork.remove} deletes the network and kills all processes on its hosts. It also runs when this
// process exits, including on SIGINT, SIGTERM and SIGHUP.

import { execFile, execFileSync, spawnSync } from "node:child_process";
import { messageOf } from "../src/base/errors.ts";
import { sendSignal } from "../src/io/os/os-process.ts";

/** The number of a simulated host, from 1. {@link OBSERVER} stands for this process. */
export type HostNumber = number;

/** The host number of this process, which runs outside the namespaces. */
export const OBSERVER: HostNumber = 254;

/** A locally administered MAC address that no interface has, so frames sent to it are lost. */
const NOWHERE = "02:00:00:00:de:ad";
const HOSTS_MAX = 64;
/** The MTU of a link while it simulates the loss of large packets. */
const NARROW_BYTES = 600;
const COMMAND_TIMEOUT_MS = 5_000;
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

export class HostNetwork implements Disposable {
  readonly #name: string;
  readonly #prefix: string;
  readonly #count: number;
  /** What follows an address in `ip addr add`. `nodad` makes an IPv6 address usable at once. */
  readonly #subnet: readonly [string, ...string[]];
  readonly #onExit = (): void => this.remove();
  /**
   * This handler stays installed during cleanup. npm forwards Ctrl-C, so the signal arrives twice, and the
   * second one would otherwise kill this process halfway through.
   */
  readonly #onSignal = (_: NodeJS.Signals, number: number): void => process.exit(128 + number);
  #isRemoved = false;

  private constructor(count: number, isIpv6: boolean) {
    // The process ID keeps the names and subnets of concurrent runs apart. On a rare clash, `ip` fails.
    this.#name = `rh${process.pid}`;
    this.#prefix = isIpv6 ? `fd52:199:${process.pid % 250}::` : `10.199.${process.pid % 250}.`;
    this.#subnet = isIpv6 ? ["/64", "nodad"] : ["/24"];
    this.#count = count;
  }

  /** Returns why network namespaces cannot be created on this machine, or `undefined` if they can. */
  static obstacle(): string | undefined {
    if (process.platform !== "linux") return "network namespaces are a thing of Linux";
    if (process.getuid?.() !== 0) return "only root may make network namespaces";
    const name = `rhprobe${process.pid}`;
    try {
      command(["netns", "add", name]);
      command(["netns", "del", name]);
      return undefined;
    } catch (error) {
      return `\`ip netns\` does not work here: ${messageOf(error).trim()}`;
    }
  }

  /**
   * Creates simulated hosts 1 to `count`, each with one IPv4 or IPv6 address.
   *
   * @throws {Error} if a command fails, after removing the partly built network
   */
  static create(count: number, { isIpv6 = false } = {}): HostNetwork {
    if (!Number.isInteger(count) || count < 1 || count > HOSTS_MAX) {
      throw new Error(`A network has from 1 to ${HOSTS_MAX} hosts, received ${count}`);
    }
    const network = new HostNetwork(count, isIpv6);
    process.once("exit", network.#onExit);
    for (const signal of STOP_SIGNALS) process.on(signal, network.#onSignal);
    try {
      network.#build();
      return network;
    } catch (error) {
      network.remove();
      throw error;
    }
  }

  /** The host's address, without a port. */
  address(host: HostNumber): string {
    return `${this.#prefix}${host}`;
  }

  /** Returns the command prefix that runs a program on the host. The program keeps the spawned PID. */
  launcher(host: HostNumber): readonly string[] {
    return ["ip", "netns", "exec", this.#namespace(host)];
  }

  /** Silently drops all packets from `sources` to `targets`, and in reverse too unless `isOneWay` is set. */
  async cut(
    sources: readonly HostNumber[],
    targets: readonly HostNumber[],
    options: { readonly isOneWay: boolean },
  ): Promise<void> {
    const mute = (host: HostNumber, others: readonly HostNumber[]) =>
      this.#neighbours(
        host,
        others.map((other) => `replace ${this.address(other)} lladdr ${NOWHERE} nud permanent`),
      );
    const away = sources.map((host) => mute(host, targets));
    const back = options.isOneWay ? [] : targets.map((host) => mute(host, sources));
    await Promise.all([...away, ...back]);
  }

  /** Restores traffic between the two groups of hosts, in both directions. */
  async heal(hosts: readonly HostNumber[], others: readonly HostNumber[]): Promise<void> {
    const hear = (host: HostNumber, group: readonly HostNumber[]) =>
      this.#neighbours(
        host,
        group.map((other) => `del ${this.address(other)}`),
      );
    await Promise.all([
      ...hosts.map((host) => hear(host, others)),
      ...others.map((host) => hear(host, hosts)),
    ]);
  }

  /** Sets the host's network link up or down, like plugging or unplugging its cable. */
  async plug(host: HostNumber, isIn: boolean): Promise<void> {
    await run("ip", ["link", "set", this.#cable(host), isIn ? "up" : "down"]);
  }

  /** Resets every TCP connection of the host. Both ends see the connection fail. */
  async reset(host: HostNumber): Promise<void> {
    await run("ip", ["netns", "exec", this.#namespace(host), "ss", "-K", "-t", "state", "established"]);
  }

  /** Resets every TCP connection between this process and the simulated hosts. */
  async resetObserver(): Promise<void> {
    await run("ss", ["-K", "-t", "state", "established", "src", this.address(OBSERVER)]);
  }

  /**
   * Starts or ends an MTU black hole: the host's frames over {@link NARROW_BYTES} are silently dropped.
   * Segmentation offload is disabled meanwhile, because offloaded packets would bypass the MTU.
   */
  async narrow(host: HostNumber, isNarrow: boolean): Promise<void> {
    const bundle = ["link", "set", "eth0", "gso_max_segs", isNarrow ? "1" : "65535"];
    await run("ip", ["-n", this.#namespace(host), ...bundle]);
    await run("ip", ["link", "set", this.#cable(host), "mtu", isNarrow ? `${NARROW_BYTES}` : "1500"]);
  }

  /** Limits the host's outgoing bandwidth, in kilobits per second. `undefined` removes the limit. */
  async limit(host: HostNumber, kilobits: number | undefined): Promise<void> {
    const device = ["dev", "eth0", "root"];
    const how = ["tbf", "rate", `${kilobits}kbit`, "burst", "32kbit", "latency", "400ms"];
    const words =
      kilobits === undefined ? ["qdisc", "del", ...device] : ["qdisc", "replace", ...device, ...how];
    await run("tc", ["-n", this.#namespace(host), ...words]);
  }

  /** Kills the processes on the hosts, and deletes the namespaces and the bridge. Idempotent. */
  remove(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    const hosts = Array.from({ length: this.#count }, (_, index) => index + 1);
    const pids = batch(hosts.map((host) => `netns pids ${this.#namespace(host)}`));
    for (const pid of pids.split("\n").filter(Boolean)) sendSignal(Number(pid), "SIGKILL");
    batch([
      ...hosts.map((host) => `netns del ${this.#namespace(host)}`),
      // Delete each veth explicitly: open connections can keep a deleted namespace alive for minutes.
      ...hosts.map((host) => `link del ${this.#cable(host)}`),
      `link del ${this.#name}`,
    ]);
    process.off("exit", this.#onExit);
    for (const signal of STOP_SIGNALS) process.off(signal, this.#onSignal);
  }

  [Symbol.dispose](): void {
    this.remove();
  }

  #build(): void {
    const bridge = this.#name;
    const [mask, ...flags] = this.#subnet;
    command(["link", "add", bridge, "type", "bridge"]);
    command(["addr", "add", this.address(OBSERVER) + mask, "dev", bridge, ...flags]);
    // Pin the bridge's MTU, so that it does not follow a port's lower MTU. Only a real change pins it, so set
    // another value first.
    command(["link", "set", bridge, "mtu", "1400"]);
    command(["link", "set", bridge, "mtu", "1500"]);
    command(["link", "set", bridge, "up"]);
    for (let host = 1; host <= this.#count; host++) {
      const namespace = this.#namespace(host);
      command(["netns", "add", namespace]);
      command(["link", "add", this.#cable(host), "type", "veth", "peer", "name", "eth0", "netns", namespace]);
      command(["link", "set", this.#cable(host), "master", bridge, "up"]);
      command(["-n", namespace, "addr", "add", this.address(host) + mask, "dev", "eth0", ...flags]);
      command(["-n", namespace, "link", "set", "lo", "up"]);
      command(["-n", namespace, "link", "set", "eth0", "up"]);
    }
  }

  /**
   * Changes the host's neighbour (ARP) table in one `ip` batch, so that all changes apply at nearly the same
   * time. `-force` continues past the deletion of an entry that does not exist.
   */
  async #neighbours(host: HostNumber, changes: readonly string[]): Promise<void> {
    const isHere = host === OBSERVER;
    const device = isHere ? this.#name : "eth0";
    const lines = changes.map((change) => `neigh ${change} dev ${device}\n`).join("");
    await run("ip", [...(isHere ? [] : ["-n", this.#namespace(host)]), "-force", "-batch", "-"], lines);
  }

  #namespace(host: HostNumber): string {
    return `${this.#name}-${host}`;
  }

  #cable(host: HostNumber): string {
    return `${this.#name}v${host}`;
  }
}

function command(words: readonly string[]): void {
  execFileSync("ip", words, { stdio: "pipe", timeout: COMMAND_TIMEOUT_MS });
}

/** Runs `ip` cleanup commands, and returns their output. It ignores failures: the object is already gone. */
function batch(commands: readonly string[]): string {
  const input = commands.map((line) => `${line}\n`).join("");
  const options = { input, encoding: "utf8", timeout: COMMAND_TIMEOUT_MS * 2 } as const;
  return spawnSync("ip", ["-force", "-batch", "-"], options).stdout ?? "";
}

/**
 * Runs a command asynchronously, so that the load in this process continues. With `input` (an `ip` batch),
 * failures are ignored, because the batch may delete entries that do not exist.
 */
function run(program: string, words: readonly string[], input?: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, words, { timeout: COMMAND_TIMEOUT_MS }, (error, _output, complaint) => {
      if (error !== null && input === undefined) {
        reject(new Error(`\`${program} ${words.join(" ")}\` failed: ${complaint.trim()}`));
      } else {
        resolve();
      }
    });
    if (input !== undefined) child.stdin?.end(input);
  });
}
