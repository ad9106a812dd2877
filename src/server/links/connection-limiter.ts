// Admission control for connections, before any byte is read. Limits total connections, connections and
// unauthenticated connections per address, the time to authenticate, and the rate of failed authentications.
//
// A connection is unauthenticated until it becomes a link, is admitted as a Redis client, or makes an
// authorised HTTP request. Established connections are not affected by any limit.
//
// The reserve: probes, peers and operators must get through when clients have used up a limit, but only a
// connection's first request tells them apart. So a connection over a limit waits in a small reserve, and its
// server asks `maybeRefuse` before it checks any secret. A full reserve drops its oldest connection.
//
// A server's listeners see a connection only once it has sent data, so no parser, TLS state or timer is set
// up for dropped or silent ones. The limiter passes on one connection per event loop turn, so that a burst
// does not block other clients. It also closes timed-out connections in small batches, because closing 500
// sockets at once blocks the event loop for 40 ms.
//
// Rate limiting: each address has a token bucket of `FAILURES_MAX` failed authentications, refilled at
// `FAILURES_PER_SECOND`. While the bucket is not full, the address may have only as many unauthenticated
// connections as it has tokens. This also affects legitimate clients that share an attacker's address while
// the guessing lasts, but those already connected stay connected.

import type { Server, Socket } from "node:net";
import type { ConnectionLimit } from "../../io/flow-control/connection-limits.ts";
import { RoundRobinScheduler } from "../../io/flow-control/round-robin-scheduler.ts";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

/** The most IP addresses tracked. At the limit, the records of those with no open connection are deleted. */
const ADDRESSES_MAX = 10_000;
/** Time for a new connection to authenticate, including its TLS handshake. After that it is closed. */
const UNAUTHENTICATED_MS_MAX = 4_500;
const SWEEP_INTERVAL_MS = 250;
/** Timed-out connections to close per event loop turn. Closing this many takes half a millisecond. */
const CLOSES_MAX = 8;
/** Unauthenticated connections per address: enough for many clients reconnecting from behind one NAT. */
const UNAUTHENTICATED_PER_ADDRESS_MAX = 512;
/**
 * Burst of failed authentications allowed per address (the size of its token bucket). It leaves room for
 * misconfigured peers that retry often. A failure is cheap, and a 128-bit secret cannot be guessed anyway.
 */
const FAILURES_MAX = 100;
const FAILURES_PER_SECOND = 20;

/** Why a connection was dropped; `accept` means that the OS failed to accept it. */
export type GateReason = ConnectionLimit | "unauthenticated" | "time" | "accept";

export interface GateOptions {
  /** Maximum connections across all attached servers. */
  readonly connectionsMax: number;
  readonly connectionsPerAddressMax: number;
  /** Further connections, for peers, probes and operators. */
  readonly reservedMax: number;
  nowMs(): number;
  onRefused(reason: GateReason, address: string): void;
}

interface Source {
  open: number;
  unauthenticated: number;
  /** Tokens left for failed authentications, as of `refilledMs`. */
  tokens: number;
  refilledMs: number;
}

interface Unauthenticated {
  readonly socket: Socket;
  readonly source: Source;
  readonly address: string;
  readonly sinceMs: number;
}

/** Admits or drops incoming connections, and closes those that do not authenticate in time. */
export class ConnectionGate {
  readonly #options: GateOptions;
  readonly #sources = new Map<string, Source>();
  /** Unauthenticated connections, oldest first. Key: the server's number (in `attach` order), `host:port`. */
  readonly #unauthenticated = new Map<string, Unauthenticated>();
  /** Those of them that are over a limit, oldest first. */
  readonly #reserved = new Map<string, Unauthenticated & { readonly limit: ConnectionLimit }>();
  #servers = 0;
  /** Queues connections that have sent data, and passes one to the server per event loop turn. */
  readonly #turns = new RoundRobinScheduler({ stepsMax: 1 });
  #open = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: GateOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#open;
  }

  /** The share of each limit that is in use. Connections that wait in the reserve count too. */
  get usage(): { readonly total: number; readonly address: number } {
    const { connectionsMax, connectionsPerAddressMax } = this.#options;
    const busiest = [...this.#sources.values()].reduce((most, { open }) => Math.max(most, open), 0);
    return { total: this.#open / connectionsMax, address: busiest / connectionsPerAddressMax };
  }

  get unauthenticatedCount(): number {
    return this.#unauthenticated.size;
  }

  /**
   * Applies the connection limits to a server. The server's `connection` listeners then see a connection only
   * after it is admitted and has sent its first bytes.
   *
   * @param isOpen True if the server needs no authentication. Its connections are then passed on at once.
   */
  attach(server: Server, isOpen = false): void {
    const listeners = server.listeners("connection") as ((socket: Socket) => void)[];
    const number = this.#servers++;
    server.removeAllListeners("connection");
    // An accept fails when the process is out of file descriptors or memory. Later accepts may succeed.
    server.on("error", () => this.#options.onRefused("accept", ""));
    server.on("connection", (socket: Socket) => {
      if (!this.#admit(socket, number)) return;
      socket.on("error", ignoreError);
      const passToListeners = () => {
        for (const listener of listeners) listener.call(server, socket);
      };
      if (isOpen) passToListeners();
      else socket.once("readable", () => this.#onFirstBytes(socket, passToListeners));
    });
  }

  /** Marks the connection from `host:port` as authenticated, whichever attached server accepted it. */
  markAuthenticated(remoteAddress: string): void {
    for (let number = 0; number < this.#servers; number++) this.#forget(`${number} ${remoteAddress}`);
  }

  /**
   * Returns the limit for which the connection from `host:port` must be refused, and reports the refusal.
   * Failed logins keep everyone from logging in. The other limits apply only to clients.
   */
  maybeRefuse(remoteAddress: string, isClient: boolean): ConnectionLimit | undefined {
    for (let number = 0; number < this.#servers; number++) {
      const reserved = this.#reserved.get(`${number} ${remoteAddress}`);
      if (reserved === undefined || (!isClient && reserved.limit !== "back-off")) continue;
      this.#options.onRefused(reserved.limit, reserved.address);
      return reserved.limit;
    }
    return undefined;
  }

  /** Records a failed authentication from `host:port`. */
  recordAuthFailure(remoteAddress: string): void {
    const source = this.#source(addressOf(remoteAddress));
    source.tokens = Math.max(0, this.#refill(source) - 1);
  }

  /** Closes unauthenticated connections and stops the sweep timer. */
  stop(): void {
    clearTimeout(this.#timer);
    for (const { socket } of this.#unauthenticated.values()) socket.destroy();
  }

  /** Called when an unauthenticated connection has sent its first bytes, or has ended without any. */
  #onFirstBytes(socket: Socket, passToListeners: () => void): void {
    if (socket.readableLength === 0) {
      socket.destroy();
      return;
    }
    this.#turns.next({
      run: () => {
        if (!socket.destroyed) passToListeners();
      },
    });
  }

  #forget(key: string): void {
    const connection = this.#unauthenticated.get(key);
    if (connection === undefined) return;
    this.#unauthenticated.delete(key);
    this.#reserved.delete(key);
    connection.source.unauthenticated--;
  }

  /** Registers a new connection, or destroys it if there is no room. Returns whether it was admitted. */
  #admit(socket: Socket, server: number): boolean {
    const remote = `${socket.remoteAddress ?? "unknown"}:${socket.remotePort ?? 0}`;
    const address = addressOf(remote);
    const source = this.#source(address);
    const limit =
      source.unauthenticated >= UNAUTHENTICATED_PER_ADDRESS_MAX
        ? "unauthenticated"
        : this.#exceededLimit(source);
    if (limit === "unauthenticated" || (limit !== undefined && !this.#makeRoomInReserve())) {
      socket.destroy();
      this.#options.onRefused(limit, address);
      return false;
    }
    this.#open++;
    source.open++;
    source.unauthenticated++;
    const key = `${server} ${remote}`;
    // Drop any stale record of a closed connection from the same address and port.
    this.#forget(key);
    const connection = { socket, source, address, sinceMs: this.#options.nowMs() };
    this.#unauthenticated.set(key, connection);
    if (limit !== undefined) this.#reserved.set(key, { ...connection, limit });
    this.#timer ??= this.#sweepIn(SWEEP_INTERVAL_MS);
    socket.once("close", () => {
      this.#open--;
      source.open--;
      if (this.#unauthenticated.get(key)?.socket === socket) this.#forget(key);
    });
    return true;
  }

  #exceededLimit(source: Source): ConnectionLimit | undefined {
    const { connectionsMax, connectionsPerAddressMax } = this.#options;
    // Each failed login takes a token from the address's bucket. While the bucket is not full, the address
    // may have only one unauthenticated connection per remaining token. This limit is the strictest.
    const tokens = this.#refill(source);
    if (tokens < FAILURES_MAX && source.unauthenticated + 1 > tokens) return "back-off";
    if (this.#open - this.#reserved.size >= connectionsMax) return "total";
    return source.open >= connectionsPerAddressMax ? "address" : undefined;
  }

  /** Returns false if authenticated connections fill the reserve. */
  #makeRoomInReserve(): boolean {
    const { connectionsMax, reservedMax } = this.#options;
    if (this.#reserved.size < reservedMax && this.#open < connectionsMax + reservedMax) return true;
    const [oldest] = this.#reserved;
    if (oldest === undefined) return false;
    const [key, { socket, limit, address }] = oldest;
    this.#forget(key);
    socket.destroy();
    this.#options.onRefused(limit, address);
    return true;
  }

  /** Refills the token bucket and returns its level. */
  #refill(source: Source): number {
    const nowMs = this.#options.nowMs();
    const earned = ((nowMs - source.refilledMs) / 1_000) * FAILURES_PER_SECOND;
    source.tokens = Math.min(FAILURES_MAX, source.tokens + earned);
    source.refilledMs = nowMs;
    return source.tokens;
  }

  #source(address: string): Source {
    const known = this.#sources.get(address);
    if (known !== undefined) return known;
    if (this.#sources.size >= ADDRESSES_MAX) {
      for (const [other, { open }] of this.#sources) if (open === 0) this.#sources.delete(other);
    }
    const source = { open: 0, unauthenticated: 0, tokens: FAILURES_MAX, refilledMs: this.#options.nowMs() };
    this.#sources.set(address, source);
    return source;
  }

  #sweepIn(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#sweep(), ms).unref();
  }

  /** Closes connections that did not authenticate in time, oldest first, a few per event loop turn. */
  #sweep(): void {
    const oldestMs = this.#options.nowMs() - UNAUTHENTICATED_MS_MAX;
    let delayMs = SWEEP_INTERVAL_MS;
    let closes = 0;
    for (const [key, { socket, address, sinceMs }] of this.#unauthenticated) {
      if (sinceMs > oldestMs) break;
      if (closes++ === CLOSES_MAX) {
        delayMs = 1;
        break;
      }
      this.#forget(key);
      socket.destroy();
      this.#options.onRefused("time", address);
    }
    this.#timer = this.#unauthenticated.size > 0 ? this.#sweepIn(delayMs) : undefined;
  }
}

/** Returns the key for per-address limits: the IPv4 address, or the IPv6 /64 prefix (often one host). */
export function addressOf(remoteAddress: string): string {
  const host = remoteAddress.slice(0, remoteAddress.lastIndexOf(":"));
  const v4 = /^(?:::ffff:)?(\d+\.\d+\.\d+\.\d+)$/i.exec(host)?.[1];
  if (v4 !== undefined || !host.includes(":")) return v4 ?? host;
  const [head = "", tail = ""] = host.split("%")[0]!.split("::");
  const front = head === "" ? [] : head.split(":");
  const back = tail === "" ? [] : tail.split(":");
  const zeros = host.includes("::")
    ? new Array<string>(Math.max(0, 8 - front.length - back.length)).fill("0")
    : [];
  return `${[...front, ...zeros, ...back].slice(0, 4).join(":")}::/64`;
}
