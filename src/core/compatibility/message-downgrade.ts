// Backward compatibility: strips entry metadata (such as tags) from messages to older nodes and clients,
// which would take it for part of the value, and adapts key scans and the change log to them.

import { isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import { DATABASES, FOLLOW_RULES, HASH_ORDER, LOADS, VERSION_LANES } from "../messages/capabilities.ts";
import type { Message } from "../messages/message.ts";
import type { FollowReply, GetReply, ScanReply } from "../messages/replies.ts";
import type { Entry } from "../messages/values.ts";
import { inKeyOrder } from "../read/hash-cursor.ts";
import { asHeldWithoutMetadata, bareValue, freshUntil, hasMetadata } from "../shared/entry-metadata.ts";

interface Link {
  readonly remote: { readonly capabilities: readonly string[] };
}

/** Downgrades the message for the peer if needed; otherwise returns the same object. */
export function downgradeFor<M extends Message>({ remote }: Link, message: M): M {
  if (
    message.kind === "forward" &&
    message.request.kind === "scan" &&
    !remote.capabilities.includes(HASH_ORDER)
  )
    return { ...message, request: { ...message.request, after: inKeyOrder(message.request.after) } };
  if (message.kind === "pong" && message.lane !== undefined && !remote.capabilities.includes(VERSION_LANES)) {
    const { lane: _, ...pong } = message;
    return pong as M;
  }
  if (message.kind === "followed" && !remote.capabilities.includes(FOLLOW_RULES))
    return withoutRules(message) as M;
  if (!carriesMetadata(message) || remote.capabilities.includes(LOADS)) return message;
  return withoutMetadata(message) as M;
}

/** Hides internal keys (numbered Redis databases, long keys) from clients too old to decode their names. */
export function downgradeScan({ remote }: Link, reply: ScanReply): ScanReply {
  if (remote.capabilities.includes(DATABASES)) return reply;
  return { ...reply, keys: reply.keys.filter((key) => !isReservedKey(key)) };
}

/** After an invalidation, a near cache that cannot apply its rule must distrust all its entries. */
function withoutRules(reply: FollowReply): FollowReply {
  const { invalidated, ...rest } = reply;
  return invalidated === undefined ? reply : { ...rest, status: "lost" };
}

function carriesMetadata(message: Message): boolean {
  switch (message.kind) {
    case "got":
      return hasMetadata(message.format, message.value);
    case "forwarded":
      return carriesMetadata(message.reply);
    case "replicate":
    case "readReply":
      return message.entry !== undefined && entryHasMetadata(message.entry);
    case "pulled":
      return message.entries.some(entryHasMetadata);
    default:
      return false;
  }
}

function withoutMetadata(message: Message): Message {
  switch (message.kind) {
    case "got":
      return replyWithoutMetadata(message);
    case "forwarded":
      return { ...message, reply: withoutMetadata(message.reply) as typeof message.reply };
    case "replicate":
      return { ...message, entry: asHeldWithoutMetadata(message.entry) };
    case "readReply":
      return { ...message, entry: message.entry && asHeldWithoutMetadata(message.entry) };
    case "pulled":
      return { ...message, entries: message.entries.map(asHeldWithoutMetadata) };
    default:
      return message;
  }
}

/** Strips the entry metadata, such as tags, from a read reply. The reply must contain a value. */
export function replyWithoutMetadata(reply: GetReply): GetReply {
  if (!hasMetadata(reply.format, reply.value)) return reply;
  return { ...bareValue(reply), expiresAt: reply.expiresAt === 0 ? 0 : freshUntil(reply) };
}

function entryHasMetadata({ format, value }: Entry): boolean {
  return hasMetadata(format, value);
}
