// Schedules seed discovery and partition healing. A "look" is one discovery round, which dials a list of
// addresses. Three kinds of target are retried forever:
//
// 1. Until this node has a cluster's member table: all seeds (`--join`), and the nodes that dialled it.
// 2. Afterwards: the seeds that match no live member, and DNS names. A name may come to list another cluster,
//    or stop listing a member (`recovery/seed-listing.ts`).
// 3. Every `healIntervalMs`: one dead member (never one that left or was evicted). Dead ring members stay in
//    the member table, so even after a long partition the two sides still dial each other.
//
// Backoff: the first round starts at once. Each pause is an eighth of the time spent without success, within
// bounds, so a returning node is found in time proportional to its absence, and an unused address costs
// almost nothing. The next round comes sooner when a member dies or a new node dials this one. Rounds never
// overlap. A node without a cluster tells the operator so at growing intervals.
// Source: serf's reconnect, ringpop's partition healing (docs/partitions.md).

import type { Prng } from "../../base/hashing/prng.ts";
import type { MemberId } from "../../base/ids.ts";
import type { DiscoveryResult, NodeIdentity } from "../state-machine.ts";
import { mayResolveToMany } from "./bootstrap-election.ts";

/** Bounds of the pause between discovery rounds while this node has no cluster. */
const ALONE_MS_MIN = 250;
const ALONE_MS_MAX = 15_000;
/** The longest pause between discovery rounds for missing seeds; the shortest is `healIntervalMs`. */
const MISSING_MS_MAX = 60_000;
/** Backoff: the pause between discovery rounds is this fraction of the time spent searching so far. */
const PAUSE_SHARE = 1 / 8;
/** How long to remember a node that dialled this node. A waiting node dials again well within this time. */
const CALLER_MS = 30_000;
/** The most nodes to remember for dialling back. The oldest are dropped; they will dial again. */
const CALLERS_MAX = 64;
/** The first `waitingForSeeds` event comes after this long; the interval then doubles up to the maximum. */
const WAITING_MS_MIN = 2_000;
const WAITING_MS_MAX = 60_000;

interface Caller {
  readonly by: NodeIdentity;
  readonly atMs: number;
}

/** Decides when to dial seeds and dead members, and which. All times are monotonic milliseconds. */
export class DiscoverySchedule {
  /** The `--join` addresses as `host:port`, without repeats. This node's own may be among them. */
  readonly seeds: readonly string[];
  readonly #healIntervalMs: number;
  readonly #prng: Prng;
  readonly #callers = new Map<MemberId, Caller>();
  /** The members found at each seed address in the last discovery round. Omits silent addresses. */
  readonly #membersBySeed = new Map<string, readonly MemberId[]>();
  #isLooking = false;
  /** Whether the next discovery round follows the current round without a pause. */
  #isHurried = false;
  #lookAtMs: number;
  /** When the backoff was last reset. */
  #sinceMs: number;
  #waitingMs = WAITING_MS_MIN;
  #waitingAtMs: number;
  #healAtMs: number;

  constructor(
    config: { readonly seeds: readonly string[]; readonly healIntervalMs: number },
    prng: Prng,
    nowMs: number,
  ) {
    this.seeds = [...new Set(config.seeds)];
    this.#healIntervalMs = config.healIntervalMs;
    this.#prng = prng;
    this.#lookAtMs = nowMs;
    this.#sinceMs = nowMs;
    this.#waitingAtMs = nowMs + WAITING_MS_MIN;
    this.#healAtMs = nowMs + config.healIntervalMs * prng.float();
  }

  /** When the next discovery round is due; `Infinity` while a round is in flight. */
  get lookDeadlineMs(): number {
    return this.#isLooking ? Number.POSITIVE_INFINITY : this.#lookAtMs;
  }

  /** For a node without a cluster: when to next dial its seeds, or report that it is still waiting. */
  get aloneDeadlineMs(): number {
    return this.seeds.length === 0
      ? Number.POSITIVE_INFINITY
      : Math.min(this.lookDeadlineMs, this.#waitingAtMs);
  }

  /** When the next attempt to reach a dead member is due, if any member is dead. */
  get healDeadlineMs(): number {
    return this.#healAtMs;
  }

  /** The addresses to dial while this node has no cluster: the seeds, and nodes that dialled it recently. */
  discoveryAddresses(nowMs: number): readonly string[] {
    const met = new Set(this.seeds.flatMap((seed) => this.#membersBySeed.get(seed) ?? []));
    const callers = [...this.#callers.values()]
      .filter(({ by, atMs }) => nowMs - atMs < CALLER_MS && !met.has(by.id))
      .map(({ by }) => by.address);
    return [...new Set([...this.seeds, ...callers])];
  }

  /** The seeds that may lead to more than live members. `isLive` takes a member ID or an address. */
  missing(isLive: (who: string) => boolean): readonly string[] {
    return this.seeds.filter(
      (seed) => !isLive(seed) && (mayResolveToMany(seed) || !this.#membersBySeed.get(seed)?.every(isLive)),
    );
  }

  /** Starts a discovery round if one is due, and returns whether it did. {@link looked} ends the round. */
  beginsLook(nowMs: number): boolean {
    if (nowMs < this.lookDeadlineMs) return false;
    this.#isLooking = true;
    return true;
  }

  /** Ends a discovery round and schedules the next. `isAlone`: this node still has no cluster. */
  looked(sights: readonly DiscoveryResult[], isAlone: boolean, nowMs: number): void {
    for (const { at, met, isWhole } of sights) {
      const ids = met.map(({ id }) => id);
      if (isWhole) this.#membersBySeed.set(at, ids);
      else this.#membersBySeed.delete(at);
    }
    const [leastMs, mostMs] = isAlone ? [ALONE_MS_MIN, ALONE_MS_MAX] : [this.#healIntervalMs, MISSING_MS_MAX];
    // Dial a missing sole seed without backoff: after a restart, it founds a second cluster unless a member
    // reaches it soon.
    const isSoleSeedAway =
      !isAlone &&
      this.seeds.length === 1 &&
      sights.every(({ met, hasSelf }) => met.length === 0 && hasSelf !== true);
    const backoffMs = isSoleSeedAway ? 0 : (nowMs - this.#sinceMs) * PAUSE_SHARE;
    const pauseMs = Math.min(mostMs, Math.max(leastMs, backoffMs));
    // Add up to 10 % jitter, so that nodes started together do not all dial at the same time.
    this.#lookAtMs = this.#isHurried ? nowMs : nowMs + pauseMs * (1 + this.#prng.float() / 10);
    this.#isLooking = false;
    this.#isHurried = false;
  }

  /** Schedules the next discovery round as early as possible. */
  hurry(nowMs: number): void {
    this.#lookAtMs = Math.min(this.#lookAtMs, nowMs);
    this.#isHurried = this.#isLooking;
  }

  /**
   * Remembers a node that dialled this node, in order to dial it back. The next discovery round starts at
   * once if the caller is new, has restarted, or reports a different cluster ID.
   */
  called(by: NodeIdentity, nowMs: number): void {
    const known = this.#callers.get(by.id)?.by;
    const isChanged = known?.generation !== by.generation || known.clusterId !== by.clusterId;
    this.#callers.delete(by.id);
    this.#callers.set(by.id, { by, atMs: nowMs });
    const [oldest] = this.#callers.keys();
    if (this.#callers.size > CALLERS_MAX && oldest !== undefined) this.#callers.delete(oldest);
    if (isChanged) this.hurry(nowMs);
  }

  /** If a `waitingForSeeds` event is due, returns its seeds: the silent ones, or all if all answered. */
  waitingFor(nowMs: number): readonly string[] | undefined {
    if (nowMs < this.#waitingAtMs || this.seeds.length === 0) return undefined;
    this.#waitingMs = Math.min(WAITING_MS_MAX, this.#waitingMs * 2);
    this.#waitingAtMs = nowMs + this.#waitingMs;
    const silent = this.seeds.filter((seed) => !this.#membersBySeed.has(seed));
    return silent.length > 0 ? silent : this.seeds;
  }

  /** Resets the backoff, after the first peer was found or a member died. */
  changed(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#lookAtMs = Math.min(this.#lookAtMs, nowMs + this.#healIntervalMs);
    this.#waitingMs = WAITING_MS_MIN;
    this.#waitingAtMs = nowMs + WAITING_MS_MIN;
  }

  /** Looks the seed names up now and again soon, to see a new ring member listed before it can fail. */
  memberEntered(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.hurry(nowMs);
  }

  /** Moves overdue deadlines to now, after a stall of this node. */
  resume(nowMs: number): void {
    this.#lookAtMs = Math.max(this.#lookAtMs, nowMs);
    this.#waitingAtMs = Math.max(this.#waitingAtMs, nowMs);
    this.#healAtMs = Math.max(this.#healAtMs, nowMs);
  }

  /** Picks a random dead member to reconnect to, if an attempt is due. `dead` must be sorted by id. */
  healDue(dead: readonly MemberId[], nowMs: number): MemberId | undefined {
    if (nowMs < this.#healAtMs) return undefined;
    this.#healAtMs = nowMs + this.#healIntervalMs;
    return this.#prng.pick(dead);
  }
}
