// Converts a key change that a node reported into a Redis keyspace notification: database, key and event
// name. Nodes report values, not commands, so all writes to one type get the same event name, such as `hset`.

import { clientKeyOf, databaseOf, isShortenedKey } from "../../base/keys/redis-key-encoding.ts";
import { type CollectionKind, collectionKindOf } from "../../core/collections/collection-format.ts";
import type { FeedItem } from "../../core/messages/subscriptions.ts";
import { bareValue } from "../../core/shared/entry-metadata.ts";
import { longKeyIn } from "../../io/long-redis-keys.ts";
import { CommandError } from "../protocol/errors.ts";
import type { NotificationFlags } from "../protocol/notification-channels.ts";

/** The name of an event in Redis, and the flag of `notify-keyspace-events` that enables it. */
type RedisEvent = readonly [name: string, flag: string];

const WRITES: Readonly<Record<CollectionKind | "string", RedisEvent>> = {
  string: ["set", "$"],
  hash: ["hset", "h"],
  set: ["sadd", "s"],
  sortedSet: ["zadd", "z"],
  list: ["rpush", "l"],
};

const REMOVALS: Readonly<Record<"delete" | "expire" | "evict", RedisEvent>> = {
  delete: ["del", "g"],
  expire: ["expired", "x"],
  evict: ["evicted", "e"],
};

const EVENTS: readonly string[] = Object.values({ ...WRITES, ...REMOVALS }).map(([name]) => name);

/** @throws {CommandError} for the channel of an event that is never sent */
export function checkEventChannel(channel: string): void {
  const event = /^__keyevent@\d+__:(\w+)$/.exec(channel)?.[1];
  if (event !== undefined && !EVENTS.includes(event))
    throw new CommandError(`ERR the event '${event}' is never sent: the events are ${EVENTS.join(", ")}`);
}

export interface Notification {
  readonly database: number;
  /** The key as Redis clients see it: at full length, and without the internal database prefix. */
  readonly key: string;
  readonly event: string;
}

/**
 * Converts a key change to its notification; `undefined` if `notify-keyspace-events` disables the event.
 * Returns "gap" if changes may have been lost, or if only the shortened form of a very long key is known.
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
