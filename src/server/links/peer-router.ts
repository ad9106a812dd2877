// Routes messages from other nodes to the Redis server, the dashboard, credential rotation or the node's
// state machine. The router itself records which release and commit (build name) each node runs.

import { isUtf8 } from "node:buffer";
import type { MemberId } from "../../base/ids.ts";
import type { Subscribers } from "../../core/feeds/pub-sub-channels.ts";
import type { Publish, RedisServerMessage } from "../../core/messages/redis-server.ts";
import type { PollRequest } from "../../core/messages/subscriptions.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import type { Input } from "../../core/state-machine.ts";
import type { MemberStatus } from "../../core/status.ts";
import { REDIS_CLIENT_HANDLE } from "../../redis/contract/internal-client-id.ts";
import type { RedisServerHandle } from "../../redis/redis-server.ts";
import type { DashboardApi } from "../dashboard/dashboard-api.ts";
import { BUILD } from "../observability/build-version.ts";
import type { LayoutMonitor } from "../observability/layout-monitor.ts";
import type { CredentialRotation } from "../security/credential-rotation.ts";
import type { SlotWatchers } from "../slot-change-notifications.ts";
import type { Driver } from "../state-machine-driver.ts";
import { isForRedisServer, isReport, type PeerLinks } from "./peer-links.ts";

export interface PeerRouterPorts {
  readonly driver: Driver;
  readonly peers: PeerLinks;
  readonly dashboard: DashboardApi;
  readonly rotation: CredentialRotation;
  readonly layout: LayoutMonitor;
  /** This node's memory budget. */
  readonly memoryBytes: number;
  readonly watchers: SlotWatchers;
  readonly subscribers: Subscribers | undefined;
  /** `undefined` when the Redis server is disabled. */
  redis(): RedisServerHandle | undefined;
}

/** Delivers peer messages and link changes to the parts of a node. */
export class PeerRouter {
  readonly #self: MemberId;
  readonly #ports: PeerRouterPorts;
  /** The release and commit that this node and each connected member run. */
  readonly #builds = new Map<MemberId, string>();

  constructor(self: MemberId, ports: PeerRouterPorts) {
    this.#self = self;
    this.#ports = ports;
    this.#builds.set(self, BUILD);
  }

  /** Routes an input from another node. The state machine gets all inputs that no other component handles. */
  feed(input: Input): void {
    const { driver, rotation, dashboard } = this.#ports;
    if (input.kind === "peer") {
      const { from, message } = input;
      if (isForRedisServer(message)) this.#onRedisMessage(from, message);
      else if (message.kind === "secrets") rotation.noteSecrets(from, message.fingerprints);
      else if (message.kind === "buildInfo") this.#builds.set(from, message.build);
      else if (message.kind === "memoryInfo") this.#ports.layout.noteMemory(from, message.bytes);
      else if (isReport(message)) dashboard.onPeerMessage(from, message);
      else driver.feed(input);
      return;
    }
    driver.feed(input);
    if (input.kind !== "link" || input.path !== "peer") return;
    if (input.isUp) this.#onLinkUp(input.member);
    else this.#onLinkDown(input.member);
  }

  /** Sends a message for the Redis server to a node, which may be this one. Returns false if it cannot. */
  tell(member: MemberId, message: RedisServerMessage | PollRequest): boolean {
    if (member !== this.#self) return this.#ports.peers.tell(member, message);
    if (message.kind === "poll")
      this.#ports.driver.feed({ kind: "client", client: REDIS_CLIENT_HANDLE, request: message });
    else this.#onRedisMessage(member, message);
    return true;
  }

  /** Returns the members, each with the release and commit that it runs, if known. */
  withBuilds(members: readonly MemberStatus[]): MemberStatus[] {
    return members.map((member) => {
      const build = this.#builds.get(member.id);
      return build === undefined ? member : { ...member, build };
    });
  }

  #onLinkUp(member: MemberId): void {
    this.#ports.peers.tell(member, { kind: "buildInfo", build: BUILD });
    this.#ports.peers.tell(member, { kind: "memoryInfo", bytes: this.#ports.memoryBytes });
    this.#ports.rotation.linkUp(member);
    this.#ports.redis()?.linkUp(member);
  }

  #onLinkDown(member: MemberId): void {
    this.#builds.delete(member);
    this.#ports.layout.forget(member);
    this.#ports.watchers.forget(member);
    this.#ports.redis()?.linkDown(member);
  }

  #onRedisMessage(from: MemberId, message: RedisServerMessage): void {
    if (message.kind === "trackSlots") this.tell(from, this.#ports.watchers.take(from, message));
    else if (message.kind === "publish") this.#onPublish(from, message);
    else this.#ports.redis()?.handleMessage(from, message);
  }

  /**
   * Delivers a Redis client's PUBLISH message to this node's Redis and SDK subscribers. If the client is
   * connected to this node, the Redis subscribers have the message already.
   */
  #onPublish(from: MemberId, message: Publish): void {
    const { driver, redis, subscribers } = this.#ports;
    const { channel: name, payload } = message;
    if (from !== this.#self) redis()?.handleMessage(from, message);
    if (subscribers === undefined || subscribers.isEmpty || !isUtf8(name)) return;
    const channel = Buffer.from(name).toString();
    if (subscribers.countOf(channel) === 0) return;
    const format = isUtf8(payload) ? VALUE_FORMAT.text : VALUE_FORMAT.bytes;
    driver.feed({ kind: "message", channel, format, payload });
  }
}
