// Converts a key change from a feed to a keyspace notification: its database, the client's key, and Redis'
// name for the event. A replica sees values and not commands, so all writes of one type share one name.

import { clientKeyOf, databaseOf, isShortenedKey } from "../base/database-keys.ts";
import { type CollectionKind, collectionKindOf } from "../core/collections/collection-format.ts";
import { bareValue } from "../core/entry-metadata.ts";
import type { FeedItem } from "../core/messages/feeds.ts";
import { longKeyIn } from "../io/long-keys.ts";
import type { NotificationFlags } from "./notification-channels.ts";

/** The name of an event in Redis, and the flag of `notify-keyspace-events` that enables it. */
type RedisEvent = readonly [name: string, flag: string];

const WRITES: Readonly<Record<CollectionKind | "string", RedisEvent>> = {
  string: ["set", "$"],
  hash: ["hset", "h"],
  set: ["sadd", "s"],
  sortedSet: ["zadd", "z"],
};

const REMOVALS: Readonly<Record<"delete" | "expire" | "evict", RedisEvent>> = {
  delete: ["del", "g"],
  expire: ["expired", "x"],
  evict: ["evicted", "e"],
};

export interface Notification {
  readonly database: number;
  /** The whole key, as the clients of that database know it. */
  readonly key: string;
  readonly event: string;
}

/**
 * Returns the item's notification; `undefined` if the flags disable it. Returns "gap" for a gap, and for a
 * long key that the reporting node did not know in full, because it deleted a value that it had missed.
 */
export function notificationOf(item: FeedItem, flags: NotificationFlags): Notification | "gap" | undefined {
  const { type, key: stored, format, payload: value } = item;
  if (type === "gap") return "gap";
  if (type === "message") return undefined;
  const [event, flag] =
    type === "set" ? WRITES[collectionKindOf(bareValue({ format, value })) ?? "string"] : REMOVALS[type];
  if (!flags.has(flag)) return undefined;
  const qualified = isShortenedKey(stored) ? longKeyIn(stored, { format, value }) : stored;
  if (qualified === undefined) return "gap";
  return { database: databaseOf(qualified), key: clientKeyOf(qualified), event };
}
