// The network of a test cluster. Each node advertises the port of a TCP relay, so every connection between
// nodes, and from clients, passes through here. A fault applies to the connections that a node has accepted
// and to those that it has opened. The nodes run unchanged, and know nothing of it. A Redis port has a relay
// of its own, on which every connection is a client's.

import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import type { AssignedPorts, LocalNetwork } from "../local/cluster-options.ts";
import { DelayLine } from "./delay-line.ts";
import { dialerName } from "./dialer-name.ts";
import { CLIENT, NetworkFaults } from "./network-faults.ts";
import type { ClusterPlan } from "./options.ts";
import { reservePort } from "./reserve-port.ts";

const HOST = "127.0.0.1";

type NetworkPlan = Pick<ClusterPlan, "hasRelays" | "hasRedis">;

/** The node's port behind a relay. */
interface Destination {
  readonly name: string;
  readonly port: number;
  readonly isRedis: boolean;
}

/** Assigns the nodes' ports, runs their relays, and applies the faults. */
export class RelayNetwork implements LocalNetwork {
  readonly #plan: NetworkPlan;
  readonly #ports = new Map<string, Promise<AssignedPorts>>();
  /** The port of each relay, by the node's port behind it. */
  readonly #relayPorts = new Map<number, number>();
  readonly #relays = new Map<string, readonly Server[]>();
  readonly #faults = new NetworkFaults();
  readonly #lines = new Set<DelayLine>();

  constructor(plan: NetworkPlan) {
    this.#plan = plan;
  }

  /** Returns the ports of a node that is about to start, and opens its relays. */
  async assignPorts(name: string): Promise<AssignedPorts> {
    const reserved = this.#ports.get(name) ?? this.#reservePorts();
    this.#ports.set(name, reserved);
    const { port, redisPort } = await reserved;
    if (this.#plan.hasRelays && !this.#relays.has(name)) {
      const relays = [this.#listen({ name, port, isRedis: false })];
      if (redisPort !== undefined) relays.push(this.#listen({ name, port: redisPort, isRedis: true }));
      this.#relays.set(name, relays);
      await Promise.all(relays.map((relay) => once(relay, "listening")));
    }
    return reserved;
  }

  /** Returns the URL at which clients reach the node's Redis port, if it has one. */
  async redisUrl(name: string): Promise<string | undefined> {
    const ports = await this.#ports.get(name);
    const port = ports?.advertisedRedisPort ?? ports?.redisPort;
    return port === undefined ? undefined : `redis://${HOST}:${port}`;
  }

  /** Makes the node's addresses refuse connections, as those of an ended process do. */
  closeRelays(name: string): void {
    for (const relay of this.#relays.get(name) ?? []) relay.close();
    this.#relays.delete(name);
  }

  /** Changes the faults, and passes on what they no longer hold back. */
  change(apply: (faults: NetworkFaults) => void): void {
    apply(this.#faults);
    for (const line of this.#lines) line.flush();
  }

  isCutOff(name: string): boolean {
    return this.#faults.isCutOff(name);
  }

  isCut(ends: readonly [string, string]): boolean {
    return this.#faults.isCut(ends);
  }

  async #reservePorts(): Promise<AssignedPorts> {
    const port = await this.#reserveWithRelay();
    const redisPort = this.#plan.hasRedis ? await this.#reserveWithRelay() : undefined;
    const advertisedRedisPort = redisPort && this.#relayPorts.get(redisPort);
    return { port, advertisedPort: this.#relayPorts.get(port), redisPort, advertisedRedisPort };
  }

  async #reserveWithRelay(): Promise<number> {
    const port = await reservePort();
    if (this.#plan.hasRelays) this.#relayPorts.set(port, await reservePort());
    return port;
  }

  #listen(destination: Destination): Server {
    const relay = createServer({ noDelay: true }, (socket) => this.#relay(socket, destination));
    return relay.listen(this.#relayPorts.get(destination.port), HOST);
  }

  #relay(incoming: Socket, { name: acceptor, port, isRedis }: Destination): void {
    let dialer = isRedis ? CLIENT : undefined;
    let opening = Buffer.alloc(0);
    const identify = (chunk: Buffer): void => {
      opening = Buffer.concat([opening, chunk]);
      const name = dialerName(opening);
      if (name === undefined) return;
      dialer = this.#ports.has(name) ? name : CLIENT;
      incoming.off("data", identify);
    };
    // This listener comes first, so the dialer's faults already apply to its hello.
    if (!isRedis) incoming.on("data", identify);
    const delayMsFrom = (sender: string): number => {
      // A dialer names itself only after the WebSocket upgrade, so that has to pass if anyone may connect.
      const isCut =
        dialer === undefined ? this.#faults.isFullyIsolated(acceptor) : this.isCut([dialer, acceptor]);
      return isCut ? Number.POSITIVE_INFINITY : this.#faults.delayMsOf(sender);
    };
    const outgoing = connect({ host: HOST, port, noDelay: true });
    this.#addLine({ source: incoming, target: outgoing }, () => delayMsFrom(dialer ?? CLIENT));
    this.#addLine({ source: outgoing, target: incoming }, () => delayMsFrom(acceptor));
  }

  #addLine(sockets: { source: Socket; target: Socket }, delayMs: () => number): void {
    const line = new DelayLine(sockets, delayMs);
    this.#lines.add(line);
    // An error closes the socket, and the opposite line passes that on.
    sockets.target.on("error", () => {}).on("close", () => this.#lines.delete(line));
  }
}
