// A node's HTTP endpoints: health probes, status, metrics and the dashboard. Hardened for untrusted networks:
// short timeouts, small headers, a connection limit and no request bodies. If the cluster has a secret,
// endpoints that reveal cluster state require a login: a derived password or that secret (`Bearer` or
// `Basic`), a user with the `admin` permission (`Basic`), or a proof of either secret (`http-proof.ts`).
// Probes answer anyone, but give their reason, which can name members, only to those who may read the status.

import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type Grants, mayUse } from "../../base/connection/acl-grants.ts";
import { isLoopbackHost, parseAddress } from "../../base/connection/address.ts";
import { CONNECTION_LIMITS, type ConnectionLimit } from "../../io/flow-control/connection-limits.ts";
import { type Access, OPEN_ACCESS } from "../../io/links/link.ts";
import { hasTooManyHeaders, type RequestHead, targetOf } from "../../io/network/http-request.ts";
import { CHALLENGE_HEADER, challengeAt, type HttpProof, proofIn } from "../../io/security/http-proof.ts";
import { wallMs } from "../../io/time/clock.ts";
import { listenThroughTcpServer } from "../links/bun-listener.ts";
import { type NodeTls, tlsServerOptions } from "../security/tls.ts";
import { DEFAULT_USER } from "../security/users.ts";
import { METRICS_CONTENT_TYPE, type MetricsOptions } from "./metric-writer.ts";

/**
 * HTTP request timeout. It is longer than the login timeout in connection-limiter.ts, so that the limiter
 * closes stalled connections first. The limiter works in small batches; `node:http` would close all at once
 * and block the event loop.
 */
const REQUEST_MS_MAX = 5_000;
/** Keep-alive timeout. */
const IDLE_MS_MAX = 2_500;
/** How often the HTTP server checks its connections for timeouts. */
const CHECK_INTERVAL_MS = 500;
/** A request with larger headers gets HTTP 431. */
const HEADER_BYTES_MAX = 8 * 1024;

export interface Verdict {
  readonly isGood: boolean;
  /** A fixed word or two, which anyone may read. */
  readonly verdict: string;
  /** The verdict with its reason, if it has one. */
  readonly line?: string;
}

/** The content of the HTTP endpoints. The methods are called for each request. */
export interface HttpPages {
  /** Liveness probe: the process is running. */
  health(): Verdict;
  /** Readiness probe: the node has joined a cluster and serves requests; if asked, also with a quorum. */
  ready(needsQuorum: boolean): Verdict;
  /** Whether the cluster can lose any one node now without losing data. */
  safe(): Promise<Verdict>;
  /** The body of `/status`: any JSON-serialisable value, as a user with these grants may see it. */
  status(grants: Grants | undefined): unknown;
  /** The body of `/metrics`, in the Prometheus text format. */
  metrics(options: MetricsOptions): string;
  /** The dashboard's routes; resolves to `undefined` for other paths. */
  browser?(request: PageRequest): Promise<Answer | undefined>;
}

export interface HttpOptions {
  readonly tls: NodeTls | undefined;
  /** Connections above this limit are dropped on arrival. */
  readonly connectionsMax: number;
}

/** An authorised dashboard request. */
export interface PageRequest {
  readonly path: string;
  /** The URL's query string, without the question mark. */
  readonly query: string;
  readonly headers: IncomingHttpHeaders;
  readonly access: Access;
}

export interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string | readonly string[]>> | undefined;
}

/** The `WWW-Authenticate` challenges. Basic comes first, because some clients read only the first. */
const CHALLENGES = ['Basic realm="ringhold", charset="UTF-8"', 'Bearer realm="ringhold"'];
const NOT_FOUND = textAnswer(404, "Not found: there are /, /healthz, /readyz, /safez, /status and /metrics");

/** Creates an HTTP or HTTPS server with strict limits. {@link servePages} adds its request handler. */
export function createHttpServer({ tls, connectionsMax }: HttpOptions): Server {
  const limits = {
    headersTimeout: REQUEST_MS_MAX,
    requestTimeout: REQUEST_MS_MAX,
    keepAliveTimeout: IDLE_MS_MAX,
    connectionsCheckingInterval: CHECK_INTERVAL_MS,
    maxHeaderSize: HEADER_BYTES_MAX,
    noDelay: true,
  };
  const server: Server =
    tls === undefined ? createServer(limits) : createTlsServer({ ...limits, ...tlsServerOptions(tls) });
  // Node would silently drop excess headers. Read them all, and reject a request that has too many.
  server.maxHeadersCount = 0;
  server.maxConnections = connectionsMax;
  // Close connections that never send anything, which Node's request timeouts do not cover. The timeout is
  // cleared when a socket is upgraded from HTTP to Ringhold's own protocol.
  server.setTimeout(REQUEST_MS_MAX + CHECK_INTERVAL_MS);
  if (process.versions.bun !== undefined) listenThroughTcpServer(server);
  return server;
}

export interface HttpGuard {
  /** Whether endpoints that reveal cluster state require authentication. */
  readonly isSecured: boolean;
  /** Authenticates a name and secret; `undefined` when they are wrong. */
  accessOf(name: string, secret: Uint8Array): Access | undefined;
  /** Authenticates a proof; `undefined` when it is wrong. */
  accessProved(proof: HttpProof): Access | undefined;
  /** Returns the limit that keeps the client at `host:port` from logging in, if any. */
  maybeRefuseLogin?(remoteAddress: string): ConnectionLimit | undefined;
  /** Called when the client at `host:port` sent wrong credentials. */
  onWrongSecret?(remoteAddress: string): void;
  /** Called when the client at `host:port` has authenticated, or needs no authentication. */
  onAuthenticated?(remoteAddress: string): void;
}

/** Serves the HTTP endpoints. If a secret is set, only authenticated connections are kept alive. */
export function servePages(server: Server, pages: HttpPages, guard: HttpGuard): void {
  const ending = new WeakSet<object>();
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    // Ignore further pipelined requests on a connection that an earlier response is about to close.
    if (ending.has(request.socket)) return;
    const { authorization } = request.headers;
    const limit = authorization === undefined ? undefined : guard.maybeRefuseLogin?.(remoteOf(request));
    // A secret that may be a guess is ignored. Probes need none.
    const login = limit === undefined ? authorization : undefined;
    const access = guard.isSecured ? accessIn(guard, login, request.url) : OPEN_ACCESS;
    if (access !== undefined) guard.onAuthenticated?.(remoteOf(request));
    // Count wrong credentials even on public endpoints, because the response shows whether they were right.
    else if (login !== undefined) guard.onWrongSecret?.(remoteOf(request));
    let answer = answerTo(pages, guard, request, access);
    if (limit !== undefined && "status" in answer && answer.status === 401)
      answer = textAnswer(429, CONNECTION_LIMITS[limit]);
    // Request bodies are never read, so a connection that sent one cannot carry another request.
    const isLast = access === undefined || hasBody(request);
    if (isLast) ending.add(request.socket);
    if (!(answer instanceof Promise)) respond(answer, request, response, isLast);
    else
      answer.then(
        (late) => respond(late, request, response, isLast),
        // The handler fails only on a bug. Drop the connection; the dashboard then retries.
        () => request.socket.destroy(),
      );
  });
}

/** Answers a `GET` of `target` by a caller that has logged in on a link. */
export async function answerPage(pages: HttpPages, target: string, access: Access): Promise<Answer> {
  const request = { method: "GET", url: target, headers: {}, rawHeaders: [] };
  return await answerTo(pages, { isSecured: true }, request, access);
}

function respond(answer: Answer, request: IncomingMessage, response: ServerResponse, isLast: boolean): void {
  const body = Buffer.from(answer.body);
  response.writeHead(answer.status, {
    "content-type": answer.type,
    "content-length": body.length,
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    ...(isLast ? { connection: "close" } : {}),
    ...answer.headers,
  });
  // Set the idle timeout directly, because Node.js waits a second longer than `keepAliveTimeout` says.
  response.once("finish", () => request.socket.setTimeout(IDLE_MS_MAX));
  response.end(request.method === "HEAD" ? undefined : body);
}

function answerTo(
  pages: HttpPages,
  guard: Pick<HttpGuard, "isSecured">,
  request: RequestHead,
  access: Access | undefined,
): Answer | Promise<Answer> {
  if (hasTooManyHeaders(request)) return textAnswer(431, "Too many headers");
  // Reject cross-origin browser requests, so that a web page cannot query the node.
  if (request.headers.origin !== undefined) return textAnswer(403, "Cross-origin requests are not allowed");
  if (request.method !== "GET" && request.method !== "HEAD")
    return textAnswer(405, "Only GET and HEAD are allowed", { allow: "GET, HEAD" });
  const { path, host } = targetOf(request);
  const { headers, url = "" } = request;
  const query = url.includes("?") ? url.slice(url.indexOf("?") + 1) : "";
  const parameters = new URLSearchParams(query);
  // DNS rebinding protection: a malicious web page can reach this port under its own domain name, without an
  // Origin header. A node without a secret listens on loopback only, so Host must name a loopback host.
  const isForeign = !guard.isSecured && !isLocalHostHeader(host);
  const isAdmin = !isForeign && access !== undefined && mayUse(access.grants, "admin");
  if (path === "/healthz") return probeAnswer(pages.health(), isAdmin);
  if (path === "/readyz") return probeAnswer(pages.ready(parameters.get("quorum") === "true"), isAdmin);
  if (path === "/safez") return pages.safe().then((verdict) => probeAnswer(verdict, isAdmin));
  if (isForeign) return textAnswer(403, "Host header not allowed: use localhost or a loopback address");
  // Authenticate before routing, so that a 404 does not reveal which paths exist.
  if (access === undefined) {
    // A challenge would make a browser hold the dashboard's request behind a login dialog.
    if (path.startsWith("/page/") && headers.authorization !== undefined)
      return textAnswer(401, "The login is not valid");
    const challenges = { "www-authenticate": CHALLENGES, [CHALLENGE_HEADER]: challengeAt(wallMs()) };
    return textAnswer(401, "The cluster's secret is required", challenges);
  }
  if (!isAdmin) return textAnswer(403, "This user lacks the admin permission");
  if (path === "/status") return jsonAnswer(JSON.stringify(pages.status(access.grants)));
  if (path === "/metrics") {
    const body = pages.metrics({ hasWholeKeys: parameters.get("keys") === "true", grants: access.grants });
    return { status: 200, type: METRICS_CONTENT_TYPE, body };
  }
  return pages.browser?.({ path, query, headers, access }).then((answer) => answer ?? NOT_FOUND) ?? NOT_FOUND;
}

function isLocalHostHeader(host = "localhost"): boolean {
  const address = parseAddress(host);
  return address !== undefined && isLoopbackHost(address.host.toLowerCase());
}

function remoteOf({ socket }: IncomingMessage): string {
  return `${socket.remoteAddress}:${socket.remotePort}`;
}

function probeAnswer({ isGood, verdict, line = verdict }: Verdict, isAdmin: boolean): Answer {
  return textAnswer(isGood ? 200 : 503, isAdmin ? line : verdict);
}

export function textAnswer(status: number, line: string, headers?: Answer["headers"]): Answer {
  return { status, type: "text/plain; charset=utf-8", body: `${line}\n`, headers };
}

export function jsonAnswer(text: string, headers?: Answer["headers"]): Answer {
  return { status: 200, type: "application/json", body: `${text}\n`, headers };
}

function accessIn(guard: HttpGuard, header = "", target = ""): Access | undefined {
  const proof = proofIn(header, target, wallMs());
  if (proof !== undefined) return guard.accessProved(proof);
  const [, scheme = "", given = ""] = /^(Bearer|Basic) +(.+)$/i.exec(header) ?? [];
  // Without Basic credentials, check the Bearer token ("" if absent) against the cluster's secret. Node.js
  // decodes headers as Latin-1, so encoding as Latin-1 restores the token's bytes.
  if (scheme.toLowerCase() !== "basic") return guard.accessOf(DEFAULT_USER, Buffer.from(given, "latin1"));
  const pair = Buffer.from(given, "base64");
  const colon = pair.indexOf(":");
  // An empty user name (`curl -u :SECRET`) logs in with the cluster's secret.
  const name = colon === 0 ? DEFAULT_USER : pair.toString("utf8", 0, Math.max(0, colon));
  return guard.accessOf(name, pair.subarray(colon + 1));
}

function hasBody(request: IncomingMessage): boolean {
  const length = request.headers["content-length"];
  return request.headers["transfer-encoding"] !== undefined || (length !== undefined && length !== "0");
}
