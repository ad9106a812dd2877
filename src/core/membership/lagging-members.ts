// Finds members that missed a ring change: in a large cluster, gossip may not reach every member.
//
// A member may report a different ring than this node because it is still copying its slots, or because one
// of the two missed a ring change. Exchanging member tables (a full sync) repairs a missed change, and is
// otherwise harmless. So such members are asked for a full sync, one at a time, at eight times the normal
// rate.

import type { Prng } from "../../base/hashing/prng.ts";
import type { RingId } from "../../base/ids.ts";
import { isInRing } from "../messages/members.ts";
import type { Member, MemberTable } from "./member-table.ts";

/** Delay before the first extra full sync: a ring change usually reaches all members within a second. */
const GRACE_MS = 2_000;
/** The interval between extra full syncs, as a fraction of the normal interval. */
const INTERVAL_SHARE = 1 / 8;

/** Picks members that may have missed a ring change, for an extra exchange of member tables. */
export class LaggingMembers {
  readonly #table: MemberTable;
  readonly #ringId: () => RingId | "";
  readonly #prng: Prng;
  /** A cache of the lagging members, valid for one version of the member table and one ring. */
  #found: { readonly version: number; readonly ringId: RingId | ""; readonly members: readonly Member[] };
  /** The ring ID seen last. When it changes, members get a grace period before they count as lagging. */
  #knownRingId: RingId | "" = "";
  #askAtMs: number;

  /** @param ringId Returns the current ring's id, or "" if there is no ring. */
  constructor(table: MemberTable, ringId: () => RingId | "", prng: Prng, nowMs: number) {
    this.#table = table;
    this.#ringId = ringId;
    this.#prng = prng;
    this.#found = { version: -1, ringId: "", members: [] };
    this.#askAtMs = nowMs;
  }

  /** When the next extra full sync is due; `Infinity` while no live ring member lags. */
  deadlineMs(): number {
    return this.#members().length > 0 ? this.#askAtMs : Number.POSITIVE_INFINITY;
  }

  /** The member to sync with now, if any. `syncIntervalMs`: the normal interval between full syncs. */
  due(nowMs: number, syncIntervalMs: number): Member | undefined {
    if (nowMs < this.deadlineMs()) return undefined;
    const ringId = this.#ringId();
    const isNew = ringId !== this.#knownRingId;
    this.#knownRingId = ringId;
    this.#askAtMs = nowMs + (isNew ? GRACE_MS : syncIntervalMs * INTERVAL_SHARE);
    return isNew ? undefined : this.#prng.pick(this.#members());
  }

  #members(): readonly Member[] {
    const { version } = this.#table;
    const ringId = this.#ringId();
    if (this.#found.version === version && this.#found.ringId === ringId) return this.#found.members;
    const isBehind = ({ record }: Member) => isInRing(record.ringState) && record.settledRingId !== ringId;
    const members = ringId === "" ? [] : this.#table.livePeers().filter(isBehind);
    this.#found = { version, ringId, members };
    return members;
  }
}
