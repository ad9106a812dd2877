// Tests a subscription whose node is killed, so that the node cannot close the connection cleanly.

import { afterEach, expect, test, vi } from "vitest";
import { withLocalSession } from "../../../cluster/local-session.ts";
import type { LocalCluster } from "../../../src/local/local-cluster.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { closeDialled, closedLater } from "../../support/redis-nodes.ts";

afterEach(closeDialled);

/** Finds the node that holds the subscription. It is the channel's first replica, unless that was slow. */
async function subscribedNode(cluster: LocalCluster, channel: string): Promise<string> {
  const names: string[] = [];
  for (const { name, redisAddress } of cluster.nodes()) {
    const redis = closedLater(await RawRedis.open(redisAddress!));
    // In cluster mode, PUBLISH counts only the subscribers on the node that receives the command.
    if ((await redis.ask(`publish ${channel} probe`)) === ":1\r\n") names.push(name);
  }
  expect(names).toHaveLength(1);
  return names[0]!;
}

test("a subscription reports a gap and continues after its node is killed", async () => {
  const options = {
    nodes: 3,
    redisBasePort: 0,
    nodeArguments: ["--redis-cluster"],
    client: { timeout: 20_000 },
  };
  await withLocalSession(options, async ({ cluster, cache }) => {
    await cluster.untilSafe();
    const heard: string[] = [];
    await using subscription = cache.subscribe<string>("news", { onGap: () => heard.push("gap") });
    void (async () => {
      for await (const message of subscription) heard.push(message);
    })();
    await subscription.ready;

    // Wait until only one node has the subscription. An abandoned one can remain for up to 30 s.
    await cluster.kill(await vi.waitFor(() => subscribedNode(cluster, "news"), { timeout: 60_000 }));

    await vi.waitFor(async () => {
      await cache.publish("news", "after");
      expect(heard).toEqual(expect.arrayContaining(["gap", "after"]));
    });
  });
});
