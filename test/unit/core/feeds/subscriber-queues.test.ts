import { expect, test } from "vitest";
import type { RingId } from "../../../../src/base/ids.ts";
import {
  appendEvents,
  BUFFERED_BYTES_MAX,
  BufferedStream,
  type LoggedEvent,
} from "../../../../src/client/features/events/buffered-stream.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import {
  ALL_FEEDS_BYTES_MAX,
  FEEDS_MAX,
  SubscriberQueues,
} from "../../../../src/core/feeds/subscriber-queues.ts";
import {
  type FeedItem,
  GAP,
  type PollReply,
  type PollRequest,
  type Topic,
} from "../../../../src/core/messages/subscriptions.ts";
import type { Access } from "../../../../src/io/links/link.ts";
import { denialReason } from "../../../../src/server/security/authorization.ts";

const NOW = { monoMs: 0, wallMs: 0 };
const RING_ID = "0123456789abcdef" as RingId;
const MEGABYTE: FeedItem = { ...GAP, type: "message", payload: new Uint8Array(2 ** 20) };

function opening(topic: Topic, feed = 1): PollRequest {
  const plan = { ...topic, ringId: RING_ID, skipped: [] };
  return { kind: "poll", id: 1, action: "open", feed, plan, seq: 0, waitMs: 0 };
}

function setUp() {
  const outbox = new Outbox(() => undefined);
  const view = { ring: { id: RING_ID } } as unknown as ClusterView;
  const watching: boolean[] = [];
  const table = new SubscriberQueues({ view, outbox, onWatching: (isWatching) => watching.push(isWatching) });
  const poll = (client: number, request: PollRequest): PollReply => {
    table.poll(client, request, NOW);
    table.flush(NOW);
    return (outbox.take()[0] as unknown as { message: PollReply }).message;
  };
  const read = (client: number, seq: number): PollReply =>
    poll(client, { kind: "poll", id: 2, action: "read", feed: 1, plan: undefined, seq, waitMs: 1_000 });
  return { table, poll, read, watching };
}

test("SubscriberQueues bounds the queues of slow readers by gaps, while a fast reader gets every item", () => {
  const { table, poll, read } = setUp();
  for (let client = 0; client <= 8; client++) poll(client, opening({ type: "channel", name: `c${client}` }));

  for (let seq = 0; seq < 40; seq++) {
    for (let client = 0; client <= 8; client++) table.push(table.index.ofChannel(`c${client}`), MEGABYTE);
    expect(read(0, seq).items.map(({ type }) => type)).toEqual(["message"]);
    expect(table.bytes).toBeLessThanOrEqual(ALL_FEEDS_BYTES_MAX);
  }

  expect(read(1, 0).items[0]?.type).toBe("gap");
});

test("SubscriberQueues keeps no timer, memory or store observer after the last watcher has gone", () => {
  const { table, poll, watching } = setUp();
  poll(1, opening({ type: "prefix", name: "a" }));
  table.push(table.index.ofKey("ab"), { ...GAP, type: "set", key: "ab" });

  table.closed(1);

  expect([watching, table.deadline(), table.bytes]).toEqual([[true, false], Number.POSITIVE_INFINITY, 0]);
});

test("SubscriberQueues refuses a feed beyond a connection's limit", () => {
  const topic = { type: "key", name: "k" } as const;
  const { poll } = setUp();

  for (let feed = 1; feed <= FEEDS_MAX; feed++) poll(1, opening(topic, feed));

  expect(poll(1, opening(topic, FEEDS_MAX + 1)).status).toBe("full");
});

test("a user may open feeds only within its granted prefixes", () => {
  const access = { user: "shop", grants: { classes: ["read"], prefixes: ["shop:"] } } as unknown as Access;
  const isAllowed = (type: Topic["type"], name: string): boolean =>
    denialReason(opening({ type, name }), access) === undefined;

  expect([
    isAllowed("key", "shop:1"),
    isAllowed("prefix", "shop:"),
    isAllowed("channel", "shop:a"),
  ]).not.toContain(false);
  expect([
    isAllowed("prefix", "shop"),
    isAllowed("channel", "a"),
    isAllowed("keyspace", "shop:"),
  ]).not.toContain(true);
});

test("BufferedStream replaces its items by a gap when the loop is too slow", async () => {
  let last: LoggedEvent = { item: GAP, bytesTotal: 0 };
  const stream = new BufferedStream(last, {
    ready: Promise.resolve(true),
    convert: ({ type }) => type,
    onEnd: () => {},
  });

  for (const item of Array.from({ length: BUFFERED_BYTES_MAX / 2 ** 20 }, () => MEGABYTE)) {
    last = appendEvents(last, [item]);
    stream.appended(last, last);
  }

  expect([(await stream.next()).value, (await stream.next()).value]).toEqual(["gap", "message"]);
});
