import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import type { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { PubSubChannels } from "../../../../src/core/feeds/pub-sub-channels.ts";
import { SubscriberQueues } from "../../../../src/core/feeds/subscriber-queues.ts";
import type { ChannelMessage, Relay } from "../../../../src/core/messages/subscriptions.ts";
import { Harness, type ScriptedNode } from "../../client/core/core-harness.ts";

/** Gives each node real channels. Returns the first byte of each message that each node delivers. */
function connectChannels(harness: Harness): ReadonlyMap<MemberId, readonly number[]> {
  const delivered = new Map(harness.nodes.map(({ id }) => [id, [] as number[]]));
  const channels = new Map<MemberId, PubSubChannels>();
  for (const node of harness.nodes) {
    const { ring } = harness.core.view;
    const view = {
      self: node.id,
      ring,
      isUsable: () => true,
      newcomerIds: () => [],
    } as unknown as ClusterView;
    const outbox = {
      reply: () => {},
      peer: (member: MemberId, relay: Relay) => channels.get(member)!.relayed(relay),
      effects: { push: ({ payload }: ChannelMessage) => delivered.get(node.id)!.push(payload[0]!) },
    } as unknown as Outbox;
    const feeds = new SubscriberQueues({ view, outbox, onWatching: () => {} });
    channels.set(node.id, new PubSubChannels({ view, outbox, feeds, valueBytesMax: 100 }));
    node.answer = (request) => {
      if (request.kind === "post") channels.get(node.id)!.post(1, request);
      return 5;
    };
  }
  return delivered;
}

test("every node delivers a message once when the client retries it on another node", () => {
  const harness = Harness.connected({ nodes: 3 });
  const delivered = connectChannels(harness);
  const publish = (byte: number): number =>
    harness.call({ kind: "post", key: "news", format: 2, payload: Uint8Array.of(byte) });
  const asked = (): readonly ScriptedNode[] => harness.nodes.filter(({ requests }) => requests.length > 0);

  const retried = publish(1);
  harness.advance(2);
  harness.kill(asked()[0]!);
  harness.advance(500);
  expect([asked().length, harness.result(retried)]).toMatchObject([2, { kind: "cleared" }]);
  publish(2);
  harness.advance(500);

  expect([...delivered.values()]).toEqual([
    [1, 2],
    [1, 2],
    [1, 2],
  ]);
});
