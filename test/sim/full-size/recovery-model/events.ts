// Everything that can happen next in a state of the recovery model.

import {
  changeRing,
  crash,
  found,
  join,
  merge,
  passLease,
  reachableGroups,
  recover,
  stop,
  store,
} from "./protocol.ts";
import type { Rules } from "./rules.ts";
import { type Copy, Group, listedMachines, NODES_MAX, type Node, newNode, type State } from "./state.ts";

/** A name whose first word is the kind, and a change to a copy of the state that may return a violation. */
export type Event = readonly [name: string, apply: (state: State) => unknown];

const nameOf = (index: number) => "ABCDE"[index]!;

export function* eventsOf(state: State, rules: Rules): Generator<Event> {
  for (const group of Group.all(state)) yield* clusterEvents(group, rules);
  if (state.cut.length > 0) yield ["heal", (next) => (next.cut = [])];
  // Once two sides serve, only their merge is explored. What a side changed is lost if its nodes end first.
  if (state.isSplit) return;
  for (const node of state.nodes) yield* nodeEvents(state, node, rules);
  yield* platformEvents(state);
  yield ["wait", (next) => wait(next, rules)];
}

function* clusterEvents(group: Group, rules: Rules): Generator<Event> {
  const { state, first, served, view, missing } = group;
  const at = nameOf(first.index);
  const inNext = (next: State, { first: { index } } = group) => new Group(next, next.nodes[index]!);
  if (served !== undefined) {
    yield [`write at ${at}`, (next) => write(inNext(next), next.version + 1)];
    yield [`delete at ${at}`, (next) => write(inNext(next), 0)];
    if (served.lock === "free")
      yield [
        `lock at ${at}`,
        (next) => {
          next.isLockHeld = true;
          change(inNext(next), { lock: "held" });
        },
      ];
  }
  const winners = reachableGroups(state, first).filter((other) => rules.mustYield(group, other));
  for (const winner of winners)
    yield [
      `merge ${at} into ${nameOf(winner.first.index)}`,
      (next) => {
        const isSenior = winner.served === undefined || view.cluster < winner.view.cluster;
        const isHealthy =
          group.hasMajority && served !== undefined && !state.unlisted.includes(first.machine);
        merge(inNext(next), inNext(next, winner));
        next.isSplit = state.isSplit && Group.all(next).length > 1;
        if (state.isSplit) next.isLockHeld = false;
        return isHealthy && isSenior ? "a healthy cluster loses its data" : undefined;
      },
    ];
  if (state.isSplit || group.members.length === 0) return;
  // Shortcuts such as this one add no behaviour, but bring longer histories within the depth of a search.
  if (group.nodes.length > 1)
    yield [
      `crash all with ${at}`,
      (next) => {
        next.isCalm = false;
        for (const node of inNext(next).nodes) crash(node);
      },
    ];
  const absent = [...missing.map(({ index }) => index), ...view.goodbyes];
  if (group.hasMajority && absent.length > 0)
    yield [
      `evict at ${at}`,
      (next) => {
        passLease(next, rules);
        changeRing(inNext(next), absent, rules);
      },
    ];
  if (!group.hasMajority && rules.mayRecover(group) && !(rules.asksSeeds && winners.length > 0))
    yield [
      `recover at ${at}`,
      (next) => {
        passLease(next, rules);
        // An exception of the manual: the platform has unlisted and replaced nodes that have a majority.
        const isReplacedUnseen = state.seedKind === "sided" && group.nodes.some((node) => node.isReplacement);
        next.isSplit = Group.all(next).some(
          ({ hasMajority, members }) =>
            hasMajority &&
            (isReplacedUnseen || members.every(({ machine }) => next.unlisted.includes(machine))),
        );
        // Another: such a name does not tell the other of two members that it was replaced.
        next.isSplit ||= isReplacedUnseen && missing.length === 1 && missing[0]!.isUp;
        recover(inNext(next));
      },
    ];
}

function* nodeEvents(state: State, node: Node, rules: Rules): Generator<Event> {
  const name = nameOf(node.index);
  const on = (apply: (own: Node, next: State) => void) => (next: State) =>
    apply(next.nodes[node.index]!, next);
  if (!node.isUp) {
    yield [`restart ${name} without its disk`, on((own, next) => restart(next, own, false))];
    if (node.disk !== undefined)
      yield [`restart ${name} with its disk`, on((own, next) => restart(next, own, true))];
    return;
  }
  yield [
    `crash ${name}`,
    on((own, next) => {
      next.isCalm &&= own.isOnProbation;
      if (own.view?.ring.includes(own.index))
        for (const other of new Group(next, own).nodes) other.isReplacement = false;
      crash(own);
    }),
  ];
  yield [
    `stop ${name}`,
    on((own, next) => {
      next.isCalm &&= own.isOnProbation;
      stop(next, own, rules);
    }),
  ];
  if (node.view !== undefined) return;
  const groups = reachableGroups(state, node);
  for (const { view, first } of groups)
    yield [`join ${name} to ${nameOf(first.index)}`, on((own) => join(own, view))];
  if (groups.length === 0 && new Group(state, node).first === node && rules.mayFound(state, node))
    yield [
      `found at ${name}`,
      on((own, next) => {
        passLease(next, rules);
        // An exception of the manual: most seeds start anew while a cluster runs out of their reach.
        next.isSplit = Group.all(next).some((group) => group.hasMajority || group.served !== undefined);
        found(next, own);
      }),
    ];
}

function* platformEvents(state: State): Generator<Event> {
  const machines = [...new Set(state.nodes.map(({ machine }) => machine))];
  const index = state.nodes.length;
  if (index < NODES_MAX) {
    yield [`start ${nameOf(index)}`, (next) => start(next, index)];
    for (const machine of state.seeds ?? [])
      yield [`start ${nameOf(index)} beside ${nameOf(machine)}`, (next) => start(next, machine)];
    if (state.cut.length > 0)
      yield [
        `start ${nameOf(index)} behind the partition`,
        (next) => {
          next.cut = [...next.cut, index];
          start(next, index);
        },
      ];
  }
  for (const hasDisk of state.nodes.filter(({ isUp }) => !isUp).length > 1 ? [true, false] : [])
    yield [
      `restart all ${hasDisk ? "with" : "without"} their disks`,
      (next) => {
        for (const node of next.nodes) if (!node.isUp) restart(next, node, hasDisk);
      },
    ];
  // The first machine always stays on the near side, because the sides are symmetric.
  for (let bits = 2; state.cut.length === 0 && bits < 2 ** machines.length; bits += 2) {
    const cut = machines.filter((_, place) => (bits >> place) & 1);
    yield [
      `partition ${cut.map(nameOf).join("")}`,
      (next) => {
        Object.assign(next, { cut, isCalm: false });
        for (const node of next.nodes) node.isReplacement = false;
      },
    ];
  }
  if (state.seeds !== undefined) return;
  for (const machine of listedMachines(state))
    if (state.cut.length > 0 || !state.nodes[machine]!.isUp)
      yield [`unlist ${nameOf(machine)}`, (next) => (next.unlisted = [...next.unlisted, machine].sort())];
}

function write(group: Group, value: number): void {
  change(group, { value });
  group.state.written = group.state.version;
}

function change(group: Group, changed: Partial<Copy>): void {
  store(group, { ...group.served!, ...changed, version: ++group.state.version });
  for (const node of group.holders) node.wroteAt = group.state.clusters;
}

function start(state: State, machine: number): void {
  const node = newNode(state.nodes.length, machine);
  node.isReplacement = state.seeds === undefined;
  state.nodes.push(node);
  maybeJoin(state, node);
}

function restart(state: State, node: Node, hasDisk: boolean): void {
  node.isUp = true;
  node.isReplacement = state.seeds === undefined;
  node.loaded = hasDisk ? node.disk : undefined;
  node.disk = node.loaded?.stop === "clean" ? { ...node.loaded, stop: undefined } : node.loaded;
  state.unlisted = state.unlisted.filter((machine) => machine !== node.machine);
  maybeJoin(state, node);
}

/** Joins at once if there is no choice. A later join is the same as a later start. */
function maybeJoin(state: State, node: Node): void {
  const groups = reachableGroups(state, node);
  if (groups.length === 1) join(node, groups[0]!.view);
}

/** A long time passes: probations end, snapshots are written, and a lock expires unless it is renewed. */
function wait(state: State, rules: Rules): void {
  passLease(state, rules);
  state.isLockHeld &&= Group.all(state).some(({ served }) => served?.lock === "held");
  state.isCalm &&= state.nodes.every(({ isUp }) => isUp);
  for (const node of state.nodes) {
    if (node.copy?.lock === "withheld" || !state.isLockHeld) node.copy &&= { ...node.copy, lock: "free" };
    if (node.view !== undefined) node.isOnProbation = false;
    if (node.isActive) node.disk = { copy: node.copy, view: node.view!, stop: undefined };
  }
}
