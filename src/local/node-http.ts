// HTTP requests to a node's readiness, safety and status endpoints. Test clusters make them in processes
// where `fetch` and `node:http` may be mocked.

import { validateHeaderValue } from "node:http";
import type { NodeStatus } from "../core/status.ts";
import { CONNECTION_LIMITS } from "../io/flow-control/connection-limits.ts";
import { type ResponseHead, sendGet } from "../io/network/raw-http.ts";
import { clearTimeout, setTimeout } from "../io/time/real-timers.ts";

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
  const { secret, user, tls, timeoutMs = 1000 } = options;
  const login = secret === undefined ? {} : { authorization: authorization(secret, user) };
  validateHeaderValue("authorization", login.authorization ?? "");
  return new Promise((resolve, reject) => {
    const fail = (problem: string): void => void socket.destroy(new Error(problem));
    const socket = sendGet({ address, path, tls, headers: { connection: "close", ...login } }, (head) => {
      const chunks = [head.rest];
      socket.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        if (socket.bytesRead > BODY_BYTES_MAX) fail(`the response is longer than ${BODY_BYTES_MAX} bytes`);
      });
      socket.on("end", () => {
        const body = bodyOf(head, Buffer.concat(chunks));
        if (body === undefined) fail("the response was cut short");
        else resolve({ status: head.status, body: body.toString("utf8") });
      });
    });
    const timer = setTimeout(() => fail(`no answer within ${timeoutMs} ms`), timeoutMs);
    socket.on("close", () => clearTimeout(timer));
    socket.on("error", (error) => reject(new Error(`${address}: ${error.message}`, { cause: error })));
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
  if (status === 429) throw new Error(`${address}: ${CONNECTION_LIMITS["back-off"]}`);
  if (status !== 200) throw new Error(`${address}: answered /status with HTTP ${status}`);
  try {
    return JSON.parse(body) as NodeStatus;
  } catch (error) {
    throw new Error(`${address}: answered /status with something other than JSON`, { cause: error });
  }
}

/** The body in the bytes after the headers; `undefined` if incomplete. A proxy may send it in chunks. */
function bodyOf({ headers }: ResponseHead, bytes: Buffer): Buffer | undefined {
  if (!headers.has("transfer-encoding"))
    return bytes.length < Number(headers.get("content-length") ?? 0) ? undefined : bytes;
  const chunks: Buffer[] = [];
  for (let offset = 0; ; ) {
    const start = bytes.indexOf("\n", offset) + 1;
    const size = Number.parseInt(bytes.toString("latin1", offset, start), 16);
    if (!(size > 0)) return size === 0 ? Buffer.concat(chunks) : undefined;
    chunks.push(bytes.subarray(start, start + size));
    offset = start + size + 2;
  }
}

function authorization(secret: string, user: string | undefined): string {
  // Header values are sent as Latin-1. Convert the secret so that its UTF-8 bytes are what is sent.
  if (user === undefined) return `Bearer ${Buffer.from(secret, "utf8").toString("latin1")}`;
  return `Basic ${Buffer.from(`${user}:${secret}`, "utf8").toString("base64")}`;
}
