// Admission control for connections, before any byte is read. Limits total connections, connections and
// unauthenticated connections per address, the time to authenticate, and the rate of failed authentications.
//
// A connection is unauthenticated until it becomes a link, is admitted as a Redis client, or makes an
// authorised HTTP request. A refusal costs only an accept and a close. Established connections are not
// affected.
//
// The gate sits in front of a server's listeners, which see a connection only once it has sent data, so no
// parser, TLS state or timer is set up for refused or silent ones. Node accepts one connection per event loop
// turn, and the gate passes on one per turn; otherwise a burst would block all other clients until it was
// parsed and answered. Timed-out connections are closed in small batches too: a burst times out together, and
// closing 500 sockets at once blocks the loop for 40 ms.
//
// Rate limiting: each address has a token bucket of `FAILURES_MAX` failed authentications, refilled at
// `FAILURES_PER_SECOND`. While the bucket is not full, the address may have only as many unauthenticated
// connections as it has tokens. This also affects legitimate clients that share an attacker's address while
// the guessing lasts, but those already connected stay connected.

import type { Server, Socket } from "node:net";
import { ignoreError } from "../../io/ignored-error.ts";
import { clearTimeout, setTimeout } from "../../io/timers.ts";
import { TurnTaking } from "../../io/turn-taking.ts";

/** Addresses tracked. At the limit, those without connections are forgotten, along with their failures. */
const ADDRESSES_MAX = 10_000;
/** Time to authenticate, including TLS and HTTP. With the sweep interval, it stays within 5 s. */
const STRANGER_MS_MAX = 4_500;
const LOOK_INTERVAL_MS = 250;
/** Connections closed per event loop turn: half a millisecond. */
const CUTS_MAX = 8;
/** Uses up the turn's budget, so that only one connection is passed on per turn. */
const WHOLE_TURN = Number.POSITIVE_INFINITY;
/** Unauthenticated connections per address: enough for many clients reconnecting from behind one NAT. */
const STRANGERS_PER_ADDRESS_MAX = 512;
/**
 * Enough for misconfigured nodes and clients, which retry several times a second. A proof costs about 20
 * microseconds and its connection under a millisecond, so this many are cheap; and a 128-bit secret cannot be
 * guessed at any rate.
 */
const FAILURES_MAX = 100;
const FAILURES_PER_SECOND = 20;

/** Why a connection was dropped; `accept` means that the OS failed to accept it. */
export type GateReason = "total" | "address" | "strangers" | "back-off" | "time" | "accept";

export interface GateOptions {
  /** Connections in all, of every server that is attached. */
  readonly connectionsMax: number;
  readonly connectionsPerAddressMax: number;
  nowMs(): number;
  onRefused(reason: GateReason, address: string): void;
}

/** What is known of one address. */
interface Neighbour {
  open: number;
  strangers: number;
  /** Tokens left for failed authentications, as of `creditMs`. */
  credit: number;
  creditMs: number;
}

interface Stranger {
  readonly socket: Socket;
  readonly neighbour: Neighbour;
  readonly address: string;
  readonly sinceMs: number;
}

/** Admits or drops incoming connections, and closes those that do not authenticate in time. */
export class ConnectionGate {
  readonly #options: GateOptions;
  readonly #neighbours = new Map<string, Neighbour>();
  /**
   * By server number and remote `host:port`, oldest first. One remote port may connect to several servers.
   */
  readonly #strangers = new Map<string, Stranger>();
  #servers = 0;
  /** Connections that have sent data and wait to be passed on. */
  readonly #turns = new TurnTaking();
  #open = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: GateOptions) {
    this.#options = options;
  }

  /** Connections that are open. */
  get count(): number {
    return this.#open;
  }

  get strangerCount(): number {
    return this.#strangers.size;
  }

  /**
   * Guards a server. Its existing listeners get an admitted connection once its first bytes arrive (the
   * client always speaks first).
   *
   * @param isOpen The server needs no authentication, so connections may stay silent and are passed on at
   * once.
   */
  attach(server: Server, isOpen = false): void {
    const listeners = server.listeners("connection") as ((socket: Socket) => void)[];
    const number = this.#servers++;
    server.removeAllListeners("connection");
    // The process may have no descriptors or no memory left for a connection. The next one may fare better.
    server.on("error", () => this.#options.onRefused("accept", ""));
    server.on("connection", (socket: Socket) => {
      if (!this.#admit(socket, number)) return;
      socket.on("error", ignoreError);
      const handOn = () => {
        for (const listener of listeners) listener.call(server, socket);
      };
      if (isOpen) handOn();
      else socket.once("readable", () => this.#heard(socket, handOn));
    });
  }

  /** Marks the connections from `host:port` as authenticated. */
  proved(remoteAddress: string): void {
    for (let number = 0; number < this.#servers; number++) this.#forget(`${number} ${remoteAddress}`);
  }

  /** Records a failed authentication from `host:port`. */
  failed(remoteAddress: string): void {
    const neighbour = this.#neighbour(addressOf(remoteAddress));
    neighbour.credit = Math.max(0, this.#creditOf(neighbour) - 1);
  }

  /** Closes unauthenticated connections and stops the sweep timer. */
  stop(): void {
    clearTimeout(this.#timer);
    for (const { socket } of this.#strangers.values()) socket.destroy();
  }

  /** An unauthenticated connection has sent its first bytes, or ended without any. */
  #heard(socket: Socket, handOn: () => void): void {
    if (socket.readableLength === 0) {
      socket.destroy();
      return;
    }
    this.#turns.next(() => {
      if (socket.destroyed) return 0;
      handOn();
      return WHOLE_TURN;
    });
  }

  #forget(key: string): void {
    const stranger = this.#strangers.get(key);
    if (stranger === undefined) return;
    this.#strangers.delete(key);
    stranger.neighbour.strangers--;
  }

  /** Whether the connection stays. */
  #admit(socket: Socket, server: number): boolean {
    const remote = `${socket.remoteAddress ?? "unknown"}:${socket.remotePort ?? 0}`;
    const address = addressOf(remote);
    const neighbour = this.#neighbour(address);
    const reason = this.#objection(neighbour);
    if (reason !== undefined) {
      socket.destroy();
      this.#options.onRefused(reason, address);
      return false;
    }
    this.#open++;
    neighbour.open++;
    neighbour.strangers++;
    const key = `${server} ${remote}`;
    // An entry with the same endpoints is a closed connection whose `close` event has not arrived yet.
    this.#forget(key);
    this.#strangers.set(key, { socket, neighbour, address, sinceMs: this.#options.nowMs() });
    this.#timer ??= this.#lookIn(LOOK_INTERVAL_MS);
    socket.once("close", () => {
      this.#open--;
      neighbour.open--;
      if (this.#strangers.get(key)?.socket === socket) this.#forget(key);
    });
    return true;
  }

  #objection(neighbour: Neighbour): GateReason | undefined {
    const { connectionsMax, connectionsPerAddressMax } = this.#options;
    if (this.#open >= connectionsMax) return "total";
    if (neighbour.open >= connectionsPerAddressMax) return "address";
    if (neighbour.strangers >= STRANGERS_PER_ADDRESS_MAX) return "strangers";
    // Each unauthenticated connection may cost a token. An address with a full bucket is not throttled.
    const credit = this.#creditOf(neighbour);
    return credit < FAILURES_MAX && neighbour.strangers + 1 > credit ? "back-off" : undefined;
  }

  /** Refills the token bucket and returns its level. */
  #creditOf(neighbour: Neighbour): number {
    const nowMs = this.#options.nowMs();
    const earned = ((nowMs - neighbour.creditMs) / 1_000) * FAILURES_PER_SECOND;
    neighbour.credit = Math.min(FAILURES_MAX, neighbour.credit + earned);
    neighbour.creditMs = nowMs;
    return neighbour.credit;
  }

  #neighbour(address: string): Neighbour {
    const known = this.#neighbours.get(address);
    if (known !== undefined) return known;
    if (this.#neighbours.size >= ADDRESSES_MAX) this.#forgetIdle();
    const neighbour = { open: 0, strangers: 0, credit: FAILURES_MAX, creditMs: this.#options.nowMs() };
    this.#neighbours.set(address, neighbour);
    return neighbour;
  }

  #forgetIdle(): void {
    for (const [address, { open }] of this.#neighbours) if (open === 0) this.#neighbours.delete(address);
  }

  #lookIn(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#look(), ms).unref();
  }

  /** Closes connections that did not authenticate in time, oldest first, a few per event loop turn. */
  #look(): void {
    const oldestMs = this.#options.nowMs() - STRANGER_MS_MAX;
    let delayMs = LOOK_INTERVAL_MS;
    let cuts = 0;
    for (const [key, { socket, address, sinceMs }] of this.#strangers) {
      if (sinceMs > oldestMs) break;
      if (cuts++ === CUTS_MAX) {
        delayMs = 1;
        break;
      }
      this.#forget(key);
      socket.destroy();
      this.#options.onRefused("time", address);
    }
    this.#timer = this.#strangers.size > 0 ? this.#lookIn(delayMs) : undefined;
  }
}

/**
 * The key for per-address limits: an IPv4 address, or the /64 prefix of an IPv6 address, since a host chooses
 * the rest freely.
 */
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
