// Tests that probes name no member to a caller without a login, and that local clusters do without the names.

import { expect, test, vi } from "vitest";
import { httpGet } from "../../../../src/local/node-http.ts";
import { startCluster } from "../../../../src/testing/index.ts";

const node = { secret: "the secret of the cluster", memory: "16mb" };

test("/safez answers UNAVAILABLE and nothing else without a login, when two of three nodes are dead", async () => {
  await using cluster = await startCluster({ relays: false, node });
  const { members } = (await cluster.connect({ timeout: 60_000 })).topology();
  const [first, ...others] = members;

  await cluster.kill(others.map(({ id }) => id));

  const answer = () => httpGet(first!.address, "/safez");
  await vi.waitFor(async () => expect(await answer()).toEqual({ status: 503, body: "UNAVAILABLE\n" }), {
    timeout: 60_000,
  });
});

test.each([
  [1, 3],
  [2, 1],
])("untilSafe resolves with a secret, %i nodes and %i replicas", async (nodes, replicas) => {
  await using cluster = await startCluster({ nodes, relays: false, node: { ...node, replicas } });

  await expect(cluster.untilSafe()).resolves.toBeUndefined();
});
