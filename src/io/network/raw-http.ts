// The little of an HTTP client that talking to a node takes. `node:http` is not used, because applications
// patch it: mocks would refuse our requests, proxy agents divert them, and tracers record every reconnect.

import { isIP, type Socket, type TcpNetConnectOpts } from "node:net";
import { connect as connectTls } from "node:tls";
import type { TlsOptions } from "../links/link.ts";
import { pemText } from "../security/pem.ts";
import { connectPlain } from "./tcp-connect.ts";

/** A response with longer headers is rejected, as by `node:http`. */
const HEAD_BYTES_MAX = 16 * 1024;
const VERSION = "HTTP/1.";
/** The `code` of the error for a response that is not valid HTTP. */
export const NOT_HTTP = "ERR_NOT_HTTP";

export interface RawRequest extends Pick<TcpNetConnectOpts, "lookup" | "autoSelectFamilyAttemptTimeout"> {
  /** `host:port` */
  readonly address: string;
  readonly path: string;
  /** The values must not contain line breaks. */
  readonly headers: Readonly<Record<string, string>>;
  readonly tls: TlsOptions | undefined;
}

export interface ResponseHead {
  readonly status: number;
  /** By name in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  /** What has arrived after the headers. More follows in the socket's `data` events. */
  readonly rest: Buffer;
}

/** Sends a GET request on a new connection, which the caller owns. Failures are its `error` events. */
export function sendGet(request: RawRequest, onHead: (head: ResponseHead) => void): Socket {
  const { address, path, headers, tls, ...tcp } = request;
  const url = new URL(`http://${address}`);
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const target = { ...tcp, host, port: Number(url.port || 80) };
  const socket =
    tls === undefined
      ? connectPlain(target)
      : connectTls({ ...target, ...pemOptions(tls), ...(isIP(host) === 0 ? { servername: host } : {}) });
  const lines = Object.entries({ Host: url.host, ...headers }).map(
    ([name, value]) => `${name}: ${value}\r\n`,
  );
  // Some mocks patch sockets, and claim those whose first write is an HTTP method. This is still one packet.
  socket.setNoDelay().cork();
  socket.write("G");
  socket.write(`ET ${path} HTTP/1.1\r\n${lines.join("")}\r\n`, "latin1");
  socket.uncork();
  readHead(socket, onHead);
  return socket;
}

function readHead(socket: Socket, onHead: (head: ResponseHead) => void): void {
  let received = "";
  const fail = (code: string, message: string): void =>
    void socket.destroy(Object.assign(new Error(message), { code }));
  const onEnd = (): void => fail("ECONNRESET", "socket hang up");
  const onData = (chunk: Buffer): void => {
    received += chunk.toString("latin1");
    const end = received.indexOf("\r\n\r\n");
    const mayBeHttp = VERSION.startsWith(received.slice(0, VERSION.length));
    if (end < 0 && mayBeHttp && received.length < HEAD_BYTES_MAX) return;
    socket.off("data", onData).off("end", onEnd);
    const status = /^HTTP\/1\.\d (\d{3})\s/.exec(received)?.[1];
    if (end < 0 || status === undefined) {
      fail(NOT_HTTP, "the answer is not HTTP");
      return;
    }
    const headers = new Map<string, string>();
    for (const [, name = "", value = ""] of received.slice(0, end).matchAll(/^([\w-]+):(.*)/gm))
      headers.set(name.toLowerCase(), value.trim());
    onHead({ status: Number(status), headers, rest: Buffer.from(received.slice(end + 4), "latin1") });
  };
  socket.on("data", onData).on("end", onEnd);
}

/** Normalises the PEM options and omits undefined ones. */
function pemOptions({ cert, key, ca }: TlsOptions): Record<string, string> {
  const defined: Record<string, string> = {};
  for (const [name, value] of Object.entries({ cert, key, ca })) {
    if (value !== undefined) defined[name] = pemText(value);
  }
  return defined;
}
