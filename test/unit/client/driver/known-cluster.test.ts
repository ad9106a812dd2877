// How a client learns that its nodes belong to another cluster.

import { once } from "node:events";
import { expect, test } from "vitest";
import { connect } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { FakeCluster } from "../fake-node.ts";

test("a lock's signal aborts when a node joins a new cluster after the client's handshake", async () => {
  await using cluster = await FakeCluster.start({ nodes: 1 });
  const node = cluster.nodes[0]!;
  await using cache = await connect(cluster.url, { timeout: 5_000 });
  const { signal } = await cache.lock("job", { lease: "1h" });

  await node.kill();
  Object.assign(cluster, { clusterId: "", hasRing: false });
  await node.start();
  await waitFor(() => cache.ping().then(Number.isFinite, () => false), { what: "a link", timeoutMs: 10_000 });
  expect(signal.aborted).toBe(false);
  Object.assign(cluster, { clusterId: "0123456789abcdef", hasRing: true });
  node.pushTopology();

  await once(signal, "abort");
  expect(signal.reason).toMatchObject({ message: "The lock was lost with its cluster" });
});
