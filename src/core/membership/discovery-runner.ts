// Runs seed discovery and partition healing on the schedule of discovery-schedule.ts. Until this node has a
// cluster, it dials all seeds. Afterwards it dials dead members, and seeds at which no live member is known.

import type { MemberRecord } from "../messages/members.ts";
import type { DiscoverySchedule } from "./discovery-schedule.ts";
import type { GossipSender, Step } from "./gossip-sender.ts";
import type { MemberTable } from "./member-table.ts";

export interface DiscoveryRunnerParts {
  readonly table: MemberTable;
  readonly messenger: GossipSender;
  readonly contacts: DiscoverySchedule;
}

/** Starts seed discovery, and attempts to reconnect to dead members, whenever they are due. */
export class DiscoveryRunner {
  readonly #parts: DiscoveryRunnerParts;
  /** A cache of the seed addresses that belong to no live member; `undefined` if it must be recomputed. */
  #missing: { readonly version: number; readonly at: readonly string[] } | undefined;

  constructor(parts: DiscoveryRunnerParts) {
    this.#parts = parts;
  }

  /** Clears the cache after a discovery round, because seed names may now resolve to other members. */
  looked(): void {
    this.#missing = undefined;
  }

  tick(step: Step): void {
    const nowMs = step.now.monoMs;
    if (nowMs < this.deadlineMs()) return;
    const { contacts, messenger, table } = this.#parts;
    if (!messenger.isAnnounced) {
      if (contacts.beginsLook(nowMs)) step.out.push({ kind: "look", at: contacts.discoveryAddresses(nowMs) });
      const seeds = contacts.waitingFor(nowMs);
      if (seeds !== undefined) step.out.push({ kind: "event", event: { type: "waitingForSeeds", seeds } });
      return;
    }
    const at = this.seedsToDial();
    if (at.length > 0 && contacts.beginsLook(nowMs)) step.out.push({ kind: "look", at });
    const dead = table.deadPeers().map(({ record }) => record.id);
    const id = contacts.healDue(dead, nowMs);
    const member = id === undefined ? undefined : table.get(id);
    if (member === undefined) return;
    messenger.maybeRedial(member, step);
    messenger.askSync(member, step);
  }

  deadlineMs(): number {
    const { contacts, messenger, table } = this.#parts;
    if (!messenger.isAnnounced) return contacts.aloneDeadlineMs;
    const { healDeadlineMs, lookDeadlineMs } = contacts;
    return Math.min(
      table.deadPeers().length > 0 ? healDeadlineMs : Number.POSITIVE_INFINITY,
      this.seedsToDial().length > 0 ? lookDeadlineMs : Number.POSITIVE_INFINITY,
    );
  }

  /** The seeds that are still dialled while this node has a cluster. */
  seedsToDial(): readonly string[] {
    const { contacts, table } = this.#parts;
    if (this.#missing?.version !== table.version) {
      this.#missing = { version: table.version, at: contacts.missing((who) => this.#isLive(who)) };
    }
    return this.#missing.at;
  }

  /** Whether `who`, a member id or an address, belongs to this node or to a live peer. */
  #isLive(who: string): boolean {
    const { table } = this.#parts;
    const isMeant = ({ id, address }: MemberRecord) => id === who || address === who;
    return isMeant(table.self) || table.livePeers().some(({ record }) => isMeant(record));
  }
}
