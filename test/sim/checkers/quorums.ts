// Checks that, without a fault, every slot of three or more replicas has a quorum of in-sync replicas at
// every moment. Without a fault only a new ring lowers that number, so each is checked when a node adopts it.
//
// A node counts as in sync for the slots that it has held in every ring since it last reported `settled`.
// That is never more than it has, and does not depend on the code that decides when to change the ring.

import { allSlots, type Slot } from "../../../src/base/ids.ts";
import { majorityOf } from "../../../src/core/cluster/cluster-view.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import { PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { Ring } from "../../../src/core/ring/ring.ts";
import type { NodeProcess } from "../world/node-process.ts";
import type { World } from "../world/world.ts";
import { Violation } from "./violation.ts";

export class QuorumChecker {
  /** A member that is down although that does not end the checks. It counts as out of sync. */
  replaced: string | undefined;
  /** How many intermediate rings have been checked. */
  stepsChecked = 0;
  readonly #world: World;
  /** Each node's rings, from the last one that it settled under. */
  readonly #ringsSinceSettled = new Map<string, Ring[]>();
  readonly #known = new Set<Ring["id"]>();
  #newest: Ring | undefined;
  #hasSeenFault = false;

  constructor(world: World) {
    this.#world = world;
  }

  note(node: NodeProcess, event: NodeEvent): void {
    if (this.#hasSeenFault || (event.type !== "settled" && event.type !== "ringChanged")) return;
    const ring = this.#world.rings.get(event.ringId);
    if (ring === undefined) return;
    if (event.type === "settled") this.#ringsSinceSettled.set(node.id, [ring]);
    else this.#ringsSinceSettled.get(node.id)?.push(ring);
    if (this.#known.has(ring.id)) return;
    const before = this.#newest;
    this.#known.add(ring.id);
    this.#newest = ring;
    this.#hasSeenFault = this.#hasFault(before);
    // A ring that is smaller than the next one's quorum has too few copies to begin with.
    if (!this.#hasSeenFault && ring.copies >= 3 && (before?.copies ?? 0) >= majorityOf(ring.copies))
      this.#check(ring);
  }

  #hasFault(ring: Ring | undefined): boolean {
    const { nodes, cuts, network, eventCounts } = this.#world;
    if (cuts.length > 0 || network.profile.lossChance > 0) return true;
    if (eventCounts.has("evicting") && this.replaced === undefined) return true;
    return [...nodes.values()].some(
      (node) =>
        node.epoch > 1 ||
        node.host !== node.id ||
        (node.isRunning && node.loop.isHeld) ||
        node.protocol < PROTOCOL_MAX ||
        (!node.isRunning && ring?.has(node.id) === true && node.id !== this.replaced),
    );
  }

  #check(ring: Ring): void {
    if (ring.ends !== undefined) this.stepsChecked++;
    for (const slot of allSlots()) {
      const list = ring.preferenceList(slot);
      const inSync = list.filter((id) => this.#isInSync(id, slot));
      if (inSync.length >= majorityOf(list.length)) continue;
      const text = `slot ${slot} of ring ${ring.id} has the replicas ${list.join()}; in sync: ${inSync.join() || "none"}`;
      throw new Violation("a quorum in sync", text);
    }
  }

  #isInSync(id: string, slot: Slot): boolean {
    const node = this.#world.node(id);
    return (
      node.isRunning &&
      this.#ringsSinceSettled.get(id)?.every((ring) => ring.isReplica(slot, node.id)) === true
    );
  }
}
