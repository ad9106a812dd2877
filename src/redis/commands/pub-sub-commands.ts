// The Pub/Sub commands. (Un)subscribe confirmations are push messages, one per channel, in order.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { CommandError } from "../protocol/errors.ts";
import { checkPattern } from "../protocol/glob.ts";
import { isNotificationChannel, isNotificationPattern } from "../protocol/notification-channels.ts";
import { ManyReplies, PushReply, type Reply } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { checkEventChannel } from "../pub-sub/key-change-to-notification.ts";
import { channelBytes, channelText, PATTERNS_BYTES_MAX, SUBSCRIPTIONS_MAX } from "../pub-sub/pub-sub.ts";
import { maySeeChannel } from "../session/authorization.ts";
import { type Session, subscriptionCount } from "../session/session.ts";

/**
 * For each subscribe command: the `PubSub` method that it calls, and a function that tells whether a channel
 * or pattern asks for keyspace notifications.
 */
const SUBSCRIBING = {
  subscribe: { method: "subscribe", wantsNotifications: isNotificationChannel },
  psubscribe: { method: "subscribePattern", wantsNotifications: isNotificationPattern },
  ssubscribe: { method: "subscribeShard", wantsNotifications: (): boolean => false },
} as const;

/** For each unsubscribe command: its `PubSub` method, and the session field with the subscriptions. */
const UNSUBSCRIBING = {
  unsubscribe: { method: "unsubscribe", own: "channels" },
  punsubscribe: { method: "unsubscribePattern", own: "patterns" },
  sunsubscribe: { method: "unsubscribeShard", own: "shardChannels" },
} as const;

/**
 * Builds the reply to one subscribe or unsubscribe, with the connection's number of subscriptions. As in
 * Redis, shard channels have a separate count.
 */
function confirmation(kind: string, channel: string | null, session: Session): Reply {
  const { channels, patterns, shardChannels } = session;
  const isSharded = kind === "ssubscribe" || kind === "sunsubscribe";
  const count = isSharded ? shardChannels.size : channels.size + patterns.size;
  return new PushReply([kind, channel === null ? null : channelBytes(channel), count]);
}

/** @throws {CommandError} in cluster mode, if the shard channels are in several slots */
function checkOneSlot(call: Call, { services }: Context): void {
  if (services.isCluster && new Set(call.args.slice(1).map((name) => slotOfKey(name.toString()))).size > 1)
    throw new CommandError("CROSSSLOT Keys in request don't hash to the same slot");
}

function subscribing(kind: keyof typeof SUBSCRIBING): Handler {
  const { method, wantsNotifications } = SUBSCRIBING[kind];
  return (call, context) => {
    const { session, services } = context;
    call.args.slice(1).forEach(checkPattern);
    if (kind === "ssubscribe") checkOneSlot(call, context);
    const names = call.args.slice(1).map(channelText);
    if (kind === "subscribe") names.forEach(checkEventChannel);
    if (subscriptionCount(session) + names.length > SUBSCRIPTIONS_MAX)
      throw new CommandError(`ERR a connection may have at most ${SUBSCRIPTIONS_MAX} subscriptions`);
    const bytes = names.reduce((sum, { length }) => sum + length, session.patternsBytes);
    if (kind === "psubscribe" && bytes > PATTERNS_BYTES_MAX)
      throw new CommandError(
        `ERR a connection's patterns may have at most ${PATTERNS_BYTES_MAX} bytes together`,
      );
    const subscribeAll = (): readonly Reply[] =>
      names.map((name) => {
        services.pubSub[method](session, name);
        return confirmation(kind, name, session);
      });
    if (!names.some(wantsNotifications)) return new ManyReplies(subscribeAll());
    // Subscribe only once this node is receiving the cluster's key changes. Push the confirmations in the
    // same tick as subscribing, so that no notification reaches the client before them.
    return services.notifications.start().then(() => {
      const isConnected = services.session(session.id) !== undefined;
      if (isConnected) for (const reply of subscribeAll()) session.push(reply);
      return new ManyReplies([]);
    });
  };
}

function unsubscribing(kind: keyof typeof UNSUBSCRIBING): Handler {
  const { method, own } = UNSUBSCRIBING[kind];
  return (call, context) => {
    const { session, services } = context;
    if (kind === "sunsubscribe") checkOneSlot(call, context);
    const names = call.count > 1 ? call.args.slice(1).map(channelText) : [...session[own]];
    if (names.length === 0) return confirmation(kind, null, session);
    const replies = names.map((name) => {
      services.pubSub[method](session, name);
      return confirmation(kind, name, session);
    });
    return new ManyReplies(replies);
  };
}

function publishing(isSharded: boolean): Handler {
  return (call, { services }) => {
    const channel = call.args[1]!;
    checkPattern(channel);
    // The question goes first, because a subscriber may leave as soon as it has the message.
    const elsewhere = services.listeners.receiversElsewhere(channel, isSharded);
    const here = services.pubSub.publish(channel, call.args[2]!, isSharded);
    return elsewhere.then((count) => count + here);
  };
}

function listingChannels(isSharded: boolean): Handler {
  return async (call, { services, session }) => {
    const pattern = call.args[2] ?? Buffer.from("*");
    checkPattern(pattern);
    const list = new ReplyList();
    for (const channel of (await services.listeners.channels(pattern, isSharded)).map(channelBytes))
      if (maySeeChannel(session.access?.grants, channel)) list.add(channel);
    return list.items;
  };
}

function countingSubscribers(isSharded: boolean): Handler {
  return async (call, { services }) => {
    const names = call.args.slice(2);
    const counts = await services.listeners.countsOf(names, isSharded);
    return names.flatMap((name, index) => [name, counts[index]!]);
  };
}

export const PUB_SUB_COMMANDS: Readonly<Record<string, Handler>> = {
  subscribe: subscribing("subscribe"),
  psubscribe: subscribing("psubscribe"),
  ssubscribe: subscribing("ssubscribe"),
  unsubscribe: unsubscribing("unsubscribe"),
  punsubscribe: unsubscribing("punsubscribe"),
  sunsubscribe: unsubscribing("sunsubscribe"),
  publish: publishing(false),
  spublish: publishing(true),
  "pubsub|channels": listingChannels(false),
  "pubsub|shardchannels": listingChannels(true),
  "pubsub|numpat": (_call, { services }) => services.listeners.patternCount(),
  "pubsub|numsub": countingSubscribers(false),
  "pubsub|shardnumsub": countingSubscribers(true),
};
