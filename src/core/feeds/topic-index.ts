// Finds the subscriptions (feeds) that match a key or a pub/sub channel. A lookup costs one map access for
// the name, plus one for each distinct prefix length, however many subscriptions there are.

import { namesOf } from "../../base/keys/nested-names.ts";
import { isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import type { Topic } from "../messages/subscriptions.ts";
import { isRecordKey } from "../store/entry.ts";

const NONE: ReadonlySet<never> = new Set();

export class TopicIndex<Feed extends { readonly plan: Topic }> {
  /** All subscriptions to key changes, as opposed to pub/sub channels. */
  readonly watching = new Set<Feed>();
  readonly #byName: Record<Topic["type"], Map<string, Set<Feed>>> = {
    key: new Map(),
    prefix: new Map(),
    keyspace: new Map(),
    channel: new Map(),
  };
  /** The number of key-prefix subscriptions for each prefix length. */
  readonly #lengths = new Map<number, number>();

  add(feed: Feed): void {
    const { type, name } = feed.plan;
    const feeds = this.#byName[type].get(name) ?? new Set();
    this.#byName[type].set(name, feeds.add(feed));
    if (type !== "channel") this.watching.add(feed);
    if (type === "prefix") this.#countLength(name.length, 1);
  }

  /** Removes a subscription, which must have been added before. */
  delete(feed: Feed): void {
    const { type, name } = feed.plan;
    const feeds = this.#byName[type].get(name);
    feeds?.delete(feed);
    if (feeds?.size === 0) this.#byName[type].delete(name);
    this.watching.delete(feed);
    if (type === "prefix") this.#countLength(name.length, -1);
  }

  get hasChannels(): boolean {
    return this.#byName.channel.size > 0;
  }

  /** The pub/sub channels that have a subscriber. */
  channels(): readonly string[] {
    return [...this.#byName.channel.keys()];
  }

  ofChannel(channel: string): ReadonlySet<Feed> {
    return this.#byName.channel.get(channel) ?? NONE;
  }

  /**
   * The subscriptions that match the key, without repeats. The internal keys that store a transaction's state
   * match none. Keys reserved for the Redis server match only `keyspace` subscriptions.
   */
  ofKey(key: string): readonly Feed[] {
    if (isRecordKey(key)) return [];
    const { key: keys, prefix: prefixes, keyspace } = this.#byName;
    const feeds = [...(keyspace.get("") ?? NONE)];
    if (isReservedKey(key)) return feeds;
    for (const feed of keys.get(key) ?? NONE) feeds.push(feed);
    const names = namesOf(key);
    for (const length of this.#lengths.keys()) {
      const starts = names.filter((name) => length <= name.length).map((name) => name.slice(0, length));
      for (const start of new Set(starts)) for (const feed of prefixes.get(start) ?? NONE) feeds.push(feed);
    }
    return feeds;
  }

  #countLength(length: number, by: number): void {
    const count = (this.#lengths.get(length) ?? 0) + by;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }
}
