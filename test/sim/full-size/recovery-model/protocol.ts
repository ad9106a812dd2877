// What the nodes of the recovery model do. Each function changes the state that it is given.

import { sourcesNeeded } from "../../../../src/core/cluster/cluster-view.ts";
import { canVouch } from "../../../../src/core/replica/copy-trust-rules.ts";
import { look, type Rules } from "./rules.ts";
import {
  type Copy,
  canReach,
  Group,
  type Node,
  newNode,
  REPLICAS,
  replicasOf,
  type State,
  type View,
} from "./state.ts";

/** Runs the steps that need no timeout: gossip, repair, warm-up and the admission of joining nodes. */
export function settle(state: State, rules: Rules): void {
  for (const group of Group.all(state)) {
    gossip(group);
    warmUp(group, replicasOf(group.view), rules);
    if (group.members.length === 0) continue;
    const isWhole = group.members.length === group.view.ring.length;
    if (isWhole && group.joiners.length > 0) changeRing(group, [], rules);
  }
}

/** Removes `going` from the ring, and admits the joining nodes that may enter. */
export function changeRing(group: Group, going: readonly number[], rules: Rules): void {
  const { view, joiners } = group;
  const staying = view.ring.filter((index) => !going.includes(index));
  const proven = joiners.filter(({ isOnProbation }) => !isOnProbation);
  const admitted = rules.probationersAdmitted({
    staying: staying.length + proven.length,
    vacancies: going.length - proven.length,
    replicas: REPLICAS,
  });
  const entering = [...proven, ...joiners.filter(({ isOnProbation }) => isOnProbation).slice(0, admitted)];
  if (going.length + entering.length === 0) return;
  const ring = [...staying, ...entering.map(({ index }) => index)].sort();
  group.view = {
    ...view,
    ring,
    epoch: view.epoch + 1,
    goodbyes: view.goodbyes.filter((each) => ring.includes(each)),
  };
  endIsolation(group);
  warmUp(group, replicasOf(view), rules);
}

/** Lets a membership lease pass, as any timeout does. Nodes that are cut off begin to doubt their copies. */
export function passLease(state: State, rules: Rules): void {
  for (const group of Group.all(state)) {
    const { members, missing } = group;
    const silent = missing.filter((node) => !group.isRefusing(node));
    for (const node of members) {
      const contact = {
        members: members.length + missing.length,
        missing: missing.length,
        silent: silent.length,
        areOthersUnlisted:
          state.seedKind === "sided" || silent.every(({ machine }) => state.unlisted.includes(machine)),
        mayBeUnlisted: state.unlisted.includes(node.machine),
      };
      if (node.isActive && rules.canOthersGoOn(contact))
        node.companions ??= members.map(({ index }) => index);
    }
  }
}

export function join(node: Node, view: View): void {
  node.view = view;
  if (node.loaded?.view.family !== view.family) node.loaded = undefined;
}

export function recover(group: Group): void {
  const { state } = group;
  const founder = group.members[0]!;
  const isKept =
    group.holders.includes(founder) && canVouch({ trusted: 1, replicas: replicasOf(group.view).length });
  const copy = isKept ? founder.copy : emptied(state);
  const view = newView(state, founder);
  for (const node of group.nodes) moveTo(node, view);
  Object.assign(founder, { copy, isActive: true });
}

/** Founds a cluster from the nodes without one that `node` reaches. A node with a snapshot goes first. */
export function found(state: State, node: Node): void {
  const { nodes } = new Group(state, node);
  const haveAllAnswered = look(state, node).every(({ isWhole }) => isWhole);
  const snapshot = nodes.find(({ loaded }) => loaded !== undefined)?.loaded;
  const fresh = { ...newView(state, node), ring: nodes.map(({ index }) => index) };
  for (const each of nodes) {
    join(
      each,
      snapshot === undefined ? fresh : { ...fresh, family: snapshot.view.family, isRestoring: true },
    );
    each.isOnProbation = false;
  }
  // An exception of the manual: a restart of all nodes without snapshots forgets the locks.
  if (snapshot === undefined && haveAllAnswered) state.isLockHeld = false;
}

/** Moves all nodes of `loser` to `winner`. Returns whether the winner had to empty the slot. */
export function merge(loser: Group, winner: Group): boolean {
  const younger = Math.max(loser.view.cluster, winner.view.cluster);
  const hasDiverged = loser.nodes.some(({ wroteAt }) => wroteAt >= younger);
  if (hasDiverged) store(winner, emptied(winner.state));
  for (const node of loser.nodes) moveTo(node, winner.view);
  return hasDiverged;
}

/** Stops the node gracefully, as `core/lifecycle/graceful-stop.ts` does. */
export function stop(state: State, node: Node, rules: Rules): void {
  const group = new Group(state, node);
  if (node.view?.ring.includes(node.index)) {
    const { view, members, missing } = group;
    const isSpare = members.length === view.ring.length && members.length >= REPLICAS;
    const hasOthers = group.nodes.length > 1;
    const isOutlived = hasOthers || missing.length > members.length || node.companions !== undefined;
    if (node.isActive) node.disk = { copy: node.copy, view, stop: "clean" };
    if (isOutlived) node.disk &&= { ...node.disk, stop: "outlived" };
    if (!isSpare && hasOthers && missing.length === 0)
      changeRing(group, [node.index, ...view.goodbyes], rules);
    else group.view = { ...view, goodbyes: [...view.goodbyes, node.index] };
  }
  crash(node);
}

export function crash(node: Node): void {
  const { copy, disk } = node;
  // The journal turns a change since the snapshot into a miss.
  if (node.isActive && disk !== undefined && copy?.version !== disk.copy?.version)
    node.disk = { ...disk, copy: copy && { version: copy.version, value: 0, lock: "withheld" } };
  Object.assign(node, newNode(node.index, node.machine), { isUp: false, disk: node.disk });
}

export function store(group: Group, copy: Copy): void {
  for (const node of group.nodes) node.copy &&= copy;
}

/** The clusters that the node finds at its seeds, or whose nodes dial it. */
export function reachableGroups(state: State, node: Node): Group[] {
  return Group.all(state).filter(
    ({ first, view, members }) =>
      canReach(state, first, node) && view.cluster !== node.view?.cluster && members.length > 0,
  );
}

function gossip(group: Group): void {
  const views = group.nodes.map(({ view }) => view!);
  const newest = views.reduce((one, other) => (other.epoch > one.epoch ? other : one));
  const isAway = (index: number) => group.nodes.every((node) => node.index !== index);
  const goodbyes = newest.ring.filter(
    (index) => isAway(index) && views.some((view) => view.goodbyes.includes(index)),
  );
  group.view = { ...newest, goodbyes };
  for (const node of group.joiners)
    Object.assign(node, { copy: undefined, isActive: false, companions: undefined });
  endIsolation(group);
  const copy = newestOf(group.holders.map((node) => node.copy));
  for (const node of group.holders) node.copy = copy;
}

/** As `core/recovery/isolation-guard.ts`. */
function endIsolation(group: Group): void {
  for (const node of group.nodes) {
    const { companions } = node;
    if (companions === undefined) continue;
    const others = group.view.ring
      .filter((index) => !companions.includes(index))
      .map((index) => group.state.nodes[index]!);
    const isConfirmed = others.some((other) => group.nodes.includes(other) && other.isActive);
    if (!isConfirmed && !others.every((other) => group.nodes.includes(other))) continue;
    node.companions = undefined;
    if (!isConfirmed) node.copy &&= emptied(group.state);
  }
}

/** Fills the replicas that are not in sync from `sources`, the key's replicas before any ring change. */
function warmUp(group: Group, sources: readonly number[], rules: Rules): void {
  const { view, members, holders, nodes } = group;
  const replicas = members.filter(({ index }) => replicasOf(view).includes(index));
  if (nodes.some(({ companions }) => companions !== undefined)) return;
  if (replicas.some(({ copy }) => copy === undefined)) {
    const isEnough = holders.length >= sourcesNeeded(sources.length);
    const isAnyAwaited = sources.some(
      (index) => view.ring.includes(index) && !members.some((each) => each.index === index),
    );
    if (!isEnough && isAnyAwaited) return;
    const merged = newestOf(nodes.map(({ copy, loaded }) => copy ?? (isEnough ? undefined : loaded?.copy)));
    const copy = (rules.keepsSlot(group, sources.length) ? merged : undefined) ?? emptied(group.state);
    for (const node of replicas) node.copy = copy;
    group.view = { ...view, isRestoring: false };
  }
  for (const node of nodes) if (!replicas.includes(node)) node.copy = undefined;
  for (const node of members)
    Object.assign(node, {
      isActive: true,
      loaded: undefined,
      disk: node.disk && { ...node.disk, stop: undefined },
    });
}

function newestOf(copies: readonly (Copy | undefined)[]): Copy | undefined {
  return copies.reduce(
    (one, other) => ((other?.version ?? 0) > (one?.version ?? 0) ? other : one),
    undefined,
  );
}

function emptied(state: State): Copy {
  return { version: ++state.version, value: 0, lock: "withheld" };
}

function newView(state: State, founder: Node): View {
  const cluster = ++state.clusters;
  return { cluster, family: cluster, epoch: 0, ring: [founder.index], goodbyes: [], isRestoring: false };
}

function moveTo(node: Node, view: View): void {
  Object.assign(node, newNode(node.index, node.machine), { view, disk: node.disk, isOnProbation: false });
}
