// Routes client traffic within a node. Requests go to the node's state machine, except requests to write a
// snapshot. Each reply goes back to where its request came from: a client connection, the Redis server or the
// dashboard.

import type { ClientReply, CommandReply } from "../../core/messages/replies.ts";
import type { ReplySize } from "../../core/read/reply-size.ts";
import type { ClientHandle, Input } from "../../core/state-machine.ts";
import { readNow } from "../../io/time/clock.ts";
import { REDIS_CLIENT_HANDLE } from "../../redis/contract/internal-client-id.ts";
import type { RedisServerHandle } from "../../redis/redis-server.ts";
import type { DashboardApi } from "../dashboard/dashboard-api.ts";
import { DASHBOARD_HANDLE } from "../dashboard/key-lookup.ts";
import type { Snapshots } from "../snapshots.ts";
import type { Driver, PublishEffect } from "../state-machine-driver.ts";
import type { ClientLinks } from "./client-links.ts";
import { failuresOf, notApplied } from "./rejection-replies.ts";

export interface ClientRouterPorts {
  readonly driver: Driver;
  readonly clients: ClientLinks;
  readonly dashboard: DashboardApi;
  readonly replySizes: ReplySize;
  /** `undefined` when persistence is off. */
  readonly snapshots: Snapshots | undefined;
  /** `undefined` when the Redis server is disabled. */
  redis(): RedisServerHandle | undefined;
}

/** Routes client requests to the node's state machine, and its replies and topology updates to clients. */
export class ClientRouter {
  readonly #ports: ClientRouterPorts;

  constructor(ports: ClientRouterPorts) {
    this.#ports = ports;
  }

  /** Passes an input to the node's state machine. The router itself handles requests to write a snapshot. */
  feed(input: Input): void {
    const { snapshots, driver } = this.#ports;
    const isForDisk = input.kind === "client" && input.request.kind === "snapshot";
    if (isForDisk && snapshots !== undefined)
      void this.#writeSnapshot(snapshots, input.client, input.request.id);
    else driver.feed(input);
  }

  /** Delivers a reply to where its request came from: the dashboard, the Redis server or a connection. */
  reply(client: ClientHandle, message: ClientReply, atMs: number, isPart?: boolean): void {
    const ports = this.#ports;
    if (message.kind === "got") ports.replySizes.note(message.value.length);
    if (client === DASHBOARD_HANDLE) ports.dashboard.lookup.reply(message);
    else if (client !== REDIS_CLIENT_HANDLE) ports.clients.reply(client, message, atMs, isPart);
    else if (message.kind === "topology") ports.redis()?.clusterChanged();
    else if (message.kind !== "overloaded") ports.redis()?.reply(message);
    else for (const failure of failuresOf(message)) ports.redis()?.reply(failure);
  }

  /** Announces a topology change to the client links and the Redis server. */
  publish(effect: PublishEffect): void {
    this.#ports.clients.publish(effect);
    this.#ports.redis()?.clusterChanged();
  }

  async #writeSnapshot(snapshots: Snapshots, client: ClientHandle, id: number): Promise<void> {
    const answer = await snapshots.write().then(
      (): CommandReply => ({ kind: "commanded", id }),
      ({ message }: Error) => notApplied(id, { code: "ERR_UNSUPPORTED", message }),
    );
    this.#ports.clients.reply(client, answer, readNow().monoMs);
  }
}
