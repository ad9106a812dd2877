// Accepts incoming links: checks each WebSocket upgrade (path, origin, connection limits, the certificate of
// a node), runs the handshake under size and time limits, and keeps the established links.

import { type IncomingMessage, type Server, ServerResponse } from "node:http";
import type { Server as SecureServer } from "node:https";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import type { ErrorCode } from "../../base/errors.ts";
import type { Path } from "../../core/messages/message.ts";
import { encodeHandshake } from "../../wire/handshake.ts";
import { HANDSHAKE_BYTES_MAX, type LinkLimits, resolveLinkLimits } from "../../wire/limits.ts";
import { type ConnectionLimit, LIMIT_HEADER, OPERATOR_HEADER } from "../flow-control/connection-limits.ts";
import { OutputBufferLimit } from "../flow-control/output-buffer-limit.ts";
import { PartialFrameLimit, POLL_INTERVAL_MS } from "../flow-control/partial-frame-limit.ts";
import type { ReadBarrier } from "../flow-control/read-barrier.ts";
import { RoundRobinScheduler } from "../flow-control/round-robin-scheduler.ts";
import { hasTooManyHeaders, targetOf } from "../network/http-request.ts";
import { ignoreError } from "../network/ignore-socket-error.ts";
import { loopbackName } from "../network/loopback.ts";
import type { FindUser, SecretBytes, SecretList } from "../security/auth-proofs.ts";
import { CERTIFICATE_FAULTS, FAULT_HEADER } from "../security/certificate-errors.ts";
import { isCertifiedFor, nodeCertificateFault } from "../security/node-certificate.ts";
import { tlsChannelBinding } from "../security/tls-channel-binding.ts";
import { monotonicMs } from "../time/clock.ts";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../time/real-timers.ts";
import type { Link, LinkHandlers, LocalIdentity } from "./link.ts";
import { AcceptorHandshake, type HandshakeStep } from "./link-handshake.ts";
import { RequestInbox } from "./request-inbox.ts";
import { CLOSE_CODES, type Serving, WebSocketLink, webSocketLimits } from "./websocket-link.ts";

export interface Refusal {
  readonly path: string;
  readonly remoteAddress: string;
  readonly code: ErrorCode;
  readonly reason: string;
}

export interface AcceptorOptions {
  /**
   * Returns this node's identity. Called at each handshake, because the cluster ID may become known later.
   */
  readonly identity: () => LocalIdentity;
  /** The secrets that a connecting peer may use. If this is a function, each handshake calls it. */
  readonly secret?: SecretBytes | SecretList | (() => SecretList) | undefined;
  /** Looks up users, which have their own secrets. @default no users */
  readonly findUser?: FindUser | undefined;
  readonly limits?: LinkLimits | undefined;
  /**
   * For mutual TLS: returns the trusted CAs, in PEM. A connecting node must present a certificate that one of
   * these CAs issued for the node's advertised address. The HTTPS server must have `requestCert` set.
   * @default no certificate needed
   */
  readonly nodeAuthorities?: (() => string | Uint8Array) | undefined;
  /** Orders the input of clients after that of other nodes. @default none */
  readonly barrier?: ReadBarrier | undefined;
  /** The turns that heavy clients take, together with those of other ports. @default its own */
  readonly turns?: RoundRobinScheduler | undefined;
  /** Returns the limit for which the connection from `host:port` is refused. @default none */
  readonly maybeRefuse?: (remoteAddress: string, isClient: boolean) => ConnectionLimit | undefined;
  readonly onLink: (link: Link) => LinkHandlers;
  readonly onRefused?: ((refusal: Refusal) => void) | undefined;
}

const PATHS: ReadonlyMap<string, Path> = new Map([
  ["/client", "client"],
  ["/peer", "peer"],
  ["/gossip", "gossip"],
]);

/**
 * Accepts links on `/client`, `/peer` and `/gossip` of an HTTP server. Other upgrades, such as probes that
 * offer HTTP/2, are answered as plain requests; WebSockets to other paths get a 404.
 */
export class LinkAcceptor {
  readonly #options: AcceptorOptions;
  readonly #limits: LinkLimits;
  /** One WebSocket server per path, because each path has its own frame size limit. */
  readonly #webSocketServers = new Map<Path, WebSocketServer>();
  readonly #httpServers = new Map<Server | SecureServer, UpgradeListener>();
  readonly #handshakes = new Set<WebSocket>();
  readonly #links = new Set<WebSocketLink>();
  readonly #serving: Serving;
  readonly #unfinished: PartialFrameLimit;
  #pollTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(options: AcceptorOptions) {
    this.#options = options;
    this.#limits = options.limits ?? resolveLinkLimits();
    const turns = options.turns ?? new RoundRobinScheduler();
    const unread = new OutputBufferLimit(this.#limits.unreadBytesMax, turns);
    this.#serving = { unread, openInbox: (ports) => new RequestInbox({ turns, unread }, ports) };
    this.#unfinished = new PartialFrameLimit(this.#limits.unfinishedBytesMax);
    for (const path of PATHS.values()) {
      const options = {
        ...webSocketLimits(this.#limits.frameBytesMax[path]),
        noServer: true,
        clientTracking: false,
      };
      this.#webSocketServers.set(path, new WebSocketServer(options));
    }
  }

  /** Handles the WebSocket upgrades of one more HTTP server. Does nothing after {@link close}. */
  attach(server: Server | SecureServer): void {
    if (this.#isClosed || this.#httpServers.has(server)) return;
    const onUpgrade: UpgradeListener = (request, duplex, head) => {
      // The HTTP server emits upgrades only for TCP or TLS connections, so the stream is a socket.
      const socket = duplex as Socket;
      const isWebSocket = request.headers.upgrade?.toLowerCase() === "websocket";
      if (isWebSocket) this.#onUpgrade(request, socket, head);
      else answerAsPlainHttp(server, request, socket);
    };
    this.#httpServers.set(server, onUpgrade);
    this.#pollTimer ??= setInterval(() => this.#pollInput(), POLL_INTERVAL_MS).unref();
    server.on("upgrade", onUpgrade);
  }

  /** Stops accepting, aborts handshakes and closes established links. The HTTP servers keep running. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#pollTimer);
    for (const [server, onUpgrade] of this.#httpServers) server.off("upgrade", onUpgrade);
    this.#httpServers.clear();
    for (const webSocket of this.#handshakes) webSocket.terminate();
    for (const link of [...this.#links]) link.close();
  }

  #onUpgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const path = PATHS.get(targetOf(request).path);
    const isClient = path === "client" && request.headers[OPERATOR_HEADER] === undefined;
    const limit = this.#options.maybeRefuse?.(addressOf(socket), isClient);
    if (limit !== undefined) {
      refuseUpgrade(socket, `503 Service Unavailable\r\n${LIMIT_HEADER}: ${limit}`);
    } else if (hasTooManyHeaders(request)) {
      refuseUpgrade(socket, "431 Request Header Fields Too Large");
    } else if (path === undefined) {
      refuseUpgrade(socket, "404 Not Found");
    } else if (request.headers.origin !== undefined) {
      // Browsers send an Origin header. Reject them: otherwise any site that a user visits could reach an
      // unsecured node on loopback.
      refuseUpgrade(socket, "403 Forbidden");
    } else if (this.#isFull()) {
      refuseUpgrade(socket, "503 Service Unavailable");
    } else if (path === "client" || !this.#refuseCertificate(path, socket)) {
      this.#webSocketServers.get(path)?.handleUpgrade(request, socket, head, (webSocket) => {
        this.#runHandshake(webSocket, socket, path);
      });
    }
  }

  /** Rejects the upgrade if the node's certificate is invalid. Returns whether it did. */
  #refuseCertificate(path: Path, socket: Socket): boolean {
    const authorities = this.#options.nodeAuthorities?.();
    const fault = authorities === undefined ? undefined : nodeCertificateFault(socket, authorities);
    if (fault === undefined) return false;
    refuseUpgrade(socket, `401 Unauthorized\r\n${FAULT_HEADER}: ${fault}`);
    const [remoteAddress, reason] = [addressOf(socket), CERTIFICATE_FAULTS[fault]];
    this.#options.onRefused?.({ path, remoteAddress, code: "ERR_UNAUTHORIZED", reason });
    return true;
  }

  #pollInput(): void {
    const clients = [...this.#links].filter(({ path }) => path === "client");
    this.#unfinished.poll(clients, monotonicMs());
  }

  #isFull(): boolean {
    const { handshakesMax, connectionsMax } = this.#limits;
    const handshakes = this.#handshakes.size;
    return handshakes >= handshakesMax || handshakes + this.#links.size >= connectionsMax;
  }

  /** Runs the handshake with an unauthenticated peer, under tight size and time limits. */
  #runHandshake(webSocket: WebSocket, socket: Socket, path: Path): void {
    const { secret, findUser, identity } = this.#options;
    const handshake = new AcceptorHandshake(identity(), path, {
      secret: typeof secret === "function" ? secret() : secret,
      findUser,
      binding: tlsChannelBinding(socket),
      loopback: loopbackName(socket),
    });
    const remoteAddress = addressOf(socket);
    let bytes = 0;
    const end = () => {
      this.#handshakes.delete(webSocket);
      clearTimeout(timer);
      socket.off("data", onData);
      webSocket.off("message", onMessage);
      webSocket.off("close", onClose);
    };
    const refuse = (code: ErrorCode, reason: string, frame?: Uint8Array) => {
      if (!this.#handshakes.has(webSocket)) return;
      end();
      if (frame === undefined) {
        webSocket.terminate();
      } else {
        webSocket.send(frame);
        webSocket.close(CLOSE_CODES.policy);
      }
      this.#options.onRefused?.({ path, remoteAddress, code, reason });
    };
    const onClose = () => refuse("ERR_UNREACHABLE", "The peer closed the connection during the handshake");
    const onData = (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > HANDSHAKE_BYTES_MAX)
        refuse("ERR_PROTOCOL", "The peer exceeded the size limit of the handshake");
    };
    const onMessage = (data: unknown, isBinary: boolean) => {
      const step: HandshakeStep = isBinary ? handshake.receive(data as Uint8Array) : TEXT_FRAME;
      if (step.kind === "refused") {
        refuse(step.code, step.reason, step.frame);
        return;
      }
      if (step.kind === "done" && !this.#isOwnAddress(path, socket, step.remote.address)) {
        refuse(
          "ERR_UNAUTHORIZED",
          "The peer's certificate does not cover its advertised address",
          WRONG_ADDRESS,
        );
        return;
      }
      if (step.frame !== undefined) webSocket.send(step.frame);
      if (step.kind === "send") return;
      end();
      const { remote, ciphers } = step;
      const serving = path === "client" ? this.#serving : undefined;
      const limits = this.#limits;
      const register = this.#links;
      const barrier = serving && this.#options.barrier;
      const parts = { webSocket, socket, path, remote, ciphers, limits, serving, barrier, register };
      new WebSocketLink({ ...parts, isDialler: false }).start(this.#options.onLink);
    };
    const timer = setTimeout(() => {
      refuse("ERR_TIMEOUT", `The peer did not finish the handshake within ${this.#limits.handshakeMs} ms`);
    }, this.#limits.handshakeMs);
    this.#handshakes.add(webSocket);
    webSocket.on("error", ignoreError);
    webSocket.on("message", onMessage);
    webSocket.on("close", onClose);
    socket.on("data", onData);
  }

  /** Whether the dialling node's certificate, if one is required, covers its advertised address. */
  #isOwnAddress(path: Path, socket: Socket, address: string): boolean {
    if (path === "client" || this.#options.nodeAuthorities === undefined) return true;
    return isCertifiedFor(socket, address);
  }
}

const WRONG_ADDRESS = encodeHandshake({
  type: "refused",
  code: "ERR_UNAUTHORIZED",
  reason: "The certificate does not cover the node's advertised address",
});

const TEXT_FRAME: HandshakeStep = {
  kind: "refused",
  code: "ERR_PROTOCOL",
  reason: "The peer sent a text frame instead of a binary one",
  frame: undefined,
};

type UpgradeListener = (request: IncomingMessage, duplex: Duplex, head: Buffer) => void;

/** Answers a non-WebSocket upgrade request as plain HTTP, then closes the socket, which cannot be reused. */
function answerAsPlainHttp(server: Server | SecureServer, request: IncomingMessage, socket: Socket): void {
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  response.once("finish", () => socket.end(() => socket.destroy()));
  socket.on("error", ignoreError);
  server.emit("request", request, response);
}

function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress ?? "unknown"}:${remotePort ?? 0}`;
}

/** Rejects an upgrade and closes the connection. */
function refuseUpgrade(socket: Socket, status: string): void {
  socket.on("error", ignoreError);
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () => socket.destroy());
}
