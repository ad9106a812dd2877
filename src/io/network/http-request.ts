// Checks shared by plain HTTP requests and WebSocket upgrades: header count and request target.

import type { IncomingMessage } from "node:http";

export type RequestHead = Pick<IncomingMessage, "method" | "url" | "headers" | "rawHeaders">;

/** A request with more headers than this is rejected. The HTTP server limits their total size. */
export const HEADERS_MAX = 64;

export function hasTooManyHeaders({ rawHeaders }: RequestHead): boolean {
  return rawHeaders.length > 2 * HEADERS_MAX;
}

export interface RequestTarget {
  /** The URL's path, without the query. Begins with a slash. */
  readonly path: string;
  /** The `host` or `host:port` that the request is addressed to; `undefined` if it names none. */
  readonly host: string | undefined;
}

/**
 * Parses the request target. Clients that use a proxy, or mistake the server for one, send an absolute URL,
 * whose host overrides the Host header (RFC 9112, section 3.2.2).
 */
export function targetOf({ url = "", headers }: RequestHead): RequestTarget {
  const [, authority, path = url] = /^https?:\/\/([^/?#]*)(.*)$/i.exec(url) ?? [];
  const host = authority === undefined ? headers.host : authority.slice(authority.lastIndexOf("@") + 1);
  return { path: /^[^?#]*/.exec(path)![0] || "/", host };
}
