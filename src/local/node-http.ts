// HTTP requests to a node's readiness, safety and status endpoints. Uses `node:http`, because loading `fetch`
// costs a short-lived command more time than the request itself.

import { request as httpRequest, type IncomingMessage } from "node:http";
import type { NodeStatus } from "../core/status.ts";

export interface NodeHttpOptions {
  /** Timeout for the whole request, including the response body. @default 1000 */
  readonly timeoutMs?: number;
  /** The cluster's or the user's secret, for endpoints that require authentication. */
  readonly secret?: string | undefined;
  /** The user that the secret belongs to. Omit it when `secret` is the cluster's secret. */
  readonly user?: string | undefined;
  /** PEM certificates and key for a cluster that uses TLS. `{}` trusts Node's default authorities. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string } | undefined;
}

/** An HTTP response with any status code. */
export interface NodeAnswer {
  readonly status: number;
  readonly body: string;
}

/** A request fails if its response body is larger than this. Real responses from nodes are much smaller. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;

/** Sends `GET path` to the node at `address` (`host:port`). @throws {Error} on timeout or connection error */
export async function httpGet(
  address: string,
  path: string,
  options: NodeHttpOptions = {},
): Promise<NodeAnswer> {
  const { hostname, port } = new URL(`http://${address}`);
  const timeoutMs = options.timeoutMs ?? 1000;
  const request = options.tls === undefined ? httpRequest : (await import("node:https")).request;
  return new Promise((resolve, reject) => {
    const outgoing = request({
      host: hostname.replace(/^\[|\]$/g, ""),
      port: Number(port || 80),
      path,
      agent: false,
      signal: AbortSignal.timeout(timeoutMs),
      headers:
        options.secret === undefined ? {} : { authorization: authorization(options.secret, options.user) },
      ...options.tls,
    });
    outgoing.on("error", (error) => {
      const why = error.name === "AbortError" ? `no answer within ${timeoutMs} ms` : error.message;
      reject(new Error(`${address}: ${why}`, { cause: error }));
    });
    outgoing.on("response", (incoming) => {
      readBody(incoming).then((body) => resolve({ status: incoming.statusCode ?? 0, body }), reject);
    });
    outgoing.end();
  });
}

/** Fetches the node's `/status`. @throws {Error} if the request fails or the response is not JSON */
export async function fetchNodeStatus(address: string, options: NodeHttpOptions = {}): Promise<NodeStatus> {
  const { status, body } = await httpGet(address, "/status", options);
  if (status === 403)
    throw new Error(`${address}: this user may not read the status (it needs the admin permission)`);
  if (status === 401) {
    throw new Error(`${address}: requires the cluster's secret (--secret-file or RINGHOLD_SECRET)`);
  }
  if (status !== 200) throw new Error(`${address}: answered /status with HTTP ${status}`);
  try {
    return JSON.parse(body) as NodeStatus;
  } catch (error) {
    throw new Error(`${address}: answered /status with something other than JSON`, { cause: error });
  }
}

async function readBody(incoming: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of incoming) {
    bytes += (chunk as Buffer).length;
    if (bytes > BODY_BYTES_MAX)
      throw new Error(`The node's HTTP response is longer than ${BODY_BYTES_MAX} bytes`);
    chunks.push(chunk as Buffer);
  }
  return Buffer.concat(chunks).toString("utf8");
}

function authorization(secret: string, user: string | undefined): string {
  // Node.js encodes header values as Latin-1. Convert the secret so that its UTF-8 bytes are what is sent.
  if (user === undefined) return `Bearer ${Buffer.from(secret, "utf8").toString("latin1")}`;
  return `Basic ${Buffer.from(`${user}:${secret}`, "utf8").toString("base64")}`;
}
