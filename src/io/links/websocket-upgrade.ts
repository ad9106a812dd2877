// The client's side of a WebSocket upgrade (RFC 6455, section 4.1). The client of `ws` always goes through
// `node:http` (see `raw-http.ts`), so `ws` gets the upgraded socket in the way that its server passes one on.

import { createHash, randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import WebSocket from "ws";
import type { ResponseHead } from "../network/raw-http.ts";
import { webSocketLimits } from "./websocket-link.ts";

const GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/** Members that the type declarations of `ws` leave out. */
interface UnattachedWebSocket extends WebSocket {
  _isServer: boolean;
  setSocket(socket: Socket, head: Buffer, options: object): void;
}

export class WebSocketUpgrade {
  readonly #key = randomBytes(16).toString("base64");
  /** The headers of the request. */
  readonly headers: Readonly<Record<string, string>> = {
    Connection: "Upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": this.#key,
  };

  isAcceptedBy({ status, headers }: ResponseHead): boolean {
    const digest = createHash("sha1").update(`${this.#key}${GUID}`).digest("base64");
    return status === 101 && headers.get("sec-websocket-accept") === digest;
  }
}

/** Returns an open WebSocket on an upgraded socket. */
export function clientWebSocket(socket: Socket, frameBytesMax: number): WebSocket {
  const options = {
    ...webSocketLimits(frameBytesMax),
    allowSynchronousEvents: true,
    autoPong: true,
    maxPendingAutoPongs: 60,
    // An all-zero mask saves a copy and a pass over every frame at both ends. A random mask only protects
    // proxies from browser scripts, and no browser speaks this protocol.
    generateMask: (mask: Buffer) => mask.fill(0),
  };
  const webSocket = new WebSocket(null as never, undefined, options) as UnattachedWebSocket;
  webSocket._isServer = false;
  webSocket.setSocket(socket, Buffer.alloc(0), options);
  return webSocket;
}
