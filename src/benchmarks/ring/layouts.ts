// Builds the ring of a layout as a cluster would, and computes what a join and a removal move. Pure.

import type { Hashes } from "../../base/hashing/hash.ts";
import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import type { Tolerance } from "../../core/ring/fault-domains.ts";
import { type LayoutMember, layoutOf, plannedRingOf } from "../../core/ring/layout.ts";
import { Ring, ringParameters } from "../../core/ring/ring.ts";
import { idealMovedCopiesShare, movedCopiesShare } from "../../core/ring/ring-diff.ts";

export interface LayoutOptions {
  /** The number of nodes in each zone. With only one number, each node is a machine without a named zone. */
  readonly zones: readonly number[];
  readonly replicas: number;
  /** The weights of the first nodes. The others have weight 1. */
  readonly weights?: readonly number[];
}

/** A ring change in which `node` joins or is removed. */
export interface Change {
  readonly node: MemberId;
  readonly after: Ring;
}

export interface Rings {
  readonly zones: readonly number[];
  readonly members: readonly LayoutMember[];
  readonly ring: Ring;
  readonly join: Change;
  /** `undefined` for a single node. */
  readonly removal: Change | undefined;
}

/** The copies that a change moves, as shares of all copies after it, 0 to 1. */
export interface Movement {
  readonly moved: number;
  /** The least that can move: the fair share of the new or removed node, or its copies if it has fewer. */
  readonly ideal: number;
  /** If a key were on node `hash % nodes` and the following ones, regardless of zones and weights. */
  readonly modulo: number;
}

export interface Figures {
  readonly nodes: number;
  /** The number of nodes in each zone; empty without named zones. */
  readonly zones: readonly number[];
  /** The most copies on a node, over its share by weight. Ideally 1. */
  readonly fullest: number;
  readonly tolerates: Tolerance;
  readonly join: Movement;
  readonly removal: Movement | null;
}

/** Builds the ring, and those after a node joins a smallest zone, or is removed from a largest. */
export function buildRings({ zones, replicas, weights = [] }: LayoutOptions, hashes: Hashes): Rings {
  const member = (zone: number, index: number): LayoutMember => ({
    id: `node-${index + 1}` as MemberId,
    address: `host-${index + 1}:7400`,
    zone: zones.length === 1 ? `machine.${index + 1}` : `zone-${zone + 1}`,
    weight: weights[index] ?? 1,
  });
  const places = zones.flatMap((size, zone) => Array<number>(size).fill(zone));
  const members = places.map(member);
  const ring = plannedRingOf(Ring.build(members, ringParameters(replicas), hashes), members, hashes);
  const newcomer = member(zones.lastIndexOf(Math.min(...zones)), members.length);
  const leaver = members[places.lastIndexOf(zones.lastIndexOf(Math.max(...zones)))]!; // no zone is empty
  const staying = members.filter((each) => each !== leaver);
  const join = { node: newcomer.id, after: plannedRingOf(ring, [...members, newcomer], hashes) };
  const removal =
    staying.length === 0 ? undefined : { node: leaver.id, after: plannedRingOf(ring, staying, hashes) };
  return { zones: zones.length === 1 ? [] : zones, members, ring, join, removal };
}

export function figuresOf({ zones, members, ring, join, removal }: Rings): Figures {
  const loads = members.map(({ id }) => ring.slotsReplicatedBy(id) / (copiesIn(ring) * ring.idealShare(id)));
  return {
    nodes: members.length,
    zones,
    fullest: Math.max(...loads),
    tolerates: layoutOf(ring, members).tolerates,
    join: movementOf(ring, join),
    removal: removal === undefined ? null : movementOf(ring, removal),
  };
}

export function movementOf(before: Ring, { node, after }: Change): Movement {
  // In a ring with no more nodes than replicas, nothing replaces the removed node's copies.
  const needed = after.has(node)
    ? after.slotsReplicatedBy(node)
    : before.slotsReplicatedBy(node) - (copiesIn(before) - copiesIn(after));
  return {
    moved: movedCopiesShare(before, after),
    ideal: Math.min(needed / copiesIn(after), idealMovedCopiesShare(before, after)),
    // A hash's remainders by n and n + 1 are independent, so a copy stays only by chance.
    modulo: 1 - before.copies / Math.max(before.members.length, after.members.length),
  };
}

function copiesIn(ring: Ring): number {
  return ring.copies * SLOT_COUNT;
}
