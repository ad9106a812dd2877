// Pub/Sub: this node's subscriptions, and the broadcast of messages to the other nodes. Delivery is at most
// once, as in Redis: a message is neither stored nor resent, so a disconnected client or an unreachable node
// misses it.
//
// Shard channels (SSUBSCRIBE) are a separate namespace without patterns. Their messages are broadcast too,
// because a client may subscribe on any node.

import type { Subscribers } from "../../core/feeds/pub-sub-channels.ts";
import type { Publish, ShardPublish } from "../../core/messages/redis-server.ts";
import { type Glob, globOf } from "../protocol/glob.ts";
import { isNotificationChannel, isNotificationPattern } from "../protocol/notification-channels.ts";
import { PushReply } from "../protocol/reply.ts";
import { byteText } from "../protocol/values.ts";
import type { Session } from "../session/session.ts";

/** Limit on the channel and pattern subscriptions of one connection; more are refused. */
export const SUBSCRIPTIONS_MAX = 10_000;

/**
 * Limit on the total size of one connection's PSUBSCRIBE patterns: room for a thousand ordinary ones. Every
 * message is matched against every pattern, which at this limit can block the node for up to 0.3 s.
 */
export const PATTERNS_BYTES_MAX = 64 * 1024;

/**
 * Limit on the work of matching one keyspace notification for one connection: the size of its patterns times
 * the size of the channel name. Only channels named after a key of over 1,024 bytes can exceed it.
 */
const MATCH_COST_MAX = PATTERNS_BYTES_MAX * 1_100;

/** Channel names are kept as Latin-1 text, because they need not be UTF-8. */
export function channelText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

export function channelBytes(channel: string): Buffer {
  return Buffer.from(channel, "latin1");
}

/** Keeps this node's channel and pattern subscriptions, and delivers messages to them. */
export class PubSub {
  readonly #channels = new Map<string, Set<Session>>();
  readonly #patterns = new Map<string, Set<Session>>();
  /** The compiled matcher of each pattern. */
  readonly #globs = new Map<string, Glob>();
  readonly #shardChannels = new Map<string, Set<Session>>();
  /** The subscribed channels that carry keyspace notifications. */
  readonly #notifiedChannels = new Set<string>();
  /** The subscribed patterns that ask for keyspace notifications. */
  readonly #notifiedPatterns = new Set<string>();
  readonly #broadcast: (message: Publish | ShardPublish) => void;
  readonly sdk: Subscribers | undefined;

  /**
   * @param broadcast Sends a message to all other nodes and to this node's SDK clients, best effort.
   * @param sdk The subscriptions of this node's SDK clients. PUBLISH and PUBSUB count them too.
   */
  constructor(broadcast: (message: Publish | ShardPublish) => void, sdk?: Subscribers) {
    this.#broadcast = broadcast;
    this.sdk = sdk;
  }

  /** Publishes a message cluster-wide. Returns the number of receivers on this node. */
  publish(channel: Uint8Array, payload: Uint8Array, isSharded = false): number {
    this.#broadcast({ kind: isSharded ? "shardPublish" : "publish", channel, payload });
    if (isSharded) return this.deliverSharded(channel, payload);
    return this.deliver(channel, payload) + this.#sdkSubscribersOf(channel);
  }

  /** Delivers a message to this node's subscribers of a shard channel, and returns their number. */
  deliverSharded(channel: Uint8Array, payload: Uint8Array): number {
    const sessions = [...(this.#shardChannels.get(channelText(channel)) ?? [])];
    const message = new PushReply(["smessage", channel, payload]);
    for (const session of sessions) session.push(message);
    return sessions.length;
  }

  get hasNotificationSubscribers(): boolean {
    return this.#notifiedChannels.size + this.#notifiedPatterns.size > 0;
  }

  /**
   * Delivers a keyspace notification to this node's subscribers for which `maySee` returns true. Returns
   * false if it skipped a connection whose patterns would take too long to match against the channel name.
   */
  notify(channel: Uint8Array, payload: Uint8Array, maySee: (session: Session) => boolean): boolean {
    let isComplete = true;

    const name = channelText(channel);
    for (const session of this.#channels.get(name) ?? [])
      if (maySee(session)) session.push(new PushReply(["message", channel, payload]));
    for (const pattern of this.#notifiedPatterns) {
      const entitled = [...(this.#patterns.get(pattern) ?? [])].filter(maySee);
      const served = entitled.filter(({ patternsBytes }) => patternsBytes * name.length <= MATCH_COST_MAX);
      if (served.length < entitled.length) isComplete = false;
      if (served.length === 0 || this.#globs.get(pattern)?.(name) !== true) continue;
      const reply = new PushReply(["pmessage", channelBytes(pattern), channel, payload]);
      for (const session of served) session.push(reply);
    }
    return isComplete;
  }

  /** Delivers a message to this node's subscribed Redis clients. Returns the number of deliveries. */
  deliver(channel: Uint8Array, payload: Uint8Array): number {
    const name = channelText(channel);
    let receivers = 0;
    const message = new PushReply(["message", channel, payload]);
    for (const session of this.#channels.get(name) ?? []) {
      session.push(message);
      receivers++;
    }
    for (const [pattern, sessions] of this.#patterns) {
      if (this.#globs.get(pattern)?.(name) !== true) continue;
      const match = new PushReply(["pmessage", channelBytes(pattern), channel, payload]);
      for (const session of sessions) {
        session.push(match);
        receivers++;
      }
    }
    return receivers;
  }

  /** Counts this node's channel and pattern subscriptions that a message on the channel would reach. */
  receiversOf(channel: string, isSharded: boolean): number {
    if (isSharded) return this.shardSubscribersOf(channel);
    const patterns = [...this.#patterns].filter(([pattern]) => this.#globs.get(pattern)?.(channel) === true);
    return this.subscribersOf(channel) + patterns.reduce((sum, [, sessions]) => sum + sessions.size, 0);
  }

  subscribe(session: Session, channel: string): void {
    session.channels.add(channel);
    join(this.#channels, channel, session);
    if (isNotificationChannel(channel)) this.#notifiedChannels.add(channel);
  }

  unsubscribe(session: Session, channel: string): void {
    session.channels.delete(channel);
    part(this.#channels, channel, session);
    if (!this.#channels.has(channel)) this.#notifiedChannels.delete(channel);
  }

  subscribeShard(session: Session, channel: string): void {
    session.shardChannels.add(channel);
    join(this.#shardChannels, channel, session);
  }

  unsubscribeShard(session: Session, channel: string): void {
    session.shardChannels.delete(channel);
    part(this.#shardChannels, channel, session);
  }

  subscribePattern(session: Session, pattern: string): void {
    if (session.patterns.has(pattern)) return;
    session.patterns.add(pattern);
    session.patternsBytes += pattern.length;
    if (!this.#globs.has(pattern)) this.#globs.set(pattern, globOf(pattern));
    join(this.#patterns, pattern, session);
    if (isNotificationPattern(pattern)) this.#notifiedPatterns.add(pattern);
  }

  unsubscribePattern(session: Session, pattern: string): void {
    if (!session.patterns.delete(pattern)) return;
    session.patternsBytes -= pattern.length;
    part(this.#patterns, pattern, session);
    if (this.#patterns.has(pattern)) return;
    this.#globs.delete(pattern);
    this.#notifiedPatterns.delete(pattern);
  }

  /** Removes all subscriptions of a connection that was closed or reset. */
  forget(session: Session): void {
    for (const channel of [...session.channels]) this.unsubscribe(session, channel);
    for (const pattern of [...session.patterns]) this.unsubscribePattern(session, pattern);
    for (const channel of [...session.shardChannels]) this.unsubscribeShard(session, channel);
  }

  /** Channels with a subscriber on this node. */
  channels(): readonly string[] {
    return [...new Set([...this.#channels.keys(), ...(this.sdk?.channels() ?? []).map(byteText)])];
  }

  subscribersOf(channel: string): number {
    return (this.#channels.get(channel)?.size ?? 0) + this.#sdkSubscribersOf(channelBytes(channel));
  }

  /** Shard channels with a subscriber on this node. */
  shardChannels(): readonly string[] {
    return [...this.#shardChannels.keys()];
  }

  shardSubscribersOf(channel: string): number {
    return this.#shardChannels.get(channel)?.size ?? 0;
  }

  /** Patterns with a subscriber on this node. */
  patterns(): readonly string[] {
    return [...this.#patterns.keys()];
  }

  #sdkSubscribersOf(channel: Uint8Array): number {
    return this.sdk?.isEmpty === false ? this.sdk.countOf(Buffer.from(channel).toString()) : 0;
  }
}

function join(map: Map<string, Set<Session>>, name: string, session: Session): void {
  const sessions = map.get(name);
  if (sessions === undefined) map.set(name, new Set([session]));
  else sessions.add(session);
}

function part(map: Map<string, Set<Session>>, name: string, session: Session): void {
  const sessions = map.get(name);
  sessions?.delete(session);
  if (sessions?.size === 0) map.delete(name);
}
