// Dials a link: DNS lookup, TCP, TLS, WebSocket upgrade and handshake under one timeout, with a shorter
// timeout for the TCP connect. Each kind of failure has its own message.

import { isIP, type LookupFunction, type Socket } from "node:net";
import type WebSocket from "ws";
import { isUnknownAddress, parseAddress } from "../../base/connection/address.ts";
import { CacheError, type ErrorCode } from "../../base/errors.ts";
import { HANDSHAKE_BYTES_MAX, type LinkLimits, resolveLinkLimits } from "../../wire/limits.ts";
import {
  CONNECTION_LIMITS,
  type ConnectionLimit,
  isConnectionLimit,
  LIMIT_HEADER,
  OPERATOR_HEADER,
} from "../flow-control/connection-limits.ts";
import { loopbackName } from "../network/loopback.ts";
import { NOT_HTTP, type ResponseHead, sendGet } from "../network/raw-http.ts";
import { sharedLookup } from "../network/shared-lookup.ts";
import {
  certificateFaultOf,
  describeCertificateError,
  FAULT_HEADER,
} from "../security/certificate-errors.ts";
import { tlsChannelBinding } from "../security/tls-channel-binding.ts";
import { allowManyListeners } from "../time/abort-signals.ts";
import { clearTimeout, queueMicrotask, setImmediate, setTimeout } from "../time/real-timers.ts";
import type { DialOptions, Link } from "./link.ts";
import { DialerHandshake, type HandshakeStep } from "./link-handshake.ts";
import { WebSocketLink } from "./websocket-link.ts";
import { clientWebSocket, WebSocketUpgrade } from "./websocket-upgrade.ts";

/**
 * TCP connect timeout per IP address. The kernel resends a lost SYN only after a second. Giving up earlier
 * and dialling again reaches a recovered host sooner than that resend would. If a DNS name has several
 * addresses, they are tried in turn, and all but the last get only 250 ms.
 */
const CONNECT_MS_MAX = 500;
/**
 * How long to try one IP address of a DNS name before trying the next. Must be below `CONNECT_MS_MAX`, whose
 * timer fails the whole dial. Node.js 26's default of 500 ms is therefore too long.
 */
const NEXT_ADDRESS_MS = 250;
/** The most IP addresses that one dial tries. If a name has more, each dial picks a random subset. */
const ADDRESSES_MAX = 6;

/**
 * How much longer every dial may take on this system. Windows answers a refusal by resending its SYN for two
 * seconds before it reports ECONNREFUSED, which is how nodes tell an ended process from a network fault.
 */
export function refusalDelayMs(): number {
  return process.platform === "win32" ? 2_000 : 0;
}

/**
 * Opens a link (an authenticated WebSocket connection) to a node.
 *
 * @throws {CacheError} ERR_UNREACHABLE on a timeout, an unknown name, a refused connection, or at the node's
 * `details.limit`; ERR_UNAUTHORIZED for a wrong or missing secret or a rejected certificate; ERR_PROTOCOL
 * when the peer is not a node of this cluster, or is this node itself; ERR_CLOSED when aborted
 */
export function dialLink(options: DialOptions): Promise<Link> {
  if (isUnknownAddress(options.address))
    return Promise.reject(
      new CacheError("ERR_UNREACHABLE", "This member has not returned since the cluster moved"),
    );
  return new Promise((resolve, reject) => {
    // The constructor starts the dial, which settles the promise.
    void new Dial(options, resolve, reject);
  });
}

class Dial {
  readonly #options: DialOptions;
  readonly #limits: LinkLimits;
  readonly #upgrade = new WebSocketUpgrade();
  readonly #socket: Socket;
  readonly #settle: { readonly resolve: (link: Link) => void; readonly reject: (error: Error) => void };
  readonly #timer: NodeJS.Timeout;
  /** The TCP connect timeout of the IP address being tried. */
  #connectTimer: NodeJS.Timeout | undefined;
  /** Set once the upgrade has succeeded. */
  #webSocket: WebSocket | undefined;
  #handshake: DialerHandshake | undefined;
  #isSettled = false;

  constructor(options: DialOptions, resolve: (link: Link) => void, reject: (error: Error) => void) {
    this.#options = options;
    this.#settle = { resolve, reject };
    this.#limits = options.limits ?? resolveLinkLimits();
    const { address, ip, path, tls, signal, unref } = options;
    const request = {
      ...{ address, tls, path: `/${path}` },
      headers: { ...this.#upgrade.headers, ...(options.isOperator ? { [OPERATOR_HEADER]: "1" } : {}) },
      lookup: ip === undefined ? lookUpSubset : fixedLookup(ip),
      autoSelectFamilyAttemptTimeout: NEXT_ADDRESS_MS,
    };
    this.#socket = sendGet(request, (head) => this.#onResponse(head)).on("error", this.#onError);
    this.#timer = setTimeout(() => this.#timeOut(), options.timeoutMs);
    this.#limitConnect(this.#socket);
    if (unref === true) for (const handle of [this.#socket, this.#timer]) handle.unref();
    if (signal?.aborted === true) this.#abort();
    else if (signal !== undefined)
      allowManyListeners(signal).addEventListener("abort", this.#abort, { once: true });
  }

  #onResponse(head: ResponseHead): void {
    const { status, headers } = head;
    const [limit, fault] = [headers.get(LIMIT_HEADER), headers.get(FAULT_HEADER)];
    // A proxy whose node is down answers 502, 503 or 504.
    const isUnavailable = status >= 502 && status <= 504;
    if (this.#upgrade.isAcceptedBy(head)) this.#greet(head);
    else if (fault !== undefined) this.#fail("ERR_UNAUTHORIZED", certificateFaultOf(fault));
    else if (isConnectionLimit(limit)) this.#fail("ERR_UNREACHABLE", CONNECTION_LIMITS[limit], { limit });
    else if (isUnavailable) this.#fail("ERR_UNREACHABLE", `it answered with HTTP status ${status}`);
    else this.#fail("ERR_PROTOCOL", `it answered with HTTP status ${status}: ${NO_WEBSOCKET}`);
  }

  #greet({ rest }: ResponseHead): void {
    const socket = this.#socket.off("error", this.#onError);
    const webSocket = clientWebSocket(socket, this.#limits.frameBytesMax[this.#options.path]);
    this.#webSocket = webSocket;
    webSocket.on("error", this.#onError);
    webSocket.on("close", this.#onClose);
    webSocket.on("message", this.#onMessage);
    const { identity, path, secret, user } = this.#options;
    const facts = { binding: tlsChannelBinding(socket), loopback: loopbackName(socket) };
    this.#handshake = new DialerHandshake(identity, path, { secret, user, ...facts });
    webSocket.send(this.#handshake.hello);
    if (rest.length > 0) socket.emit("data", rest);
  }

  #limitConnect(socket: Socket): void {
    const connectMs = CONNECT_MS_MAX + refusalDelayMs();
    const check = () => {
      if (socket.connecting)
        this.#fail("ERR_UNREACHABLE", `the TCP connection was not accepted within ${connectMs} ms`);
    };
    const begin = () => {
      clearTimeout(this.#connectTimer);
      if (this.#isSettled) return;
      // On timeout, let pending I/O run first: the socket may have connected while the event loop stalled.
      this.#connectTimer = setTimeout(() => setImmediate(check), connectMs);
      if (this.#options.unref === true) this.#connectTimer.unref();
    };
    socket.on("connectionAttempt", begin);
    if (isIP(parseAddress(this.#options.address)?.host ?? "") === 0) socket.once("lookup", begin);
    else begin();
  }

  readonly #abort = (): void => this.#fail("ERR_CLOSED", "the connection attempt was aborted");

  #timeOut(): void {
    const isLookingUp = this.#socket.connecting && this.#connectTimer === undefined;
    const silence = isLookingUp ? "the DNS lookup did not finish" : "it did not answer";
    const phase = this.#webSocket === undefined ? silence : "it did not finish the handshake";
    this.#fail("ERR_UNREACHABLE", `${phase} within ${this.#options.timeoutMs} ms`);
  }

  readonly #onError = (error: Error): void => {
    const { code, problem } = classify(error);
    const mayWantTls = this.#options.tls === undefined && systemCode(error) === "ECONNRESET";
    this.#fail(code, mayWantTls ? `${problem}: ${MAY_WANT_TLS}` : problem, { cause: error });
  };

  readonly #onClose = (code: number): void => {
    // WebSocket close codes: 1006 is an abnormal closure, 1001 going away, and 1012 a service restart.
    const isUnavailable = code === 1006 || code === 1001 || code === 1012;
    if (isUnavailable) this.#fail("ERR_UNREACHABLE", "the peer closed the connection during the handshake");
    else this.#fail("ERR_PROTOCOL", `the peer closed the connection during the handshake with code ${code}`);
  };

  readonly #onMessage = (data: WebSocket.RawData, isBinary: boolean): void => {
    const frame = data as Uint8Array;
    if (!isBinary || frame.length > HANDSHAKE_BYTES_MAX) {
      this.#fail("ERR_PROTOCOL", "the peer sent an invalid handshake reply");
      return;
    }
    const step = this.#handshake!.receive(frame); // set with this listener
    if (step.kind === "send") this.#webSocket?.send(step.frame);
    else if (step.kind === "refused") this.#fail(step.code, step.reason);
    else this.#succeed(step);
  };

  #succeed({ remote, ciphers }: Extract<HandshakeStep, { kind: "done" }>): void {
    if (this.#isSettled || this.#webSocket === undefined) return;
    this.#finish();
    const webSocket = this.#webSocket;
    webSocket.off("error", this.#onError);
    webSocket.off("close", this.#onClose);
    webSocket.off("message", this.#onMessage);
    const link = new WebSocketLink({
      webSocket,
      socket: this.#socket,
      path: this.#options.path,
      remote,
      ciphers,
      limits: this.#limits,
      isDialler: true,
      register: undefined,
    });
    link.start(this.#options.onLink);
    this.#settle.resolve(link);
  }

  #fail(
    code: ErrorCode,
    problem: string,
    { cause, ...more }: { readonly cause?: Error; readonly limit?: ConnectionLimit } = {},
  ): void {
    if (this.#isSettled) return;
    this.#finish();
    const { address, path } = this.#options;
    const details = { address, path, reason: problem, ...more };
    const message = `Cannot open a /${path} link to ${address}: ${problem}`;
    // The dial is already marked as finished, so the events that this causes are ignored.
    this.#socket.destroy();
    this.#settle.reject(new CacheError(code, message, { details, cause }));
  }

  #finish(): void {
    this.#isSettled = true;
    clearTimeout(this.#timer);
    clearTimeout(this.#connectTimer);
    this.#options.signal?.removeEventListener("abort", this.#abort);
  }
}

/** A DNS lookup that returns at most {@link ADDRESSES_MAX} addresses: a random subset if there are more. */
const lookUpSubset: LookupFunction = (name, options, callback) => {
  sharedLookup(name, options, (error, found, family) => {
    if (!Array.isArray(found) || found.length <= ADDRESSES_MAX) {
      callback(error, found, family);
      return;
    }
    const first = Math.floor(Math.random() * found.length);
    callback(error, [...found.slice(first), ...found.slice(0, first)].slice(0, ADDRESSES_MAX));
  });
};

/** A lookup function that resolves every name to `address`. */
function fixedLookup(address: string): LookupFunction {
  const family = isIP(address);
  return (_host, options, callback) => {
    // Not at once, because the dial does not listen to its socket yet.
    queueMicrotask(() => callback(null, options.all === true ? [{ address, family }] : address, family));
  };
}

/** Maps an error of the socket, TLS, HTTP or ws to an error code and a message. */
function classify(error: Error): { readonly code: ErrorCode; readonly problem: string } {
  const system = systemCode(error);
  // OpenSSL's errors for a reply that is not TLS.
  if (/wrong version number|packet length too long/.test(error.message))
    return { code: "ERR_PROTOCOL", problem: `this side uses TLS, but the peer does not (${system})` };
  if (system === NOT_HTTP || system === "EPROTO" || system === "ERR_SSL_WRONG_VERSION_NUMBER") {
    return { code: "ERR_PROTOCOL", problem: `it speaks another protocol (${system})` };
  }
  if (system.startsWith("WS_ERR_")) {
    return {
      code: "ERR_PROTOCOL",
      problem: `the peer sent an invalid WebSocket frame during the handshake (${system})`,
    };
  }
  const certificateProblem = describeCertificateError(system);
  if (certificateProblem !== undefined)
    return { code: "ERR_UNAUTHORIZED", problem: `${certificateProblem} (${system})` };
  const words = SYSTEM_ERRORS[system] ?? "the connection failed";
  return { code: "ERR_UNREACHABLE", problem: `${words} (${system === "" ? error.message : system})` };
}

const MAY_WANT_TLS = "the node may require TLS";
const NO_WEBSOCKET = "it is not a Ringhold node, or a proxy on the way does not pass WebSocket upgrades";

const SYSTEM_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "nothing listens there",
  ECONNRESET: "the peer reset the connection",
  ENOTFOUND: "the name is unknown",
  EAI_AGAIN: "the name could not be looked up",
  EHOSTUNREACH: "the host cannot be reached",
  ENETUNREACH: "the network cannot be reached",
  ETIMEDOUT: "it did not answer",
  EMFILE: "this process has too many open files",
};

/** The error's system code. For a name with several addresses, the code of the first address's error. */
function systemCode(error: Error): string {
  if ("code" in error && typeof error.code === "string") return error.code;
  const first: unknown = error instanceof AggregateError ? error.errors[0] : undefined;
  return first instanceof Error && "code" in first && typeof first.code === "string" ? first.code : "";
}
