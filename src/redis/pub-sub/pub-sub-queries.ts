// Cluster-wide counts for PUBSUB and PUBLISH (scatter-gather). Outside cluster mode, a client takes the whole
// cluster for one Redis server, and expects them to cover all subscribers. For example, socket.io waits for a
// response from each subscriber that NUMSUB counts. So this node queries the others and adds up their counts.
//
// A node counts as having no subscribers if it does not answer within `ANSWER_MS_MAX`.

import type { MemberId } from "../../base/ids.ts";
import { LISTENED_MAX } from "../../core/messages/limits.ts";
import type { ListenedTo, Listeners, Listening, ShardListeners } from "../../core/messages/redis-server.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import { CommandError } from "../protocol/errors.ts";
import { globOf } from "../protocol/glob.ts";
import { channelBytes, channelText, type PubSub } from "./pub-sub.ts";

/** Timeout for another node's answer. Waiting until that node is declared dead would take too long. */
const ANSWER_MS_MAX = 500;

export interface ListenerPorts {
  readonly pubSub: PubSub;
  /** Returns the reachable members other than this node. */
  others(): readonly MemberId[];
  /** Sends a message to a member. Returns false if the message cannot be sent. */
  tell(member: MemberId, message: Question | Listening): boolean;
}

type Question = Listeners | ShardListeners;
type Query = Pick<Question, "kind" | "of" | "names">;

/** Collects channel and subscriber counts from all nodes, and answers other nodes' queries for them. */
export class PubSubQueries {
  readonly #ports: ListenerPorts;
  /** Pending queries by ID. Each times out after `ANSWER_MS_MAX`. */
  readonly #asked = new Map<number, (answer: Listening | undefined) => void>();
  #lastId = 0;

  constructor(ports: ListenerPorts) {
    this.#ports = ports;
  }

  /** Returns the cluster-wide number of subscribers of each channel, in the order given. */
  async countsOf(channels: readonly Uint8Array[], isSharded: boolean): Promise<readonly number[]> {
    const counts = await this.#queryAll({ kind: kindOf(isSharded), of: "names", names: channels });
    return channels.map((channel) => counts.get(channelText(channel)) ?? 0);
  }

  /** Channels that match the pattern and have at least one subscriber. */
  async channels(pattern: Uint8Array, isSharded: boolean): Promise<readonly string[]> {
    const counts = await this.#queryAll({ kind: kindOf(isSharded), of: "channels", names: [pattern] });
    return [...counts.keys()];
  }

  /** Number of distinct patterns with at least one subscriber. */
  async patternCount(): Promise<number> {
    return (await this.#queryAll({ kind: "listeners", of: "patterns", names: [] })).size;
  }

  /** Counts the subscriptions on the other nodes that a message on the channel would reach. */
  async receiversElsewhere(channel: Uint8Array, isSharded: boolean): Promise<number> {
    // Shard channels have no patterns.
    const query = {
      kind: kindOf(isSharded),
      of: isSharded ? "names" : "receivers",
      names: [channel],
    } as const;
    const asked = this.#ports.others().map((member) => this.#ask(member, query));
    return (await Promise.all(asked)).reduce((sum, answer) => sum + (answer?.items[0]?.count ?? 0), 0);
  }

  /** Handles a query or an answer from another node. */
  heard(member: MemberId, message: Question | Listening): void {
    if (message.kind === "listening") this.#asked.get(message.id)?.(message);
    else this.#ports.tell(member, this.#answerTo(message));
  }

  /** Sums all nodes' subscriber counts. @throws {CommandError} if a node has too many channels to list */
  async #queryAll(query: Query): Promise<ReadonlyMap<string, number>> {
    if (query.names.length > LISTENED_MAX)
      throw new CommandError(
        `ERR PUBSUB accepts at most ${LISTENED_MAX} channels, received ${query.names.length}`,
      );
    const others = this.#ports.others().map((member) => this.#ask(member, query));
    const answers = await Promise.all(others);
    if (answers.some((answer) => answer?.isWhole === false))
      throw new CommandError(
        `ERR PUBSUB cannot answer: a node has more than ${LISTENED_MAX} matching channels or patterns`,
      );
    const items = [this.#listenedTo(query), ...answers.map((answer) => answer?.items ?? [])].flat();
    const counts = new Map<string, number>();
    for (const { name, count } of items) {
      const text = channelText(name);
      counts.set(text, (counts.get(text) ?? 0) + count);
    }
    return counts;
  }

  #ask(member: MemberId, query: Query): Promise<Listening | undefined> {
    return new Promise((resolve) => {
      this.#lastId = (this.#lastId + 1) >>> 0;
      const id = this.#lastId;
      const end = (answer: Listening | undefined): void => {
        clearTimeout(timer);
        this.#asked.delete(id);
        resolve(answer);
      };
      const timer = setTimeout(() => end(undefined), ANSWER_MS_MAX);
      this.#asked.set(id, end);
      if (!this.#ports.tell(member, { id, ...query })) end(undefined);
    });
  }

  #answerTo(query: Question): Listening {
    const all = this.#listenedTo(query);
    const items = all.slice(0, LISTENED_MAX);
    return { kind: "listening", id: query.id, items, isWhole: items.length === all.length };
  }

  /** Answers a query from this node's own subscriptions. */
  #listenedTo({ kind, of, names }: Query): readonly ListenedTo[] {
    const { pubSub } = this.#ports;
    if (of === "patterns") return pubSub.patterns().map((name) => ({ name: channelBytes(name), count: 1 }));
    const isSharded = kind === "shardListeners";
    if (of === "receivers")
      return names.map((name) => ({ name, count: pubSub.receiversOf(channelText(name), isSharded) }));
    const itemOf = (name: string): ListenedTo => ({
      name: channelBytes(name),
      count: isSharded ? pubSub.shardSubscribersOf(name) : pubSub.subscribersOf(name),
    });
    if (of === "names") return [...new Set(names.map(channelText))].map(itemOf);
    const matches = globOf(channelText(names[0] ?? channelBytes("*")));
    return (isSharded ? pubSub.shardChannels() : pubSub.channels()).filter(matches).map(itemOf);
  }
}

function kindOf(isSharded: boolean): Question["kind"] {
  return isSharded ? "shardListeners" : "listeners";
}
