// Starts nodes with Redis servers in the test's own process, and opens raw connections to them. A test file
// that uses these must call `closeDialled` and `stopNodes` in its hooks.

import { connect } from "node:net";
import { type EmbeddedNode, startNode } from "../../src/index.ts";
import { waitFor } from "../../src/local/wait.ts";
import type { NodeOptions } from "../../src/server/options.ts";
import { RawRedis } from "./raw-redis.ts";

/** By default a Redis command fails with TIMEOUT after two seconds, which a busy machine can exceed. */
export const PATIENT_NODE = { replication: { requestMsMax: 20_000 } } as const satisfies NodeOptions;

const START_MS_MAX = 120_000;

const nodes: EmbeddedNode[] = [];
const open: RawRedis[] = [];

export async function start(options: NodeOptions = {}): Promise<EmbeddedNode> {
  const defaults = {
    listen: "127.0.0.1:0",
    redis: "127.0.0.1:0",
    memory: "64mb",
    readyTimeout: START_MS_MAX,
  };
  const node = await startNode({ ...defaults, ...options });
  nodes.push(node);
  return node;
}

/** Starts a cluster of three nodes, and waits until all replicas are in sync. */
export async function startThree(options: NodeOptions = {}): Promise<readonly EmbeddedNode[]> {
  const first = await start({ ...options, name: "n1" });
  const join = new URL(first.url).host;
  const three = [
    first,
    ...(await Promise.all(["n2", "n3"].map((name) => start({ ...options, name, join })))),
  ];
  await waitFor(() => three.every((node) => node.status().isSafe), {
    what: "the nodes to settle",
    timeoutMs: START_MS_MAX,
  });
  return three;
}

export async function dial(node: EmbeddedNode): Promise<RawRedis> {
  return closedLater(await RawRedis.open(node.redisAddress!));
}

/** Registers the connection to be closed by {@link closeDialled}, and returns it. */
export function closedLater(raw: RawRedis): RawRedis {
  open.push(raw);
  return raw;
}

/**
 * Sends the bytes and reads until the connection closes. Resolves to the number of bytes received and the end
 * of the reply. The rest is discarded.
 */
export async function replyTo(
  node: EmbeddedNode,
  bytes: string | Uint8Array,
): Promise<{ bytes: number; end: string }> {
  const [host, port] = node.redisAddress!.split(":");
  const socket = connect(Number(port), host);
  socket.write(bytes);
  const seen = { bytes: 0, end: "" };
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    seen.bytes += chunk.length;
    seen.end = (seen.end + chunk.subarray(-200).toString("latin1")).slice(-200);
  }
  return seen;
}

/** Closes all registered connections. Call it in `afterEach`. */
export function closeDialled(): void {
  for (const raw of open.splice(0)) raw.close();
}

/** For `afterAll`. Stops all at once, so that no node hands its slots over to one that stops next. */
export async function stopNodes(): Promise<void> {
  await Promise.all(nodes.splice(0).map((node) => node.stop()));
}
