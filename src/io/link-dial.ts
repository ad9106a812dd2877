// Dials a link: DNS lookup, TCP, TLS, WebSocket upgrade and handshake under one timeout, with a shorter
// timeout for the TCP connect. Each kind of failure has its own message.

import dns from "node:dns";
import { type connect, isIP, type LookupFunction, type Socket, type TcpNetConnectOpts } from "node:net";
import WebSocket, { type ClientOptions } from "ws";
import { parseAddress } from "../base/address.ts";
import { CacheError, type ErrorCode } from "../base/errors.ts";
import { HANDSHAKE_BYTES_MAX, type LinkLimits, resolveLinkLimits } from "../wire/limits.ts";
import { allowManyListeners } from "./abort-signals.ts";
import { certificateFaultOf, describeCertificateError, FAULT_HEADER } from "./certificate-errors.ts";
import type { DialOptions, Link, TlsOptions } from "./link.ts";
import { DialerHandshake, type HandshakeStep } from "./link-handshake.ts";
import { pemText } from "./pem.ts";
import { clearTimeout, setImmediate, setTimeout } from "./real-timers.ts";
import { connectPlain } from "./tcp-connect.ts";
import { tlsChannelBinding } from "./tls-channel-binding.ts";
import { WebSocketLink, webSocketLimits } from "./websocket-link.ts";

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

/** The `ws` library's options without TLS. The cast is safe: `ws` uses only this overload of `connect`. */
const PLAIN = { createConnection: connectPlain as typeof connect };

/**
 * Opens a link (an authenticated WebSocket connection) to a node.
 *
 * @throws {CacheError} ERR_UNREACHABLE on a timeout, an unknown name or a refused connection;
 * ERR_UNAUTHORIZED for a wrong or missing secret or a rejected certificate; ERR_PROTOCOL when the peer is not
 * a node of this cluster, or is this node itself; ERR_CLOSED when aborted
 */
export function dialLink(options: DialOptions): Promise<Link> {
  return new Promise((resolve, reject) => {
    // The constructor starts the dial, which settles the promise.
    void new Dial(options, resolve, reject);
  });
}

class Dial {
  readonly #options: DialOptions;
  readonly #limits: LinkLimits;
  readonly #handshake: DialerHandshake;
  readonly #webSocket: WebSocket;
  readonly #settle: { readonly resolve: (link: Link) => void; readonly reject: (error: Error) => void };
  readonly #timer: NodeJS.Timeout;
  /** The TCP connect timeout of the IP address being tried. */
  #connectTimer: NodeJS.Timeout | undefined;
  #socket: Socket | undefined;
  #isConnected = false;
  #isSettled = false;

  constructor(options: DialOptions, resolve: (link: Link) => void, reject: (error: Error) => void) {
    this.#options = options;
    this.#settle = { resolve, reject };
    this.#limits = options.limits ?? resolveLinkLimits();
    this.#handshake = new DialerHandshake(options.identity, options.path, options);
    const { address, ip, path, tls, timeoutMs, unref } = options;
    const webSocketOptions: ClientOptions &
      Pick<TcpNetConnectOpts, "lookup" | "autoSelectFamilyAttemptTimeout"> = {
      ...webSocketLimits(this.#limits.frameBytesMax[path]),
      followRedirects: false,
      lookup: ip === undefined ? lookUpSubset : fixedLookup(ip),
      autoSelectFamilyAttemptTimeout: NEXT_ADDRESS_MS,
      // Use an all-zero WebSocket mask, which saves a copy and a pass over every frame at both ends. A random
      // mask only protects proxies from browser scripts, and no browser speaks this protocol.
      generateMask: (mask) => mask.fill(0),
      finishRequest: (request) => {
        request.on("socket", (socket) => {
          this.#socket = socket;
          if (unref === true) socket.unref();
          this.#limitConnect(socket);
        });
        request.end();
      },
      ...(tls === undefined ? PLAIN : pemOptions(tls)),
    };
    const scheme = tls === undefined ? "ws" : "wss";
    this.#webSocket = new WebSocket(`${scheme}://${address}/${path}`, webSocketOptions);
    this.#timer = setTimeout(() => this.#timeOut(), timeoutMs);
    if (unref === true) this.#timer.unref();
    this.#listen();
  }

  #listen(): void {
    const webSocket = this.#webSocket;
    const { signal } = this.#options;
    if (signal !== undefined)
      allowManyListeners(signal).addEventListener("abort", this.#abort, { once: true });
    webSocket.on("error", this.#onError);
    webSocket.on("close", this.#onClose);
    webSocket.on("message", this.#onMessage);
    webSocket.on("open", () => {
      this.#isConnected = true;
      if (this.#socket !== undefined) this.#handshake.bind(tlsChannelBinding(this.#socket));
      webSocket.send(this.#handshake.hello);
    });
    webSocket.on("unexpected-response", (_request, response) => {
      const status = response.statusCode ?? 0;
      // A node at its connection limit answers 503. A proxy whose node is down answers 502, 503 or 504.
      const isUnavailable = status >= 502 && status <= 504;
      if (status === 401) this.#fail("ERR_UNAUTHORIZED", certificateFaultOf(response.headers[FAULT_HEADER]));
      else if (status === 101) this.#fail("ERR_PROTOCOL", NO_UPGRADES);
      else if (isUnavailable) this.#fail("ERR_UNREACHABLE", `it answered with HTTP status ${status}`);
      else this.#fail("ERR_PROTOCOL", `it answered with HTTP status ${status} and is not a Ringhold node`);
    });
    // Handle an already aborted signal last, because `#abort` cleans up the fields that are set above.
    if (signal?.aborted === true) this.#abort();
  }

  #limitConnect(socket: Socket): void {
    const check = () => {
      if (socket.connecting)
        this.#fail("ERR_UNREACHABLE", `the TCP connection was not accepted within ${CONNECT_MS_MAX} ms`);
    };
    const begin = () => {
      clearTimeout(this.#connectTimer);
      if (this.#isSettled) return;
      // On timeout, let pending I/O run first: the socket may have connected while the event loop stalled.
      this.#connectTimer = setTimeout(() => setImmediate(check), CONNECT_MS_MAX);
      if (this.#options.unref === true) this.#connectTimer.unref();
    };
    socket.on("connectionAttempt", begin);
    if (isIP(parseAddress(this.#options.address)?.host ?? "") === 0) socket.once("lookup", begin);
    else begin();
  }

  readonly #abort = (): void => this.#fail("ERR_CLOSED", "the connection attempt was aborted");

  #timeOut(): void {
    const phase = this.#isConnected ? "it did not finish the handshake" : "it did not answer";
    this.#fail("ERR_UNREACHABLE", `${phase} within ${this.#options.timeoutMs} ms`);
  }

  readonly #onError = (error: Error): void => {
    const { code, problem } = classify(error);
    const mayWantTls =
      !this.#isConnected && this.#options.tls === undefined && systemCode(error) === "ECONNRESET";
    this.#fail(code, mayWantTls ? `${problem}: ${MAY_WANT_TLS}` : problem, error);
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
    const step = this.#handshake.receive(frame);
    if (step.kind === "send") this.#webSocket.send(step.frame);
    else if (step.kind === "refused") this.#fail(step.code, step.reason);
    else this.#succeed(step);
  };

  #succeed({ remote }: Extract<HandshakeStep, { kind: "done" }>): void {
    if (this.#isSettled || this.#socket === undefined) return;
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
      limits: this.#limits,
      sharing: undefined,
      isDialler: true,
      register: undefined,
    });
    link.start(this.#options.onLink);
    this.#settle.resolve(link);
  }

  #fail(code: ErrorCode, problem: string, cause?: Error): void {
    if (this.#isSettled) return;
    this.#finish();
    const { address, path } = this.#options;
    const details = { address, path, reason: problem };
    const message = `Cannot open a /${path} link to ${address}: ${problem}`;
    // The dial is already marked as finished, so the events that `terminate` causes are ignored.
    this.#webSocket.terminate();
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
  dns.lookup(name, options, (error, found, family) => {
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
    if (options.all === true) callback(null, [{ address, family }]);
    else callback(null, address, family);
  };
}

/** Maps an error of the socket, TLS, Node's HTTP parser or ws to an error code and a message. */
function classify(error: Error): { readonly code: ErrorCode; readonly problem: string } {
  const system = systemCode(error);
  // OpenSSL's errors for a reply that is not TLS.
  if (/wrong version number|packet length too long/.test(error.message))
    return { code: "ERR_PROTOCOL", problem: `this side uses TLS, but the peer does not (${system})` };
  if (system.startsWith("HPE_") || system === "EPROTO" || system === "ERR_SSL_WRONG_VERSION_NUMBER") {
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
  if (system === "" && /Sec-WebSocket|Upgrade header|subprotocol/i.test(error.message)) {
    return { code: "ERR_PROTOCOL", problem: `the peer is not a WebSocket server (${error.message})` };
  }
  const words = SYSTEM_ERRORS[system] ?? "the connection failed";
  return { code: "ERR_UNREACHABLE", problem: `${words} (${system === "" ? error.message : system})` };
}

/** The error text for old versions of Bun, which treat a WebSocket upgrade as an ordinary HTTP response. */
const NO_UPGRADES =
  "this runtime's node:http cannot open a WebSocket: use Node.js, Deno, or Bun 1.5 or later";

const MAY_WANT_TLS = "the node may require TLS";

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

/** Normalises the PEM options and omits undefined ones, which ws would pass on to TLS as values. */
function pemOptions({ cert, key, ca }: TlsOptions): Record<string, string> {
  const defined: Record<string, string> = {};
  for (const [name, value] of Object.entries({ cert, key, ca })) {
    if (value !== undefined) defined[name] = pemText(value);
  }
  return defined;
}
