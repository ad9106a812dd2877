// Keyspace notifications: publishes the key changes of the whole cluster to this node's Redis clients, on the
// channels `__keyspace@DB__:KEY` and `__keyevent@DB__:EVENT`.
//
// While a client subscribes to such a channel, this node follows the feeds of all members, as the SDK's
// `watch` does (`core/feeds/follower.ts`). Without such a client it sends nothing and has no timer. Redis has
// no notification for a gap, so gaps go to a channel of their own.

import { mayUseKey } from "../base/acl-grants.ts";
import type { MemberId } from "../base/ids.ts";
import { EVENTS } from "../core/capabilities.ts";
import type { ClusterView } from "../core/cluster/cluster-view.ts";
import { type Addressee, FOLLOWER_TICK_MS, Follower, type Poll } from "../core/feeds/follower.ts";
import type { FeedItem, PollReply, PollRequest } from "../core/messages/feeds.ts";
import { clearInterval, clearTimeout, queueMicrotask, setInterval, setTimeout } from "../io/timers.ts";
import { notificationOf } from "./notification.ts";
import { GAP_CHANNEL, NotificationFlags } from "./notification-channels.ts";
import { CommandError } from "./protocol/errors.ts";
import type { PubSub } from "./pub-sub.ts";
import type { Session } from "./session.ts";

/** How long SUBSCRIBE waits for the feeds to open. After that it is confirmed, and a gap follows. */
const OPEN_MS_MAX = 2_000;

export interface NotificationPorts {
  readonly view: ClusterView;
  readonly pubSub: PubSub;
  /** Sends to a member or to this node. Returns false if the request cannot be sent. */
  send(member: MemberId, request: PollRequest): boolean;
  /** Above every feed number of this node's previous process. */
  readonly firstFeed: number;
}

interface Asked {
  readonly member: MemberId;
  end(reply: PollReply | undefined): void;
}

export class KeyspaceNotifications {
  readonly flags = new NotificationFlags();
  readonly #ports: NotificationPorts;
  readonly #asked = new Map<number, Asked>();
  /** Resumes the SUBSCRIBE commands that wait for the feeds to open. */
  readonly #waiting = new Set<() => void>();
  #follower: Follower | undefined;
  #isOpen = false;
  #timer: NodeJS.Timeout | undefined;
  #lastId = 0;
  #lastFeed: number;

  constructor(ports: NotificationPorts) {
    this.#ports = ports;
    this.#lastFeed = ports.firstFeed;
  }

  /**
   * Starts following the cluster if needed, and resolves once later changes are reported. The caller must
   * then subscribe at once, or following stops again.
   *
   * @throws {CommandError} while a ring member runs an older version
   */
  async start(): Promise<void> {
    const { view } = this.#ports;
    if (!view.allSupport(EVENTS)) {
      const older = view.lacking(EVENTS).join(", ");
      throw new CommandError(`ERR keyspace notifications need these nodes to be upgraded: ${older}`);
    }
    if (this.#isOpen) return;
    await new Promise<void>((resolve) => {
      const resume = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(resume);
        resolve();
      };
      const timer = setTimeout(() => {
        this.#follower?.markLate();
        resume();
      }, OPEN_MS_MAX);
      this.#waiting.add(resume);
      if (this.#follower === undefined) this.#follow();
    });
  }

  heard(member: MemberId, reply: PollReply): void {
    const asked = this.#asked.get(reply.id);
    if (asked?.member === member) asked.end(reply);
  }

  /** Fails the polls to a member that has disconnected. */
  linkDown(member: MemberId): void {
    for (const asked of [...this.#asked.values()]) if (asked.member === member) asked.end(undefined);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#follower?.stop();
    this.#follower = undefined;
    this.#isOpen = false;
    for (const resume of this.#waiting) resume();
  }

  #follow(): void {
    const { view, pubSub } = this.#ports;
    const follower = new Follower(
      { type: "keyspace", name: "" },
      {
        ring: () => view.ring,
        isHealthy: (member) => view.isUsable(member) && view.mayBeInSync(member),
        nextFeed: () => ++this.#lastFeed,
        ask: (...question) => this.#ask(...question),
      },
      {
        opened: () => {
          this.#isOpen = true;
          for (const resume of this.#waiting) resume();
        },
        items: (items) => {
          for (const item of items) this.#publish(item);
        },
        // An older build has joined. The follower opens its feeds again after the upgrade, with a gap.
        refused: () => {},
      },
    );
    this.#follower = follower;
    this.#timer = setInterval(() => {
      if (!pubSub.hasNotificationSubscribers && this.#waiting.size === 0) this.stop();
      else if (view.allSupport(EVENTS)) follower.tick();
    }, FOLLOWER_TICK_MS);
    follower.tick();
  }

  #ask(
    { member, timeoutMs }: Addressee,
    poll: Poll,
    then: (reply: PollReply | undefined) => void,
  ): () => void {
    this.#lastId = (this.#lastId + 1) >>> 0;
    const id = this.#lastId;
    const cancel = (): void => {
      clearTimeout(timer);
      this.#asked.delete(id);
    };
    const end = (reply: PollReply | undefined): void => {
      cancel();
      // This node answers its own polls synchronously, which a follower does not expect.
      queueMicrotask(() => then(reply));
    };
    const timer = setTimeout(() => end(undefined), timeoutMs);
    this.#asked.set(id, { member, end });
    if (!this.#ports.send(member, { ...poll, id })) end(undefined);
    return cancel;
  }

  #publish(item: FeedItem): void {
    const { pubSub } = this.#ports;
    const notification = notificationOf(item, this.flags);
    if (notification === undefined) return;
    if (notification === "gap") {
      pubSub.notify(Buffer.from(GAP_CHANNEL), Buffer.alloc(0), () => true);
      return;
    }
    const { database, key, event } = notification;
    const mayRead = ({ access }: Session): boolean =>
      access !== undefined && mayUseKey(access.grants, "read", key);
    if (this.flags.has("K"))
      pubSub.notify(Buffer.from(`__keyspace@${database}__:${key}`), Buffer.from(event), mayRead);
    if (this.flags.has("E"))
      pubSub.notify(Buffer.from(`__keyevent@${database}__:${event}`), Buffer.from(key), mayRead);
  }
}
