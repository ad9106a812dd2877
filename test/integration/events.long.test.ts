// A subscription while its node's process is killed, so that the node cannot close anything in order.

import { afterEach, expect, test, vi } from "vitest";
import { withLocalSession } from "../../cluster/local-session.ts";
import type { LocalCluster } from "../../src/local/local-cluster.ts";
import { RawRedis } from "../support/raw-redis.ts";
import { closeDialled, closedLater } from "../support/redis-nodes.ts";

afterEach(closeDialled);

/** The node that has the subscription. It need not be the channel's first replica, if that was slow. */
async function subscribedNode(cluster: LocalCluster, channel: string): Promise<string> {
  const names: string[] = [];
  for (const { name, redisAddress } of cluster.nodes()) {
    const redis = closedLater(await RawRedis.open(redisAddress!));
    // PUBLISH counts the receivers on its own node.
    if ((await redis.ask(`publish ${channel} probe`)) === ":1\r\n") names.push(name);
  }
  expect(names).toHaveLength(1);
  return names[0]!;
}

test("a subscription reports a gap and continues after its node is killed", async () => {
  const options = { nodes: 3, redisBasePort: 0, client: { timeout: 20_000 } };
  await withLocalSession(options, async ({ cluster, cache }) => {
    await cluster.untilSafe();
    const heard: string[] = [];
    await using subscription = cache.subscribe<string>("news", { onGap: () => heard.push("gap") });
    void (async () => {
      for await (const message of subscription) heard.push(message);
    })();
    await subscription.ready;

    // A node keeps an abandoned subscription for up to 30 s.
    await cluster.kill(await vi.waitFor(() => subscribedNode(cluster, "news"), { timeout: 60_000 }));

    await vi.waitFor(async () => {
      await cache.publish("news", "after");
      expect(heard).toEqual(expect.arrayContaining(["gap", "after"]));
    });
  });
});
