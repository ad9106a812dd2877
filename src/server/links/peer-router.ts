// Routes what arrives on the peer links. Messages for the Redis server, the dashboard and credential rotation
// go to those parts, build names are recorded here, and the rest goes to the core.

import type { MemberId } from "../../base/ids.ts";
import type { Input } from "../../core/machine.ts";
import type { RedisServerMessage } from "../../core/messages/redis-server.ts";
import type { MemberStatus } from "../../core/status.ts";
import type { RedisServerHandle } from "../../redis/redis-server.ts";
import type { DashboardApi } from "../dashboard/dashboard-api.ts";
import type { Driver } from "../driver.ts";
import { BUILD } from "../observability/build.ts";
import type { CredentialRotation } from "../security/credential-rotation.ts";
import type { SlotWatchers } from "../slot-watchers.ts";
import { isForRedisServer, isReport, type PeerLinks } from "./peer-links.ts";

/** The receivers of peer messages, and the links for replying. */
export interface PeerRouterPorts {
  readonly driver: Driver;
  readonly peers: PeerLinks;
  readonly dashboard: DashboardApi;
  readonly rotation: CredentialRotation;
  readonly watchers: SlotWatchers;
  /** `undefined` when the Redis server is disabled. */
  redis(): RedisServerHandle | undefined;
}

/** Delivers peer messages and link changes to the parts of a node. */
export class PeerRouter {
  readonly #self: MemberId;
  readonly #ports: PeerRouterPorts;
  /** The build names of this node and of the connected members. */
  readonly #builds = new Map<MemberId, string>();

  constructor(self: MemberId, ports: PeerRouterPorts) {
    this.#self = self;
    this.#ports = ports;
    this.#builds.set(self, BUILD);
  }

  /** Handles the shell's own peer messages, and feeds the rest to the core. */
  feed(input: Input): void {
    if (input.kind === "peer" && isForRedisServer(input.message)) {
      this.#onRedisMessage(input.from, input.message);
      return;
    }
    if (input.kind === "peer" && input.message.kind === "secrets") {
      this.#ports.rotation.noteSecrets(input.from, input.message.fingerprints);
      return;
    }
    if (input.kind === "peer" && input.message.kind === "about") {
      this.#builds.set(input.from, input.message.build);
      return;
    }
    if (input.kind === "peer" && isReport(input.message)) {
      this.#ports.dashboard.hear(input.from, input.message);
      return;
    }
    this.#ports.driver.feed(input);
    if (input.kind !== "link" || input.path !== "peer") return;
    if (input.isUp) this.#onLinkUp(input.member);
    else this.#onLinkDown(input.member);
  }

  /** Sends to a member or to this node itself; false when that is not possible. */
  tell(member: MemberId, message: RedisServerMessage): boolean {
    if (member !== this.#self) return this.#ports.peers.tell(member, message);
    this.#onRedisMessage(member, message);
    return true;
  }

  /** Returns the members, each with its build name if that is known. */
  withBuilds(members: readonly MemberStatus[]): MemberStatus[] {
    return members.map((member) => {
      const build = this.#builds.get(member.id);
      return build === undefined ? member : { ...member, build };
    });
  }

  #onLinkUp(member: MemberId): void {
    this.#ports.peers.tell(member, { kind: "about", build: BUILD });
    this.#ports.rotation.linkUp(member);
    this.#ports.redis()?.linkUp(member);
  }

  #onLinkDown(member: MemberId): void {
    this.#builds.delete(member);
    this.#ports.watchers.forget(member);
    this.#ports.redis()?.linkDown(member);
  }

  #onRedisMessage(from: MemberId, message: RedisServerMessage): void {
    if (message.kind === "watch") this.tell(from, this.#ports.watchers.take(from, message));
    else this.#ports.redis()?.heard(from, message);
  }
}
