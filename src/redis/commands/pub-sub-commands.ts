// The Pub/Sub commands. (Un)subscribe confirmations are push messages, one per channel, in order.

import type { Handler } from "../command-context.ts";
import { CommandError } from "../protocol/errors.ts";
import { checkPattern, globPrefix } from "../protocol/glob.ts";
import { ManyReplies, PushReply, type Reply } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { channelBytes, channelText, PATTERNS_BYTES_MAX, SUBSCRIPTIONS_MAX } from "../pub-sub.ts";
import { type Session, subscriptionCount } from "../session.ts";

function confirmation(kind: string, channel: string | null, session: Session): Reply {
  return new PushReply([kind, channel === null ? null : channelBytes(channel), subscriptionCount(session)]);
}

/** Channel prefixes of Redis' keyspace notifications. */
const KEY_EVENTS = ["__keyspace@", "__keyevent@"];

/**
 * Keyspace notifications are not supported. Refusing the subscription keeps a client from waiting forever for
 * an expiry event. Patterns such as `__key*__:*` are refused too; `*` is allowed, since it also matches other
 * channels.
 */
function refuseKeyEvents(name: string, isPattern: boolean): void {
  const start = isPattern ? globPrefix(name) : name;
  const isMatch = (channel: string) =>
    start.startsWith(channel) || (isPattern && start.startsWith("__key") && channel.startsWith(start));
  if (KEY_EVENTS.some(isMatch))
    throw new CommandError("ERR keyspace events are not supported: nothing would ever come on this channel");
}

function subscribing(kind: "subscribe" | "psubscribe"): Handler {
  return (call, { session, services: { pubSub } }) => {
    call.args.slice(1).forEach(checkPattern);
    const names = call.args.slice(1).map(channelText);
    for (const name of names) refuseKeyEvents(name, kind === "psubscribe");
    if (subscriptionCount(session) + names.length > SUBSCRIPTIONS_MAX)
      throw new CommandError(`ERR a connection may have at most ${SUBSCRIPTIONS_MAX} subscriptions`);
    const bytes = names.reduce((sum, { length }) => sum + length, session.patternsBytes);
    if (kind === "psubscribe" && bytes > PATTERNS_BYTES_MAX)
      throw new CommandError(
        `ERR a connection's patterns may have at most ${PATTERNS_BYTES_MAX} bytes together`,
      );
    const replies = names.map((name) => {
      if (kind === "subscribe") pubSub.subscribe(session, name);
      else pubSub.subscribePattern(session, name);
      return confirmation(kind, name, session);
    });
    return new ManyReplies(replies);
  };
}

function unsubscribing(kind: "unsubscribe" | "punsubscribe"): Handler {
  return (call, { session, services: { pubSub } }) => {
    const own = kind === "unsubscribe" ? session.channels : session.patterns;
    const names = call.count > 1 ? call.args.slice(1).map(channelText) : [...own];
    if (names.length === 0) return confirmation(kind, null, session);
    const replies = names.map((name) => {
      if (kind === "unsubscribe") pubSub.unsubscribe(session, name);
      else pubSub.unsubscribePattern(session, name);
      return confirmation(kind, name, session);
    });
    return new ManyReplies(replies);
  };
}

const publish: Handler = (call, { services }) => {
  const channel = call.args[1]!;
  checkPattern(channel);
  return services.pubSub.publish(channel, call.args[2]!);
};

const channels: Handler = async (call, { services }) => {
  const pattern = call.args[2] ?? Buffer.from("*");
  checkPattern(pattern);
  const list = new ReplyList();
  for (const channel of await services.listeners.channels(pattern)) list.add(channelBytes(channel));
  return list.items;
};

const numsub: Handler = async (call, { services }) => {
  const names = call.args.slice(2);
  const counts = await services.listeners.countsOf(names);
  return names.flatMap((name, index) => [name, counts[index]!]);
};

export const PUB_SUB_COMMANDS: Readonly<Record<string, Handler>> = {
  subscribe: subscribing("subscribe"),
  psubscribe: subscribing("psubscribe"),
  unsubscribe: unsubscribing("unsubscribe"),
  punsubscribe: unsubscribing("punsubscribe"),
  publish,
  "pubsub|channels": channels,
  "pubsub|numpat": (_call, { services }) => services.listeners.patternCount(),
  "pubsub|numsub": numsub,
};
