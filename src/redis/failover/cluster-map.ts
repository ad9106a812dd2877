// Presents the cluster to Redis clients as a Redis Cluster slot map. Each node appears as the master of the
// hash slots that it owns. If a node's Redis address is unknown, its slots are listed under their next
// replica, or else under this node, which forwards the requests. The map therefore always covers all slots.
// It is recomputed whenever slot ownership changes, and its replies are encoded once.

import { createHash } from "node:crypto";
import { type Address, parseAddress } from "../../base/connection/address.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { Ring } from "../../core/ring/ring.ts";
import { type Protocol, RawReply, type Reply, ReplyWriter } from "../protocol/reply.ts";

/** A member as Redis clients see it. */
export interface MapNode {
  readonly member: MemberId;
  readonly nodeId: string;
  readonly host: string;
  readonly port: number;
  /** The member's slot ranges as inclusive [first, last] pairs, in ascending order. */
  readonly ranges: readonly (readonly [number, number])[];
}

/** Computes and caches the Redis Cluster slot map for the current ring. */
export class ClusterMap {
  readonly #view: ClusterView;
  readonly #self: Address;
  readonly #addresses = new Map<MemberId, Address>();
  #made:
    | { readonly ring: Ring | undefined; readonly key: string; readonly nodes: readonly MapNode[] }
    | undefined;
  /** The replies that describe the current map, by command and protocol. */
  readonly #replies = new Map<string, RawReply>();
  #addressesVersion = 0;
  #isWithdrawn = false;
  /** Number of maps computed so far. CLUSTER INFO shows it as the epoch. */
  #epoch = 0;

  /** @param self Where Redis clients reach this node. */
  constructor(view: ClusterView, self: Address) {
    this.#view = view;
    this.#self = self;
  }

  /** Records a member's Redis address; "" if it has none. An invalid address is treated as "". */
  setRedisServer(member: MemberId, address: string): void {
    const parsed = address === "" ? undefined : parseAddress(address);
    if (parsed === undefined) this.#addresses.delete(member);
    else this.#addresses.set(member, parsed);
    this.#addressesVersion++;
  }

  /** Gives this node's slots to their next replicas, because it is about to stop. */
  withdraw(): void {
    this.#isWithdrawn = true;
  }

  /** The address of the slot's master; `undefined` if that is this node. */
  otherMasterOf(slot: Slot): Address | undefined {
    const { ring, self } = this.#view;
    const member = ring?.preferenceList(slot).find((id) => this.#isShown(id)) ?? self;
    return member === self ? undefined : this.#addresses.get(member);
  }

  get epoch(): number {
    this.nodes();
    return this.#epoch;
  }

  /** Returns this node, then the other reachable members that run a Redis server and serve slots. */
  nodes(): readonly MapNode[] {
    const { ring } = this.#view;
    const shown = (ring?.members ?? []).map(({ id }) => id).filter((id) => this.#isShown(id));
    const key = `${this.#addressesVersion}:${shown.join()}`;
    if (this.#made === undefined || this.#made.ring !== ring || this.#made.key !== key) {
      this.#epoch++;
      this.#replies.clear();
      this.#made = { ring, key, nodes: this.#make(ring, new Set(shown)) };
    }
    return this.#made.nodes;
  }

  /**
   * The members with a Redis server that {@link nodes} omits, if they outnumber those that it has. This node
   * may then be the one that is cut off, and some clients forget every address that a map does not name.
   */
  missingMajority(): readonly MapNode[] {
    const { ring, self } = this.#view;
    const missing = (ring?.members ?? []).filter(
      ({ id }) => id !== self && this.#addresses.has(id) && !this.#isShown(id),
    );
    return missing.length > this.nodes().length ? missing.map(({ id }) => this.#nodeOf(id, [])) : [];
  }

  /** Returns the command's reply for the current map. Encoding its thousands of ranges takes 15 ms. */
  reply(command: string, protocol: Protocol, describe: () => Reply): RawReply {
    this.nodes();
    const key = `${command} ${protocol}`;
    if (!this.#replies.has(key)) {
      const writer = new ReplyWriter();
      writer.write(describe(), protocol);
      this.#replies.set(key, new RawReply(writer.take()));
    }
    return this.#replies.get(key)!; // set above or before
  }

  /** The hash slots for which the Redis Cluster map lists this node as the master, in ascending order. */
  ownSlots(): readonly Slot[] {
    const own = this.nodes().find(({ member }) => member === this.#view.self);
    const slots: Slot[] = [];
    for (const [first, last] of own?.ranges ?? []) {
      for (let slot = first; slot <= last; slot++) slots.push(slot as Slot);
    }
    return slots;
  }

  #isShown(member: MemberId): boolean {
    if (member === this.#view.self) return !this.#isWithdrawn;
    return this.#addresses.has(member) && this.#view.isUsable(member);
  }

  #make(ring: Ring | undefined, shown: ReadonlySet<MemberId>): readonly MapNode[] {
    const { self } = this.#view;
    const ranges = new Map<MemberId, [number, number][]>([[self, []]]);
    let last: { member: MemberId; range: [number, number] } | undefined;
    for (let slot = 0; slot < SLOT_COUNT && ring !== undefined; slot++) {
      // List the hash slot under its first replica that runs a Redis server, or else under this node.
      const member = ring.preferenceList(slot as Slot).find((id) => shown.has(id)) ?? self;
      if (last?.member === member) {
        last.range[1] = slot;
        continue;
      }
      last = { member, range: [slot, slot] };
      const own = ranges.get(member);
      if (own === undefined) ranges.set(member, [last.range]);
      else own.push(last.range);
    }
    return [...ranges].map(([member, slots]) => this.#nodeOf(member, slots));
  }

  #nodeOf(member: MemberId, ranges: MapNode["ranges"]): MapNode {
    const { host, port } = member === this.#view.self ? this.#self : this.#addresses.get(member)!;
    return { member, nodeId: nodeIdOf(member), host, port, ranges };
  }
}

/** Derives a Redis Cluster node ID (40 hex digits) from a member ID, so all nodes report the same ID. */
export function nodeIdOf(member: MemberId): string {
  return createHash("sha1").update(`ringhold:${member}`).digest("hex");
}
