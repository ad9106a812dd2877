// Test helpers for links (authenticated WebSocket connections) on loopback, including a raw WebSocket that
// can violate the protocol.

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo, Socket, Server as TcpServer } from "node:net";
import WebSocket from "ws";
import type { Message, Path } from "../../../../src/core/messages/message.ts";
import {
  clientIdentity,
  type DialOptions,
  type Link,
  type LinkHandlers,
  type LocalIdentity,
} from "../../../../src/io/links/link.ts";
import { type AcceptorOptions, LinkAcceptor, type Refusal } from "../../../../src/io/links/link-acceptor.ts";
import { dialLink } from "../../../../src/io/links/link-dial.ts";
import { DialerHandshake } from "../../../../src/io/links/link-handshake.ts";

export const NODE: LocalIdentity = {
  role: "node",
  clusterName: "test",
  clusterId: "genesis-1",
  id: "n1",
  generation: 10,
  address: "127.0.0.1:7401",
  clientId: 0,
  replicas: 3,
};
export const OTHER_NODE: LocalIdentity = { ...NODE, id: "n2", generation: 20, address: "127.0.0.1:7402" };
export const CLIENT = clientIdentity({ clusterName: NODE.clusterName, clientId: 77 });

/** One end of a connection. It records every message and event that it receives. */
export class End implements LinkHandlers {
  readonly batches: (readonly Message[])[] = [];
  readonly closes: string[] = [];
  readonly oversized: string[] = [];
  readonly largeWritten: Message[] = [];
  link: Link | undefined;
  onEach: (message: Message) => void = () => {};
  readonly onMessages = (messages: readonly Message[]): void => {
    this.batches.push(messages);
    for (const message of messages) this.onEach(message);
  };
  readonly onClose = (reason: string): void => {
    this.closes.push(reason);
  };
  readonly onOversized = (_message: Message, reason: string): void => {
    this.oversized.push(reason);
  };
  readonly onLargeWritten = (messages: readonly Message[]): void => {
    this.largeWritten.push(...messages);
  };

  get messages(): readonly Message[] {
    return this.batches.flat();
  }
}

/** A listening HTTP server that accepts WebSocket connections. {@link closeAll} closes it. */
export class Acceptor {
  readonly ends: End[] = [];
  readonly refusals: Refusal[] = [];
  readonly server: Server = createServer((_request, response) => response.writeHead(404).end());
  readonly acceptor: LinkAcceptor;
  /** Called with the server's end of each new connection. */
  onOpen: (end: End) => void = () => {};

  constructor(options: Partial<AcceptorOptions> = {}) {
    this.acceptor = new LinkAcceptor({
      identity: () => NODE,
      onRefused: (refusal) => this.refusals.push(refusal),
      onLink: (link) => {
        const end = new End();
        end.link = link;
        this.ends.push(end);
        this.onOpen(end);
        return end;
      },
      ...options,
    });
    this.acceptor.attach(this.server);
  }

  get address(): string {
    return addressOf(this.server);
  }
}

const open: { close(): void }[] = [];

export async function startAcceptor(options: Partial<AcceptorOptions> = {}): Promise<Acceptor> {
  const acceptor = new Acceptor(options);
  await listen(acceptor.server);
  open.push({
    close: () => {
      for (const { link } of acceptor.ends) link?.terminate();
      acceptor.acceptor.close();
    },
  });
  return acceptor;
}

/** Listens on a free loopback port. */
export async function listen(server: TcpServer): Promise<string> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  open.push({ close: () => server.close() });
  return addressOf(server);
}

function addressOf(server: TcpServer): string {
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export async function dial(address: string, options: Partial<DialOptions> = {}): Promise<End> {
  const end = new End();
  end.link = await dialLink({
    address,
    path: "client",
    identity: CLIENT,
    timeoutMs: 5_000,
    onLink: () => end,
    ...options,
  });
  const { link } = end;
  open.push({ close: () => link.terminate() });
  return end;
}

/**
 * A raw WebSocket without protocol logic. It records the frames it receives, and the test sends any bytes.
 */
export class RawSocket {
  readonly frames: Uint8Array[] = [];
  readonly webSocket: WebSocket;
  closed: { readonly code: number; readonly reason: string } | undefined;
  status: number | undefined;

  constructor(url: string, options: WebSocket.ClientOptions = {}) {
    this.webSocket = new WebSocket(url, { perMessageDeflate: false, ...options });
    this.webSocket.on("message", (data) => this.frames.push(new Uint8Array(data as Buffer)));
    this.webSocket.on("error", () => {});
    this.webSocket.on("unexpected-response", (_request, response) => {
      this.status = response.statusCode;
      response.resume();
      this.webSocket.terminate();
    });
    this.webSocket.on("close", (code, reason) => {
      this.closed = { code, reason: reason.toString() };
    });
    open.push({ close: () => this.webSocket.terminate() });
  }

  /** The underlying TCP socket. */
  get socket(): Socket {
    return (this.webSocket as unknown as { _socket: Socket })._socket;
  }
}

/** Opens a raw WebSocket, without sending the handshake. */
export async function connectRaw(address: string, path: Path): Promise<RawSocket> {
  const raw = new RawSocket(`ws://${address}/${path}`);
  await once(raw.webSocket, "open");
  return raw;
}

/** Opens a raw WebSocket and completes the handshake. `frames` holds only what arrives afterwards. */
export async function connectGreeted(
  address: string,
  path: Path = "client",
  identity = CLIENT,
): Promise<RawSocket> {
  const raw = await connectRaw(address, path);
  const handshake = new DialerHandshake(identity, path);
  raw.webSocket.send(handshake.hello);
  await once(raw.webSocket, "message");
  const step = handshake.receive(raw.frames.shift()!);
  if (step.kind !== "done") throw new Error(`the handshake failed: ${JSON.stringify(step)}`);
  return raw;
}

/** Closes all servers and connections that this file's helpers opened. */
export function closeAll(): void {
  for (const item of open.splice(0)) item.close();
}

export function get(id: number, key = `k${id}`): Message {
  return { kind: "get", id, key, read: "one", want: "value", notAfter: 0 };
}

export function got(id: number, bytes = 10): Message {
  return { kind: "got", id, found: true, format: 2, value: new Uint8Array(bytes), version: 0, expiresAt: 0 };
}
