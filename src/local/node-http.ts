// HTTP requests to a node's readiness, safety and status endpoints. Test clusters make them in processes
// where `fetch` and `node:http` may be mocked.

import { CacheError } from "../base/errors.ts";
import type { NodeStatus } from "../core/status.ts";
import { type RawRequest, type ResponseHead, sendGet } from "../io/network/raw-http.ts";
import { secretList } from "../io/security/auth-proofs.ts";
import { answerChallenge, CHALLENGE_HEADER } from "../io/security/http-proof.ts";
import { clearTimeout, setTimeout } from "../io/time/real-timers.ts";

export interface NodeHttpOptions {
  /** Timeout for a login, and again for the response with its body. @default 1000 */
  readonly timeoutMs?: number;
  /** The cluster's or the user's secret, or several of which the node must know one. */
  readonly secret?: string | readonly string[] | undefined;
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

/**
 * Sends `GET path` to the node at `address` (`host:port`), and again with a proof if the node asks for one.
 * With a secret and without TLS, the request takes a link instead, so that it is encrypted.
 *
 * @throws {Error} on timeout or connection error
 */
export async function httpGet(
  address: string,
  path: string,
  options: NodeHttpOptions = {},
): Promise<NodeAnswer> {
  const { user, tls, timeoutMs = 1000 } = options;
  const secrets = secretList(options.secret);
  if (secrets.length > 0 && tls === undefined) {
    const page = await getOverLink(address, path, { ...options, timeoutMs });
    if (page !== undefined) return page;
  }
  const request = { address, path, tls, timeoutMs };
  const { challenge, ...answer } = await exchange(request);
  if (answer.status !== 401 || secrets[0] === undefined) return answer;
  const authorization = answerChallenge(challenge, path, { user, secrets });
  if (authorization === undefined)
    throw new Error(`${address}: sent no login challenge, so it is not a node of Ringhold 0.11.0 or later`);
  const { status, body } = await exchange(request, { authorization });
  return { status, body };
}

/**
 * Resolves to `undefined` only if the node has proved that it runs the previous release. No failure may lead
 * on to plain HTTP, because anyone on the network can cause one.
 */
async function getOverLink(
  address: string,
  path: string,
  options: NodeHttpOptions,
): Promise<NodeAnswer | undefined> {
  const { askPage } = await import("./admin-command.ts");
  try {
    const page = await askPage(address, path, options);
    return page && { status: page.status, body: Buffer.from(page.body).toString("utf8") };
  } catch (error) {
    if (!(error instanceof CacheError)) throw error;
    const body = String(error.details.reason);
    if (error.code === "ERR_UNAUTHORIZED") return { status: 401, body };
    if (error.details.limit === "back-off") return { status: 429, body };
    throw error;
  }
}

function exchange(
  { timeoutMs, ...request }: Pick<RawRequest, "address" | "path" | "tls"> & { readonly timeoutMs: number },
  login: RawRequest["headers"] = {},
): Promise<NodeAnswer & { readonly challenge: string }> {
  const { address } = request;
  return new Promise((resolve, reject) => {
    const fail = (problem: string): void => void socket.destroy(new Error(problem));
    const socket = sendGet({ ...request, headers: { connection: "close", ...login } }, (head) => {
      const chunks = [head.rest];
      socket.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        if (socket.bytesRead > BODY_BYTES_MAX) fail(`the response is longer than ${BODY_BYTES_MAX} bytes`);
      });
      socket.on("end", () => {
        const body = bodyOf(head, Buffer.concat(chunks));
        if (body === undefined) fail("the response was cut short");
        else
          resolve({
            status: head.status,
            body: body.toString("utf8"),
            challenge: head.headers.get(CHALLENGE_HEADER) ?? "",
          });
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
  if (status === 401 && options.secret !== undefined)
    throw new Error(`${address}: refused the login: ${body.trim()}`);
  if (status === 401) {
    throw new Error(`${address}: requires the cluster's secret (--secret-file or RINGHOLD_SECRET)`);
  }
  if (status === 429) throw new Error(`${address}: ${body.trim()}`);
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
