import { expect, test } from "vitest";
import { type FeedItem, GAP } from "../../../../src/core/messages/subscriptions.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { storedKeyOf } from "../../../../src/io/long-redis-keys.ts";
import { NotificationFlags } from "../../../../src/redis/protocol/notification-channels.ts";
import { notificationsOf } from "../../../../src/redis/pub-sub/key-change-to-notification.ts";

const LONG = "x".repeat(2_000);
const DELETE: FeedItem = { ...GAP, type: "delete", key: storedKeyOf(LONG) };

function carrying(key: string): FeedItem {
  const metadata = { staleMs: 0, loadMs: 0, tags: [], longKey: Buffer.from(key) };
  return { ...DELETE, payload: withMetadata(GAP.payload, GAP.format, metadata) };
}

test("notificationsOf reports a gap unless the item of a long key carries that key", () => {
  const flags = new NotificationFlags();

  expect([carrying(LONG), carrying(`${LONG}y`), DELETE].map((item) => notificationsOf(item, flags))).toEqual([
    [{ database: 0, key: LONG, event: "del" }],
    "gap",
    "gap",
  ]);
});

test("notificationsOf reports no gap for a long key whose event is disabled", () => {
  const flags = new NotificationFlags();
  flags.set("Ex");

  expect(notificationsOf(DELETE, flags)).toEqual([]);
});
