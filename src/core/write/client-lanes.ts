// The version lanes (`cluster/version-lanes.ts`) that this node has granted to its clients, for the keys of
// which it is the first replica. A client that gets none sends those keys' sets to this node instead.

import { clientLanes, NO_LANE } from "../cluster/version-lanes.ts";
import type { VersionLane } from "../messages/values.ts";
import { FAST_PATH_MS } from "../shared/failover-timing.ts";
import type { ClientHandle, Now } from "../state-machine.ts";

/** A lane rests until its last writes have expired, and every accepted clock has passed their versions. */
const RESTING_MS = 2 * FAST_PATH_MS;

interface Grant {
  readonly lane: VersionLane;
  /** `Infinity` while a client has the lane. */
  freeAtMs: number;
}

export class ClientLanes {
  readonly #unused = clientLanes();
  /** The lanes that were ever granted, widest first. */
  readonly #grants: Grant[] = [];
  readonly #byClient = new Map<ClientHandle, Grant>();

  /** Returns the client's lane, which it keeps until it disconnects; {@link NO_LANE} if all are taken. */
  grant(client: ClientHandle, { monoMs }: Now): VersionLane {
    const grant =
      this.#byClient.get(client) ?? this.#grants.find(({ freeAtMs }) => freeAtMs <= monoMs) ?? this.#add();
    if (grant === undefined) return NO_LANE;
    grant.freeAtMs = Number.POSITIVE_INFINITY;
    this.#byClient.set(client, grant);
    return grant.lane;
  }

  closed(client: ClientHandle, { monoMs }: Now): void {
    const grant = this.#byClient.get(client);
    if (grant !== undefined) grant.freeAtMs = monoMs + RESTING_MS;
    this.#byClient.delete(client);
  }

  #add(): Grant | undefined {
    const { value: lane, done } = this.#unused.next();
    if (done) return undefined;
    this.#grants.push({ lane, freeAtMs: 0 });
    return this.#grants.at(-1);
  }
}
