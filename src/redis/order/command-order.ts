// Decides when each command of one connection may start. It is pure: the connection reports arrivals and
// ends, and `command-claims.ts` says what each command claims.
//
// A lane is a FIFO readers-writer lock on a key or a hash tag. A command enters all its lanes at once, in the
// order sent, so no two commands can wait for each other.
//
// Invariants:
// 1. A command that runs `alone` or is `exclusive` overlaps with no other. A message starts once all earlier
//    commands have ended, and delays no later one.
// 2. Two commands with a common lane overlap only if both share it, and no other command lies between them.
// 3. Commands that share a lane start in the order sent, which `pipelining/shared-lookups.ts` keeps.
// 4. A command that waits for a lane does not delay commands in other lanes.

import { assert } from "../../base/assert.ts";

export type Claim =
  /** The command may change the session, or act on a whole database. */
  | { readonly kind: "alone" }
  /** The command only reads and writes keys. */
  | { readonly kind: "exclusive" }
  /** The command sends a message as it starts, and then only waits for the number of receivers. */
  | { readonly kind: "message" }
  /** `names` has no repeats. */
  | { readonly kind: "lanes"; readonly names: readonly string[]; readonly isShared: boolean };

/** A command's place in the order, from {@link CommandOrder.enter} until {@link CommandOrder.leave}. */
export interface Ticket<Command> {
  readonly command: Command;
  readonly claim: Claim;
  readonly groups: Group<Command>[];
  /** The number of lanes that the command still waits for. */
  blockers: number;
}

/** Consecutive commands that hold a lane together. */
interface Group<Command> {
  readonly name: string;
  /** Whether a command that shares the lane may still join. */
  isShared: boolean;
  /** How many of the commands have not ended. */
  count: number;
  /** The commands, until the group before this one has ended; `undefined` once they hold the lane. */
  waiting: Ticket<Command>[] | undefined;
  next: Group<Command> | undefined;
}

/** The commands of one connection that have not ended. The connection's limit on requests bounds it. */
export class CommandOrder<Command> {
  /** The last group of each lane that is in use. */
  readonly #lanes = new Map<string, Group<Command>>();
  readonly #ready: Command[] = [];
  /** What all current commands claim; `undefined` if there are none. */
  #kind: Claim["kind"] | undefined;
  #count = 0;
  #blocked = 0;

  /** Whether the current command overlaps with no other. */
  get isExclusive(): boolean {
    return this.#kind === "alone" || this.#kind === "exclusive";
  }

  /** How many commands have entered and wait for earlier ones. */
  get waitingCount(): number {
    return this.#blocked;
  }

  /** Whether a command may enter now (invariant 1). If not, no later command may enter before it. */
  admits(claim: Claim): boolean {
    return this.#kind === undefined || (this.#kind === "lanes" && claim.kind === "lanes");
  }

  /** Adds a command. It may start at once if it has no `blockers`, and else when `takeReady` returns it. */
  enter(command: Command, claim: Claim): Ticket<Command> {
    assert(this.admits(claim), "a command enters only when it is admitted");
    const ticket: Ticket<Command> = { command, claim, groups: [], blockers: 0 };
    if (claim.kind === "message") return ticket;
    this.#kind = claim.kind;
    this.#count++;
    if (claim.kind !== "lanes") return ticket;
    for (const name of claim.names) {
      const group = this.#groupFor(name, claim.isShared);
      group.count++;
      ticket.groups.push(group);
      if (group.waiting === undefined) continue;
      group.waiting.push(ticket);
      ticket.blockers++;
    }
    if (ticket.blockers === 0) return ticket;
    this.#blocked++;
    // While this command waits for one lane, a later one must not pass it in another (invariant 3).
    if (ticket.groups.length > 1) for (const group of ticket.groups) group.isShared = false;
    return ticket;
  }

  /** Removes a command that has ended. */
  leave({ claim, groups }: Ticket<unknown>): void {
    if (claim.kind !== "message" && --this.#count === 0) this.#kind = undefined;
    for (const group of groups) {
      if (--group.count > 0) continue;
      if (group.next === undefined) this.#lanes.delete(group.name);
      else this.#open(group.next as Group<Command>);
    }
  }

  /** Whether a command has its lanes and waits to be taken. No other may enter until it is (invariant 3). */
  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  /** Returns the first such command for which `mayStart` holds. That must be all, or only the oldest. */
  takeReady(mayStart: (command: Command) => boolean): Command | undefined {
    const index = this.#ready.findIndex(mayStart);
    return index === -1 ? undefined : this.#ready.splice(index, 1)[0];
  }

  /** Yields the commands that wait behind this one in its lane, as long as that is their only one. */
  *followersOf({ groups }: Ticket<unknown>): Generator<Command> {
    for (let group = groups.length === 1 ? groups[0]!.next : undefined; group; group = group.next) {
      for (const ticket of group.waiting ?? []) {
        if (ticket.groups.length > 1) return;
        yield ticket.command as Command;
      }
    }
  }

  #groupFor(name: string, isShared: boolean): Group<Command> {
    const last = this.#lanes.get(name);
    if (isShared && last?.isShared) return last;
    const group = { name, isShared, count: 0, waiting: last && [], next: undefined };
    if (last !== undefined) last.next = group;
    this.#lanes.set(name, group);
    return group;
  }

  #open(group: Group<Command>): void {
    for (const ticket of group.waiting ?? []) {
      if (--ticket.blockers > 0) continue;
      this.#blocked--;
      this.#ready.push(ticket.command);
    }
    group.waiting = undefined;
  }
}
