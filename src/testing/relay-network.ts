// The network of a test cluster. Each node advertises the port of a TCP relay, so every connection between
// nodes, and from clients, passes through here. A fault applies to the connections that a node has accepted
// and to those that it has opened. The nodes run unchanged, and know nothing of it.

import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import type { LocalNetwork } from "../local/local-cluster.ts";
import { DelayLine } from "./delay-line.ts";
import { dialerName } from "./dialer-name.ts";
import { reservePort } from "./reserve-port.ts";

const HOST = "127.0.0.1";

interface Ports {
  readonly port: number;
  readonly advertisedPort: number | undefined;
}

/** Assigns the nodes' ports, runs their relays, and applies isolations and delays. */
export class RelayNetwork implements LocalNetwork {
  readonly #hasRelays: boolean;
  readonly #ports = new Map<string, Promise<Ports>>();
  readonly #relays = new Map<string, Server>();
  readonly #isolated = new Set<string>();
  readonly #delaysMs = new Map<string, number>();
  readonly #lines = new Set<DelayLine>();

  constructor(hasRelays: boolean) {
    this.#hasRelays = hasRelays;
  }

  /** Returns the ports of a node that is about to start, and opens its relay. */
  async assignPorts(name: string): Promise<Ports> {
    const reserved = this.#ports.get(name) ?? this.#reservePorts();
    this.#ports.set(name, reserved);
    const { port, advertisedPort } = await reserved;
    if (advertisedPort !== undefined && !this.#relays.has(name)) {
      const relay = createServer({ noDelay: true }, (socket) => this.#relay(socket, name, port));
      this.#relays.set(name, relay);
      await once(relay.listen(advertisedPort, HOST), "listening");
    }
    return reserved;
  }

  /** Makes the node's address refuse connections, as that of an ended process does. */
  closeRelay(name: string): void {
    this.#relays.get(name)?.close();
    this.#relays.delete(name);
  }

  /** Drops the faults of a removed node, so that a new node with its name starts without them. */
  forget(name: string): void {
    this.closeRelay(name);
    this.#isolated.delete(name);
    this.delay(name, 0);
  }

  isIsolated(name: string): boolean {
    return this.#isolated.has(name);
  }

  isolate(name: string): void {
    this.#isolated.add(name);
  }

  /** Delays everything that the node sends. */
  delay(name: string, ms: number): void {
    this.#delaysMs.set(name, ms);
    for (const line of this.#lines) line.flush();
  }

  heal(): void {
    this.#isolated.clear();
    this.#delaysMs.clear();
    for (const line of this.#lines) line.flush();
  }

  async #reservePorts(): Promise<Ports> {
    return { port: await reservePort(), advertisedPort: this.#hasRelays ? await reservePort() : undefined };
  }

  #relay(incoming: Socket, acceptor: string, port: number): void {
    let dialer = "";
    let opening = Buffer.alloc(0);
    // This listener comes first, so the dialer's faults already apply to its hello.
    incoming.on("data", function identify(chunk: Buffer): void {
      opening = Buffer.concat([opening, chunk]);
      const name = dialerName(opening);
      if (name === undefined) return;
      dialer = name;
      incoming.off("data", identify);
    });
    const delayMsFrom = (sender: string): number =>
      this.isIsolated(dialer) || this.isIsolated(acceptor)
        ? Number.POSITIVE_INFINITY
        : (this.#delaysMs.get(sender) ?? 0);
    const outgoing = connect({ host: HOST, port, noDelay: true });
    this.#addLine({ source: incoming, target: outgoing }, () => delayMsFrom(dialer));
    this.#addLine({ source: outgoing, target: incoming }, () => delayMsFrom(acceptor));
  }

  #addLine(sockets: { source: Socket; target: Socket }, delayMs: () => number): void {
    const line = new DelayLine(sockets, delayMs);
    this.#lines.add(line);
    // An error closes the socket, and the opposite line passes that on.
    sockets.target.on("error", () => {}).on("close", () => this.#lines.delete(line));
  }
}
