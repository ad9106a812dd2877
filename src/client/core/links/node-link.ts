// A client's link to one address: its connection, and the three parts that say when to dial the node, how
// much to send it, and whether it is healthy.

import type { RingId } from "../../../base/ids.ts";
import { NO_LANE } from "../../../core/cluster/version-lanes.ts";
import { PROTOCOL_MIN } from "../../../core/messages/protocol.ts";
import type { ClientTiming } from "../contract/timeouts-and-limits.ts";
import { type Arrival, type Charge, LinkLoad } from "../flow-control/link-load.ts";
import { DialState } from "./dial-state.ts";
import { ClockOffset } from "./latency-and-clock-estimators.ts";
import { LinkHealth } from "./link-health.ts";

/**
 * The phases of a connection: `unused` until a call needs it, `waiting` to be dialled, `dialling`, `greeting`
 * (connected, first heartbeat not answered yet), and `up`. Calls are sent only when it is `up`. Each request
 * states its deadline by the node's clock, and the client learns that clock from the heartbeat reply.
 */
export type LinkPhase = "unused" | "waiting" | "dialling" | "greeting" | "up";

export class NodeLink {
  readonly address: string;
  readonly dial: DialState;
  readonly load: LinkLoad;
  readonly health: LinkHealth;
  readonly #timing: ClientTiming;
  phase: LinkPhase = "unused";
  /** The protocol of the latest connection. */
  protocol = PROTOCOL_MIN;
  /** Whether the node accepts fast-path writes. It does not if it checks each write against a quota. */
  acceptsDirect = false;

  /** Set while a topology update from this node could not be applied: its ring ID and arrival time. */
  mismatch: { readonly ringId: RingId; readonly sinceMs: number } | undefined;

  readonly clock = new ClockOffset();
  /**
   * How many writes the client has reported on this connection as missed by some replica. Each report
   * includes the count so far, so the node can tell when an earlier report was lost.
   */
  namedCount = 0;
  /** The versions that the node has granted to this client, with its latest heartbeat reply. */
  lane = NO_LANE;
  /** What is left of {@link ClientTiming.warmUpSets}. The next connection may reach a new process. */
  warmUpSets: number;

  constructor(address: string, timing: ClientTiming, nowMs: number) {
    this.address = address;
    this.#timing = timing;
    this.dial = new DialState(nowMs, timing.redialMsMin);
    this.load = new LinkLoad(timing.linkBytesMax);
    this.health = new LinkHealth(this.load);
    this.warmUpSets = timing.warmUpSets;
  }

  /** Resets the per-connection state. */
  disconnected(): void {
    this.dial.isResting = false;
    this.namedCount = 0;
    this.warmUpSets = this.#timing.warmUpSets;
    this.clock.reset();
  }

  /** Whether the node spoke the protocol when it last connected. False until it has connected. */
  speaks(protocol: number): boolean {
    return this.protocol >= protocol;
  }

  sent(charge: Charge, nowMs: number): void {
    this.load.sent(charge, nowMs);
    this.health.expectReply(nowMs);
  }

  /** Records a reply's latency. `isCoordinated`: whether the node had to wait for other nodes. */
  answered(charge: Charge, arrival: Arrival, isCoordinated = false): void {
    this.health.answered(charge.sentMs, arrival.nowMs);
    this.load.answered(charge, arrival, isCoordinated);
  }
}
