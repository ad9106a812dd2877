// Hosts of their own on one machine: Linux network namespaces on a bridge, so that faults of the network can
// be done to real processes. Everything is done with `ip`, `tc` and `ss` of iproute2, as root;
// {@link HostNetwork.obstacle} says why it cannot be.
//
//   this process (.254) --- bridge --- veth --- host 1 (.1)
//                             |------ veth --- host 2 (.2) ...
//
// One way of a link is cut by a neighbour entry: the sender's frames go to a hardware address that nobody
// has. Nobody is told anything, as with a broken switch; connections stay open and nothing arrives. (A
// dropped route would tell the sender at once.) Loss of power is the host's cable pulled before its processes
// are killed, so that no connection is seen to end.
//
// Whatever was made goes with {@link HostNetwork.remove}, and so does every process on the hosts. That is
// done also when this process ends before, by a signal too, unless it is SIGKILL.

import { execFile, execFileSync, spawnSync } from "node:child_process";

/** A host by its number, from 1; {@link OBSERVER} is the process that made the network. */
export type HostNumber = number;

/** The number of the host that this process is. */
export const OBSERVER: HostNumber = 254;

/** Locally administered, and nobody's. */
const NOWHERE = "02:00:00:00:de:ad";
const HOSTS_MAX = 64;
/** What still passes where large frames are lost. */
const NARROW_BYTES = 600;
const COMMAND_TIMEOUT_MS = 5_000;
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

export class HostNetwork {
  readonly #name: string;
  readonly #prefix: string;
  readonly #count: number;
  /** What follows an address in `ip addr add`. `nodad` makes an IPv6 address usable at once. */
  readonly #subnet: readonly [string, ...string[]];
  readonly #onExit = (): void => this.remove();
  /**
   * Stays while hosts are removed: npm sends on the Ctrl-C that this process has got already, and the second
   * one would end it half-way.
   */
  readonly #onSignal = (_: NodeJS.Signals, number: number): void => process.exit(128 + number);
  #isRemoved = false;

  private constructor(count: number, isIpv6: boolean) {
    // Two runs on one machine have different names and networks most of the time; a clash is an error of
    // `ip`.
    this.#name = `rh${process.pid}`;
    this.#prefix = isIpv6 ? `fd52:199:${process.pid % 250}::` : `10.199.${process.pid % 250}.`;
    this.#subnet = isIpv6 ? ["/64", "nodad"] : ["/24"];
    this.#count = count;
  }

  /** Why hosts cannot be made here; `undefined` when they can. */
  static obstacle(): string | undefined {
    if (process.platform !== "linux") return "network namespaces are a thing of Linux";
    if (process.getuid?.() !== 0) return "only root may make network namespaces";
    const name = `rhprobe${process.pid}`;
    try {
      execFileSync("ip", ["netns", "add", name], { stdio: "pipe", timeout: COMMAND_TIMEOUT_MS });
      execFileSync("ip", ["netns", "del", name], { stdio: "pipe", timeout: COMMAND_TIMEOUT_MS });
      return undefined;
    } catch (error) {
      return `\`ip netns\` does not work here: ${error instanceof Error ? error.message.trim() : String(error)}`;
    }
  }

  /**
   * Makes hosts 1 to `count`, each with one IPv4 address, or with one IPv6 address.
   *
   * @throws {Error} when a command fails; what was made until then is removed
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

  /** The command that runs another one on the host; the process keeps its id. */
  launcher(host: HostNumber): readonly string[] {
    return ["ip", "netns", "exec", this.#namespace(host)];
  }

  /**
   * What hosts of `sources` send to hosts of `targets` is lost from now on; with `isOneWay` false the answers
   * too.
   */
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

  /** Undoes every cut between the two groups, both ways. */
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

  /** Pulls the host's cable, or puts it in again. */
  async plug(host: HostNumber, isIn: boolean): Promise<void> {
    await run("ip", ["link", "set", this.#cable(host), isIn ? "up" : "down"]);
  }

  /** Resets every TCP connection of the host: both ends are told. */
  async reset(host: HostNumber): Promise<void> {
    await run("ip", ["netns", "exec", this.#namespace(host), "ss", "-K", "-t", "state", "established"]);
  }

  /** Resets every TCP connection of this process's host with the others. */
  async resetObserver(): Promise<void> {
    await run("ss", ["-K", "-t", "state", "established", "src", this.address(OBSERVER)]);
  }

  /**
   * Loses every frame of the host that is larger than {@link NARROW_BYTES}, without a word: its ends believe
   * that 1,500 pass. Segments leave one by one meanwhile, since the kernel hands bundles of them through
   * whatever their size.
   */
  async narrow(host: HostNumber, isNarrow: boolean): Promise<void> {
    const bundle = ["link", "set", "eth0", "gso_max_segs", isNarrow ? "1" : "65535"];
    await run("ip", ["-n", this.#namespace(host), ...bundle]);
    await run("ip", ["link", "set", this.#cable(host), "mtu", isNarrow ? `${NARROW_BYTES}` : "1500"]);
  }

  /** Limits what the host sends, in kilobits a second; `undefined` ends that. */
  async limit(host: HostNumber, kilobits: number | undefined): Promise<void> {
    const device = ["dev", "eth0", "root"];
    const how = ["tbf", "rate", `${kilobits}kbit`, "burst", "32kbit", "latency", "400ms"];
    const words =
      kilobits === undefined ? ["qdisc", "del", ...device] : ["qdisc", "replace", ...device, ...how];
    await run("tc", ["-n", this.#namespace(host), ...words]);
  }

  /** Removes the hosts, with the processes on them, and the bridge, as far as they are there. Idempotent. */
  remove(): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    const hosts = Array.from({ length: this.#count }, (_, index) => index + 1);
    const pids = batch(hosts.map((host) => `netns pids ${this.#namespace(host)}`));
    for (const pid of pids.split("\n").filter(Boolean)) tryKill(Number(pid));
    batch([
      ...hosts.map((host) => `netns del ${this.#namespace(host)}`),
      // A host whose connections have not ended stays for minutes, and its cable with it.
      ...hosts.map((host) => `link del ${this.#cable(host)}`),
      `link del ${this.#name}`,
    ]);
    process.off("exit", this.#onExit);
    for (const signal of STOP_SIGNALS) process.off(signal, this.#onSignal);
  }

  #build(): void {
    const bridge = this.#name;
    const [mask, ...flags] = this.#subnet;
    command(["link", "add", bridge, "type", "bridge"]);
    command(["addr", "add", this.address(OBSERVER) + mask, "dev", bridge, ...flags]);
    // A bridge whose own frame size was set does not follow that of its ports. Setting what is there already
    // does not count.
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
   * In one go: `ip` starts in some milliseconds, and a cut is meant to be of one instant. `-force`: what is
   * not there need not go.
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

/** What they print. Commands that fail do not matter: what they name was never made, or is gone already. */
function batch(commands: readonly string[]): string {
  const input = commands.map((line) => `${line}\n`).join("");
  const options = { input, encoding: "utf8", timeout: COMMAND_TIMEOUT_MS * 2 } as const;
  return spawnSync("ip", ["-force", "-batch", "-"], options).stdout ?? "";
}

function tryKill(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // It has just ended.
  }
}

/**
 * Without holding up this process, which makes calls meanwhile. A batch that found nothing to undo has done
 * its work.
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
