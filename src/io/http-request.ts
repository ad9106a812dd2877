// Checks shared by plain HTTP requests and WebSocket upgrades: header count and request target.

import type { IncomingMessage } from "node:http";

/** Headers of one request; more are refused. Their bytes are bounded by the server. */
export const HEADERS_MAX = 64;

/** Whether the request has more headers than {@link HEADERS_MAX}. */
export function hasTooManyHeaders({ rawHeaders }: IncomingMessage): boolean {
  return rawHeaders.length > 2 * HEADERS_MAX;
}

/** What a request asks for. */
export interface RequestTarget {
  /** Without the query; begins with a slash. */
  readonly path: string;
  /** `host` or `host:port` as the client named it; `undefined` when it named none. */
  readonly host: string | undefined;
}

/**
 * Parses the request target. Clients that use a proxy, or take the server for one, send an absolute URL,
 * whose host overrides the Host header (RFC 9112, section 3.2.2).
 */
export function targetOf({ url = "", headers }: IncomingMessage): RequestTarget {
  const [, authority, path = url] = /^https?:\/\/([^/?#]*)(.*)$/i.exec(url) ?? [];
  const host = authority === undefined ? headers.host : authority.slice(authority.lastIndexOf("@") + 1);
  return { path: /^[^?#]*/.exec(path)![0] || "/", host };
}
