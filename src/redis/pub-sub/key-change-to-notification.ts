// Converts a key change that a node reported into Redis keyspace notifications: database, key and event
// name. Nodes report effects, not commands, so an event has the name of the usual command with that effect.

import { clientKeyOf, databaseOf, isShortenedKey } from "../../base/keys/redis-key-encoding.ts";
import { type CollectionKind, collectionKindOf } from "../../core/collections/collection-format.ts";
import { EFFECT, effectsIn } from "../../core/feeds/write-effects.ts";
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

const MEMBER_REMOVALS: Readonly<Record<CollectionKind, RedisEvent>> = {
  hash: ["hdel", "h"],
  set: ["srem", "s"],
  sortedSet: ["zrem", "z"],
  list: ["lrem", "l"],
};

const EXPIRE: RedisEvent = ["expire", "g"];
const PERSIST: RedisEvent = ["persist", "g"];

const REMOVALS: Readonly<Record<"delete" | "expire" | "evict", RedisEvent>> = {
  delete: ["del", "g"],
  expire: ["expired", "x"],
  evict: ["evicted", "e"],
};

const EVENTS: readonly string[] = [
  ...[WRITES, MEMBER_REMOVALS, REMOVALS].flatMap((events): RedisEvent[] => Object.values(events)),
  EXPIRE,
  PERSIST,
].map(([name]) => name);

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
 * Converts a key change to the notifications that `notify-keyspace-events` enables. Returns "gap" if changes
 * may have been lost, or if only the shortened form of a very long key is known.
 */
export function notificationsOf(item: FeedItem, flags: NotificationFlags): readonly Notification[] | "gap" {
  const { type, key: stored, format, payload: value } = item;
  if (type === "gap") return "gap";
  if (type === "message") return [];
  const all = type === "set" ? eventsOfWrite(item) : [REMOVALS[type]];
  const events = all.filter(([, flag]) => flags.has(flag));
  if (events.length === 0) return [];
  const qualified = isShortenedKey(stored) ? longKeyIn(stored, { format, value }) : stored;
  if (qualified === undefined) return "gap";
  return events.map(([event]) => ({ database: databaseOf(qualified), key: clientKeyOf(qualified), event }));
}

function eventsOfWrite({ format, payload }: FeedItem): readonly RedisEvent[] {
  const bare = bareValue({ format, value: payload });
  const [kind, effects] = [collectionKindOf(bare), effectsIn(bare.value)];
  const has = (effect: number): boolean => (effects & effect) !== 0;
  if (has(EFFECT.keptMembers)) return [has(EFFECT.removedExpiry) ? PERSIST : EXPIRE];
  const write =
    kind !== undefined && has(EFFECT.removedMembers) ? MEMBER_REMOVALS[kind] : WRITES[kind ?? "string"];
  return has(EFFECT.setExpiry) ? [write, EXPIRE] : [write];
}
