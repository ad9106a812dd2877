// A client's view of the cluster: the hash ring, and which members are healthy. Nodes push their topology to
// the client, which computes the ring from it with the same code as the nodes.
//
// The last topology received wins, whichever node sent it. One without a ring is ignored: its node has not
// joined yet. An outdated view is safe, because any node accepts any key and forwards the request. A node
// also pushes a newer topology as soon as it has one. But the client disconnects from nodes outside its ring,
// and would miss their corrections. So their ring is ignored while one of its members is connected.
//
// After its first push, a node sends only deltas against its own previous view, which may differ from the
// client's. So each delta names the ID of the ring that must result. If the client has a ring with that ID
// cached, it applies the delta to that ring's members, otherwise to its current view. If another ID results,
// later updates usually fix the mismatch.
//
// Member health is taken only from nodes that see a majority of the members alive. Any other node is probably
// cut off itself. Trusting its report would send reads to that node, whose data is stale.

import type { Hashes } from "../../../base/hashing/hash.ts";
import { compareIds, type MemberId, type RingId, type Slot } from "../../../base/ids.ts";
import { isInRing } from "../../../core/messages/members.ts";
import type { Topology, TopologyMember, TopologyUpdate } from "../../../core/messages/replies.ts";
import { withUpdate } from "../../../core/messages/topology-updates.ts";
import type { ReadMode, WriteMode } from "../../../core/messages/values.ts";
import { computeRingId, RING_MEMBERS_MAX, Ring, ringParameters } from "../../../core/ring/ring.ts";

/** How many hash rings are cached. During a rebalance, some nodes send the old ring and some the new. */
const RECENT_MAX = 3;

/** The result of a topology update: applied (`taken`), a duplicate (`known`), or not applicable. */
export type UpdateOutcome = "taken" | "known" | "mismatch";

/** The address that a topology came from, and the connected nodes. */
export interface Sender {
  readonly address: string;
  readonly connected: readonly { readonly address: string }[];
}

/** A ring, and its members as last reported. */
interface KnownRing {
  readonly ring: Ring;
  members: readonly TopologyMember[];
}

export class TopologyView {
  readonly #hashes: Hashes;
  readonly #recent: KnownRing[] = [];
  #ring: Ring | undefined;
  #members: ReadonlyMap<MemberId, TopologyMember> = new Map();
  #sortedMembers: readonly TopologyMember[] = [];
  #topology: Topology | undefined;
  /** The members that are not alive, as last reported by a node that can reach a majority. */
  #unhealthy: ReadonlySet<MemberId> = new Set();

  constructor(hashes: Hashes) {
    this.#hashes = hashes;
  }

  /** `undefined` until a node has sent a topology with a ring. */
  get ring(): Ring | undefined {
    return this.#ring;
  }

  get ringId(): RingId | "" {
    return this.#topology?.ringId ?? "";
  }

  /** All known members, sorted by ID. */
  get members(): readonly TopologyMember[] {
    return this.#sortedMembers;
  }

  get defaultWrite(): WriteMode {
    return this.#topology?.defaultWrite ?? "quorum";
  }

  get defaultRead(): ReadMode {
    return this.#topology?.defaultRead ?? "one";
  }

  /** The largest value size that the nodes accept; `Infinity` until the first topology arrives. */
  get valueBytesMax(): number {
    return this.#topology?.valueBytesMax ?? Number.POSITIVE_INFINITY;
  }

  /** Replicas of a slot in ring order; empty while there is no ring. */
  preferenceList(slot: Slot): readonly MemberId[] {
    return this.#ring?.preferenceList(slot) ?? [];
  }

  member(id: MemberId): TopologyMember | undefined {
    return this.#members.get(id);
  }

  /** Whether the member is alive and has finished copying its data after a start. False for an unknown ID. */
  isHealthy(id: MemberId): boolean {
    const member = this.#members.get(id);
    return member !== undefined && member.ringState !== "warming" && !this.#unhealthy.has(id);
  }

  /**
   * Applies a full topology sent by a node. Returns false if it is ignored, or if the ring computed from its
   * members has another ID than the node announced. The slot table is rebuilt only when the ring changes.
   */
  apply(topology: Topology, sender?: Sender): boolean {
    const inRing = topology.members.filter((member) => isInRing(member.ringState));
    if (topology.ringId === "" || inRing.length === 0) return false;
    if (topology.ringId !== this.ringId) {
      if (this.#ring !== undefined && sender !== undefined && isSecondHand(inRing, sender)) return false;
      const ring = this.#ringOf(topology, inRing);
      if (ring === undefined) return false;
      this.#ring = ring;
    }
    const sorted = [...topology.members].sort((a, b) => compareIds(a.id, b.id));
    this.#members = new Map(sorted.map((member) => [member.id, member]));
    this.#sortedMembers = [...this.#members.values()];
    this.#topology = topology;
    const known = this.#recent.find(({ ring }) => ring === this.#ring);
    if (known !== undefined) known.members = topology.members;
    const unhealthy = inRing.filter(({ liveness }) => liveness !== "alive").map(({ id }) => id);
    if (2 * unhealthy.length < inRing.length) this.#unhealthy = new Set(unhealthy);
    return true;
  }

  /** Applies a topology delta, and checks that the resulting ring has the ID that the delta announces. */
  applyUpdate(update: TopologyUpdate, sender?: Sender): UpdateOutcome {
    const topology = this.#topology;
    if (topology === undefined) return "mismatch";
    const { ringId } = update;
    const known = this.#recent.find(({ ring }) => ring.id === ringId);
    const before = known?.members ?? topology.members;
    const members = withUpdate(before, update);
    // Several nodes send the same update, so ignore one that changes nothing.
    if (members === topology.members && ringId === this.ringId) return "known";
    const isMismatch = known !== undefined && known.ring.members.length !== members.length;
    return !isMismatch && this.apply({ ...topology, ringId, members }, sender) ? "taken" : "mismatch";
  }

  #ringOf(topology: Topology, members: readonly TopologyMember[]): Ring | undefined {
    const known = this.#recent.find(({ ring }) => ring.id === topology.ringId);
    if (known !== undefined) return known.ring;
    const isSound = new Set(members.map(({ id }) => id)).size === members.length;
    if (!isSound || members.length > RING_MEMBERS_MAX) return undefined;
    const parameters = ringParameters(topology.replicas);
    if (computeRingId(members, parameters, this.#hashes) !== topology.ringId) return undefined;
    const ring = Ring.build(members, parameters, this.#hashes, [this.#ring]);
    this.#recent.unshift({ ring, members });
    this.#recent.length = Math.min(this.#recent.length, RECENT_MAX);
    return ring;
  }
}

/** Whether the sender is none of the members, although one of them can report its own ring. */
function isSecondHand(members: readonly TopologyMember[], sender: Sender): boolean {
  const isMember = ({ address }: Pick<Sender, "address">): boolean =>
    members.some((member) => member.address === address);
  return !isMember(sender) && sender.connected.some(isMember);
}
