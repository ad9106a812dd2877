// Links: authenticated WebSocket connections that carry messages. This file has their interfaces. Callers see
// only messages: encoding, batching, the handshake and slow readers are handled below them. `link-dial.ts`
// opens links, `link-acceptor.ts` accepts them, `link-handshake.ts` authenticates both sides, and
// `link-socket.ts` is the established link.

import { type IncomingMessage, type Server, ServerResponse } from "node:http";
import type { Server as SecureServer } from "node:https";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import type { ErrorCode } from "../base/errors.ts";
import type { Grants } from "../base/grants.ts";
import type { Message, Path } from "../core/messages/message.ts";
import { encodeHandshake } from "../wire/handshake.ts";
import { HANDSHAKE_BYTES_MAX, type LinkLimits, resolveLinkLimits } from "../wire/limits.ts";
import { CERTIFICATE_FAULTS, FAULT_HEADER } from "./certificate-words.ts";
import { monotonicMs } from "./clock.ts";
import { hasTooManyHeaders, targetOf } from "./http-request.ts";
import { ignoreError } from "./ignored-error.ts";
import { Dial } from "./link-dial.ts";
import { AcceptorHandshake, type HandshakeStep } from "./link-handshake.ts";
import { CLOSE_CODES, hardening, WebSocketLink } from "./link-socket.ts";
import { isCertifiedFor, nodeCertificateFault } from "./node-certificate.ts";
import type { FindUser, SecretBytes, SecretRing } from "./proofs.ts";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "./timers.ts";
import { tlsBinding } from "./tls-binding.ts";
import { TurnTaking } from "./turn-taking.ts";
import { LOOK_INTERVAL_MS, UnfinishedInput } from "./unfinished-input.ts";
import { UnreadOutput } from "./unread-output.ts";

/**
 * The identity that this process presents in the handshake. Protocol range, capabilities and ring parameters
 * are added inside.
 */
export interface LocalIdentity {
  readonly role: "client" | "node";
  /** A client may say "" for any cluster. */
  readonly clusterName: string;
  /**
   * The cluster ID. While it is "", any cluster is accepted, and `RemoteIdentity.genesisId` is the one to
   * adopt.
   */
  readonly genesisId: string;
  /** A node's member id; "" for a client. */
  readonly id: string;
  /** A node's boot number; 0 for a client. */
  readonly generation: number;
  /** `host:port` at which a node is reached; "" for a client. */
  readonly address: string;
  /** A client's number, a safe integer above 0; 0 for a node. */
  readonly clientId: number;
  /** Copies of each key; 0 for a client. */
  readonly replicas: number;
  /** Whether a node has loaded copies from a snapshot. @default false */
  readonly isWarm?: boolean;
}

/** A client's identity. An omitted cluster name or cluster ID matches any cluster. */
export function clientIdentity({
  clientId,
  clusterName = "",
  genesisId = "",
}: Pick<LocalIdentity, "clientId"> &
  Partial<Pick<LocalIdentity, "clusterName" | "genesisId">>): LocalIdentity {
  const noNode = { id: "", generation: 0, address: "", replicas: 0 };
  return { role: "client", clusterName, genesisId, clientId, ...noNode };
}

/** The identity that the peer presented; authenticated if a secret is set. */
export interface RemoteIdentity extends LocalIdentity {
  /** The protocol version both sides speak on this link. */
  readonly protocol: number;
  /** Capabilities that both sides have. */
  readonly capabilities: readonly string[];
  readonly access: Access;
}

/** The authenticated principal of a link. Fixed for the link's lifetime, whatever a message claims. */
export interface Access {
  /** The user whose secret the dialer proved; "" for the cluster's, or where there is none. */
  readonly user: string;
  /** What that user may do; `undefined` for everything. */
  readonly grants: Grants | undefined;
  /**
   * Fingerprints of the secrets, or the one of the user's key, that the other side proved to know. Empty
   * where there is no secret, and at a user's own end.
   */
  readonly provedBy: readonly string[];
}

/** The access of links without a secret. */
export const OPEN_ACCESS: Access = Object.freeze({
  user: "",
  grants: undefined,
  provedBy: Object.freeze([]),
});

/** An established connection. After {@link LinkHandlers.onClose} all methods do nothing. */
export interface Link {
  readonly path: Path;
  readonly remote: RemoteIdentity;
  /** `host:port` of the other end of the socket: for logs. */
  readonly remoteAddress: string;
  /**
   * Queues a message; all of one turn of the event loop leave as one frame. Owns the message's byte arrays
   * until it has been sent at the end of the turn.
   */
  send(message: Message): void;
  /** Bytes accepted by {@link send} that the operating system has not taken yet. */
  readonly bufferedBytes: number;
  readonly isOpen: boolean;
  /** Flushes the queue and closes; destroys the socket after a second if the peer does not respond. */
  close(): void;
  /** Destroys the connection at once. `reason` is passed to `onClose`. */
  terminate(reason?: string): void;
  /** Keeps the process alive (the default). */
  ref(): void;
  /** Lets the process end although the link is open. */
  unref(): void;
}

/** A link's callbacks. None of them may throw. */
export interface LinkHandlers {
  /**
   * The messages of one frame, in order, checked. Byte arrays are views of the frame: copy what is kept for
   * long.
   */
  onMessages(messages: readonly Message[]): void;
  /**
   * Exactly once. Reasons of this side: "closed", "terminated", "protocol: ...", "slow reader"; otherwise the
   * peer's reason, if known.
   */
  onClose(reason: string): void;
  /** A message was not sent because it alone is larger than a frame may be. */
  onOversized?(message: Message, reason: string): void;
  /**
   * The messages have been written into a large frame: the link does not need their bytes any more. Not
   * called for small frames.
   */
  onLargeWritten?(messages: readonly Message[]): void;
}

/** Certificates in PEM. */
export interface TlsOptions {
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly ca?: string | Uint8Array | undefined;
}

export interface DialOptions {
  /** `host:port`. */
  readonly address: string;
  /** Which of the host's IP addresses to dial. @default any that accepts the connection */
  readonly ip?: string | undefined;
  readonly path: Path;
  readonly identity: LocalIdentity;
  /** The secret, or several of which the peer may know any, the active one first. */
  readonly secret?: SecretBytes | SecretRing | undefined;
  /** The user that owns the secret. @default "", the cluster's */
  readonly user?: string | undefined;
  /** When given, dials `wss:`. */
  readonly tls?: TlsOptions | undefined;
  /** One limit for everything: name lookup, connection, handshake. */
  readonly timeoutMs: number;
  /** Aborting rejects with ERR_CLOSED. */
  readonly signal?: AbortSignal | undefined;
  readonly limits?: LinkLimits | undefined;
  /** Lets the process end while dialling and afterwards. @default false */
  readonly unref?: boolean | undefined;
  /** Called once, before the promise resolves and before any message is delivered. */
  readonly onLink: (link: Link) => LinkHandlers;
}

/**
 * Opens a link. The message of a rejection says what happened and where.
 *
 * @throws {CacheError} ERR_UNREACHABLE on a timeout, or when the name is unknown or the connection was
 * refused; ERR_UNAUTHORIZED when the secrets differ or one is missing, or a certificate was not accepted;
 * ERR_PROTOCOL when something other than a Ringhold node of this cluster answered, or this node itself;
 * ERR_CLOSED when aborted
 */
export function dialLink(options: DialOptions): Promise<Link> {
  return new Promise((resolve, reject) => {
    // It settles the promise; there is nothing else to do with it.
    void new Dial(options, resolve, reject);
  });
}

/** A rejected connection. */
export interface Refusal {
  readonly path: string;
  readonly remoteAddress: string;
  readonly code: ErrorCode;
  readonly reason: string;
}

export interface AcceptorOptions {
  /** Read at each handshake: the cluster ID may become known later. */
  readonly identity: () => LocalIdentity;
  /** Dialers must prove one of these secrets. A function is called at each handshake. */
  readonly secret?: SecretBytes | SecretRing | (() => SecretRing) | undefined;
  /** Looks up users, which have their own secrets. @default no users */
  readonly findUser?: FindUser | undefined;
  readonly limits?: LinkLimits | undefined;
  /**
   * Mutual TLS: the CAs, in PEM. A dialling node must present a server certificate from one of them, valid
   * for its advertised address. Needs a server with `requestCert`. Called for each node connection. @default
   * nodes need no certificate
   */
  readonly nodeAuthorities?: (() => string | Uint8Array) | undefined;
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
  /** One per path, because each path has its own largest frame. */
  readonly #webSocketServers: ReadonlyMap<Path, WebSocketServer>;
  readonly #httpServers = new Map<Server | SecureServer, UpgradeListener>();
  readonly #handshakes = new Set<WebSocket>();
  readonly #links = new Set<WebSocketLink>();
  readonly #unread: UnreadOutput;
  readonly #unfinished: UnfinishedInput;
  #lookTimer: NodeJS.Timeout | undefined;
  readonly #turns = new TurnTaking(() => this.#unread.isFull());
  #isClosed = false;

  constructor(options: AcceptorOptions) {
    this.#options = options;
    this.#limits = options.limits ?? resolveLinkLimits();
    this.#unread = new UnreadOutput(this.#limits.unreadBytesMax, () => monotonicMs());
    this.#unfinished = new UnfinishedInput(this.#limits.unfinishedBytesMax);
    const servers = new Map<Path, WebSocketServer>();
    for (const path of PATHS.values()) {
      const base = hardening(this.#limits.frameBytesMax[path]);
      servers.set(path, new WebSocketServer({ ...base, noServer: true, clientTracking: false }));
    }
    this.#webSocketServers = servers;
  }

  /**
   * Starts to handle the server's upgrades. May be called for several servers. Does nothing after
   * {@link close}.
   */
  attach(server: Server | SecureServer): void {
    if (this.#isClosed || this.#httpServers.has(server)) return;
    const onUpgrade: UpgradeListener = (request, duplex, head) => {
      // Only an HTTP parser of TCP or TLS connections emits upgrades.
      const socket = duplex as Socket;
      const isWebSocket = request.headers.upgrade?.toLowerCase() === "websocket";
      if (isWebSocket) this.#onUpgrade(request, socket, head);
      else answerPlainly(server, request, socket);
    };
    this.#httpServers.set(server, onUpgrade);
    this.#lookTimer ??= setInterval(() => this.#lookAtInput(), LOOK_INTERVAL_MS).unref();
    server.on("upgrade", onUpgrade);
  }

  /** Stops accepting, aborts handshakes and closes established links. The HTTP servers keep running. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#lookTimer);
    for (const [server, onUpgrade] of this.#httpServers) server.off("upgrade", onUpgrade);
    this.#httpServers.clear();
    for (const webSocket of this.#handshakes) webSocket.terminate();
    for (const link of [...this.#links]) link.close();
  }

  #onUpgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const path = PATHS.get(targetOf(request).path);
    if (hasTooManyHeaders(request)) {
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
        this.#shakeHands(webSocket, socket, path);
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

  #lookAtInput(): void {
    const clients = [...this.#links].filter(({ path }) => path === "client");
    this.#unfinished.look(clients, monotonicMs());
  }

  #isFull(): boolean {
    const { handshakesMax, connectionsMax } = this.#limits;
    const handshakes = this.#handshakes.size;
    return handshakes >= handshakesMax || handshakes + this.#links.size >= connectionsMax;
  }

  /** Runs the handshake with an unauthenticated peer, under tight size and time limits. */
  #shakeHands(webSocket: WebSocket, socket: Socket, path: Path): void {
    const { secret, findUser, identity } = this.#options;
    const handshake = new AcceptorHandshake(identity(), path, {
      secret: typeof secret === "function" ? secret() : secret,
      findUser,
      binding: tlsBinding(socket),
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
    const onClose = () => refuse("ERR_UNREACHABLE", "It closed the connection in the handshake");
    const onData = (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > HANDSHAKE_BYTES_MAX)
        refuse("ERR_PROTOCOL", "It sent too much before the handshake was over");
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
          "Its certificate is not for the address that it gave",
          FOREIGN_CERTIFICATE,
        );
        return;
      }
      if (step.frame !== undefined) webSocket.send(step.frame);
      if (step.kind === "send") return;
      end();
      const { remote } = step;
      const sharing = path === "client" ? { turns: this.#turns, unread: this.#unread } : undefined;
      const limits = this.#limits;
      const register = this.#links;
      const parts = { webSocket, socket, path, remote, limits, sharing, isDialler: false, register };
      new WebSocketLink(parts).start(this.#options.onLink);
    };
    const timer = setTimeout(() => {
      refuse("ERR_TIMEOUT", `It did not finish the handshake within ${this.#limits.handshakeMs} ms`);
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

const FOREIGN_CERTIFICATE = encodeHandshake({
  type: "refused",
  code: "ERR_UNAUTHORIZED",
  reason: "The certificate is not for the address that the node is reached at",
});

const TEXT_FRAME: HandshakeStep = {
  kind: "refused",
  code: "ERR_PROTOCOL",
  reason: "It sent a text frame",
  frame: undefined,
};

type UpgradeListener = (request: IncomingMessage, duplex: Duplex, head: Buffer) => void;

/**
 * Answers a non-WebSocket upgrade as plain HTTP. The socket has left the HTTP parser, so it closes
 * afterwards.
 */
function answerPlainly(server: Server | SecureServer, request: IncomingMessage, socket: Socket): void {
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
