// The state of the recovery model: one key and one lock on up to five nodes. Nodes that can reach each other
// exchange members and data at once, so the model has no messages. The simulator covers those.

import { majorityOf } from "../../../../src/core/cluster/cluster-view.ts";
import type { StopKind } from "../../../../src/core/shared/warm-start.ts";

export const NODES_MAX = 5;
export const REPLICAS = 3;

/** A copy of the slot that holds the key and the lock. Of two copies, the higher `version` wins. */
export interface Copy {
  readonly version: number;
  /** The version at which the value was written; 0 for a miss. */
  readonly value: number;
  /** `withheld`: the slot was emptied less than a lease ago. */
  readonly lock: "free" | "held" | "withheld";
}

/** A node's view of its cluster. Members are indexes into `State.nodes`. */
export interface View {
  /** Clusters are numbered in the order of their founding. */
  readonly cluster: number;
  /** Clusters that were restarted from snapshots keep the family. */
  readonly family: number;
  /** Counts ring changes. Of two views of one cluster, the higher wins. */
  readonly epoch: number;
  readonly ring: readonly number[];
  readonly goodbyes: readonly number[];
  /** Whether all nodes have restarted, and the key has not been served since. */
  readonly isRestoring: boolean;
}

export interface Snapshot {
  readonly copy: Copy | undefined;
  readonly view: View;
  readonly stop: StopKind | undefined;
}

export interface Node {
  readonly index: number;
  readonly machine: number;
  isUp: boolean;
  view: View | undefined;
  /** The node's copy if it is an in-sync replica of the key. */
  copy: Copy | undefined;
  /** Whether the node has been in sync since it started or joined. */
  isActive: boolean;
  isOnProbation: boolean;
  /** Whether the platform started this process after its side last lost contact with a member. */
  isReplacement: boolean;
  /** While the node doubts its copy: the members that were cut off with it. */
  companions: readonly number[] | undefined;
  disk: Snapshot | undefined;
  /** The snapshot that this process loaded, until it is in sync. */
  loaded: Snapshot | undefined;
  /** How many clusters had been founded when this node last took part in a write; 0 for never. */
  wroteAt: number;
}

/**
 * What the seeds are: a fixed list, or a name. A name answers with all listed machines (`name`), with those
 * on the caller's side of a partition (`sided`), or with a sample of one or three. A machine that is down
 * stays listed until the event `unlist`, which may never come.
 */
export const SEED_KINDS = ["list", "name", "sided", "one-of", "three-of"] as const;
export type SeedKind = (typeof SEED_KINDS)[number];

export interface State {
  readonly seedKind: SeedKind;
  /** The machines of a fixed seed list; `undefined` if a platform's name lists all machines. */
  readonly seeds: readonly number[] | undefined;
  nodes: Node[];
  /** The machines on the far side of the partition. */
  cut: readonly number[];
  unlisted: readonly number[];
  clusters: number;
  version: number;
  /** The version of the last acknowledged write or delete. */
  written: number;
  isLockHeld: boolean;
  /** Whether only nodes that had not lasted have failed or stopped so far. */
  isCalm: boolean;
  /** Whether two clusters exist for a reason that the manual lists as an exception. */
  isSplit: boolean;
}

export function initialState(size: number, seeds: SeedKind): State {
  const ring = Array.from({ length: size }, (_, index) => index);
  const view = { cluster: 1, family: 1, epoch: 0, ring, goodbyes: [], isRestoring: false };
  const nodes = ring.map((index) => {
    const copy = replicasOf(view).includes(index)
      ? ({ version: 1, value: 1, lock: "free" } as const)
      : undefined;
    return {
      ...newNode(index, index),
      view,
      copy,
      isActive: true,
      isOnProbation: false,
      disk: { copy, view, stop: undefined },
    };
  });
  const facts = { clusters: 1, version: 1, written: 1, isLockHeld: false, isCalm: true, isSplit: false };
  return {
    seedKind: seeds,
    seeds: seeds === "list" ? ring : undefined,
    nodes,
    cut: [],
    unlisted: [],
    ...facts,
  };
}

export function newNode(index: number, machine: number): Node {
  return {
    index,
    machine,
    isUp: true,
    view: undefined,
    copy: undefined,
    isActive: false,
    isOnProbation: true,
    isReplacement: false,
    companions: undefined,
    disk: undefined,
    loaded: undefined,
    wroteAt: 0,
  };
}

/** The key lives on the newest members, which is the worst case for rule 3. */
export function replicasOf({ ring }: View): readonly number[] {
  return ring.slice(-REPLICAS);
}

export function canReach({ cut }: State, one: { machine: number }, other: { machine: number }): boolean {
  return cut.includes(one.machine) === cut.includes(other.machine);
}

export function listedMachines({ seeds, nodes, unlisted }: State): readonly number[] {
  return (
    seeds ?? [...new Set(nodes.map(({ machine }) => machine))].filter((each) => !unlisted.includes(each))
  );
}

/** Running nodes of one cluster that reach each other. */
export class Group {
  readonly state: State;
  readonly nodes: Node[];

  constructor(state: State, node: Node) {
    this.state = state;
    this.nodes = state.nodes.filter(
      (each) => each.isUp && each.view?.cluster === node.view?.cluster && canReach(state, each, node),
    );
  }

  static all(state: State): Group[] {
    const groups: Group[] = [];
    for (const node of state.nodes)
      if (node.view !== undefined && !groups.some(({ nodes }) => nodes.includes(node)))
        groups.push(new Group(state, node));
    return groups;
  }

  get first(): Node {
    return this.nodes[0]!;
  }

  get view(): View {
    return this.first.view!;
  }

  set view(view: View) {
    for (const node of this.nodes) node.view = view;
  }

  get members(): Node[] {
    return this.nodes.filter(({ index }) => this.view.ring.includes(index));
  }

  get joiners(): Node[] {
    return this.nodes.filter(({ index }) => !this.view.ring.includes(index));
  }

  /** Ring members that do not answer and did not say goodbye. */
  get missing(): Node[] {
    const { ring, goodbyes } = this.view;
    return ring
      .map((index) => this.state.nodes[index]!)
      .filter((node) => !this.nodes.includes(node) && !goodbyes.includes(node.index));
  }

  get hasMajority(): boolean {
    return this.members.length > this.missing.length;
  }

  /** The nodes whose copies count. */
  get holders(): Node[] {
    return this.nodes.filter(({ copy, companions }) => copy !== undefined && companions === undefined);
  }

  /** What a quorum read returns; `undefined` if there is no quorum, and so no write either. */
  get served(): Copy | undefined {
    const replicas = replicasOf(this.view);
    const holders = this.holders.filter(({ index }) => replicas.includes(index));
    const hasLease = 2 * this.members.length >= this.view.ring.length;
    return hasLease && holders.length >= majorityOf(replicas.length) ? holders[0]!.copy : undefined;
  }

  isRefusing(node: Node): boolean {
    return !node.isUp && canReach(this.state, node, this.first);
  }
}
