// The failure detector's probe schedule (SWIM section 4; Lifeguard's nacks). The scheduler knows only ids and
// times: it returns actions, and failure-detector.ts turns them into messages and suspicions.
//
// One member is probed per interval, round robin. The order is shuffled after each pass, so a member waits at
// most two passes for its next probe. Without an ack within the timeout, other members (*helpers*) are asked
// to probe it indirectly. Without an ack by the end of the interval, the probe's outcome (*verdict*) is
// "silent". When a connection breaks, an urgent probe goes out directly and indirectly at once. It ends after
// 1.25 timeouts, or as soon as all helpers report failure (a nack).
//
// Invariants:
// 1. At most one probe per target is in flight; each ends in exactly one verdict, unless the target is
//    dropped.
// 2. Only the target itself, or a helper that was asked, can answer a probe.
// 3. A helper always answers: with an ack when it got one, or else with a nack at 80 % of the timeout. If
//    helpers send neither, this node is probably the one that is cut off.

import type { Prng } from "../../base/hashing/prng.ts";
import { compareIds, type MemberId } from "../../base/ids.ts";
import type { MembershipOptions } from "../options.ts";

/** The most concurrent indirect probes for other members. Further requests get no ack or nack. */
export const RELAYS_MAX = 1_024;

/**
 * A node that probes a target for another member reports failure (a nack) after this fraction of the probe
 * timeout. The report then arrives before the requester's own timeout.
 */
const NACK_SHARE = 0.8;

/** The timeout of the extra probe sent when a connection breaks, in normal probe timeouts. */
const URGENT_TIMEOUTS = 1.25;

/** An output of the probe scheduler: a message to send, or the outcome of a probe. */
export type ProbeAction =
  | { readonly do: "probe"; readonly target: MemberId; readonly seq: number }
  | { readonly do: "request"; readonly helper: MemberId; readonly target: MemberId; readonly seq: number }
  /** Answers another member's request for an indirect probe. */
  | { readonly do: "ack" | "nack"; readonly to: MemberId; readonly address: string; readonly seq: number }
  | {
      readonly do: "verdict";
      readonly target: MemberId;
      readonly outcome: "answered" | "silent";
      /** When the probe was sent. */
      readonly sinceMs: number;
      /** The change to this node's local health score (Lifeguard). */
      readonly awarenessDelta: number;
    };

/** The members available for direct and indirect probes. Lists are sorted by id. */
export interface ProbeView {
  isProbeable(member: MemberId): boolean;
  /** Whether heartbeats have just shown that every member is alive, so that a probe can be skipped. */
  readonly areAllHeard?: ((nowMs: number) => boolean) | undefined;
  /** All members to probe: alive or suspect. */
  readonly targets: readonly MemberId[];
  /** Alive members, which may be asked for indirect probes. */
  readonly helpers: readonly MemberId[];
  /** This node's local health score (Lifeguard); 0 is healthy. */
  readonly score: number;
}

interface RunningProbe {
  readonly seq: number;
  readonly target: MemberId;
  readonly sinceMs: number;
  readonly isUrgent: boolean;
  /** When to request indirect probes; `Infinity` once they have been requested. */
  indirectMs: number;
  verdictMs: number;
  isPostponed: boolean;
  readonly helpers: Set<MemberId>;
  readonly nacks: Set<MemberId>;
}

/** One indirect probe done for another member. */
interface Relay {
  readonly seq: number;
  readonly target: MemberId;
  readonly asker: MemberId;
  readonly address: string;
  readonly askerSeq: number;
  nackMs: number;
}

/** Tracks this node's probes and those it relays for others. All times are monotonic milliseconds. */
export class ProbeScheduler {
  readonly #options: MembershipOptions;
  readonly #prng: Prng;
  /** The members still to probe in this round-robin pass. The next target is the last element. */
  #round: MemberId[] = [];
  #nextMs: number;
  /** The probe sequence number. It starts at random, so acks meant for a previous process do not match. */
  #seq: number;
  readonly #probes = new Map<number, RunningProbe>();
  readonly #relays = new Map<number, Relay>();

  constructor(options: MembershipOptions, prng: Prng, nowMs: number) {
    this.#options = options;
    this.#prng = prng;
    this.#seq = prng.uint32();
    // Start at a random time, so that nodes started together do not all probe at once.
    this.#nextMs = nowMs + prng.float() * options.probeIntervalMs;
  }

  /** When the next probe or timeout is due. `hasTargets`: whether there is any member to probe. */
  deadlineMs(hasTargets: boolean): number {
    let deadlineMs = hasTargets ? this.#nextMs : Number.POSITIVE_INFINITY;
    for (const probe of this.#probes.values()) {
      deadlineMs = Math.min(deadlineMs, probe.indirectMs, probe.verdictMs);
    }
    for (const relay of this.#relays.values()) deadlineMs = Math.min(deadlineMs, relay.nackMs);
    return deadlineMs;
  }

  /** Adds a probe target at a random position in the rest of the round-robin pass. */
  add(member: MemberId, nowMs: number): void {
    this.#wake(nowMs);
    if (this.#round.includes(member)) return;
    this.#round.splice(this.#prng.below(this.#round.length + 1), 0, member);
  }

  /** Makes a suspected member the next probe target, so that the suspicion is confirmed or refuted soon. */
  prefer(member: MemberId, nowMs: number): void {
    this.#wake(nowMs);
    const index = this.#round.indexOf(member);
    if (index !== -1) this.#round.splice(index, 1);
    this.#round.push(member);
  }

  /** Cancels, without an outcome, the probes of a member that is dead, has left or was evicted. */
  drop(member: MemberId): void {
    for (const probe of this.#probes.values()) {
      if (probe.target === member) this.#probes.delete(probe.seq);
    }
  }

  /** Probes the member at once, directly and indirectly. */
  probeUrgently(member: MemberId, view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    const running = this.#probeOf(member);
    if (running?.isUrgent) return;
    // Cancel the regular probe of this member: the urgent probe sends the same requests.
    if (running !== undefined) this.#probes.delete(running.seq);
    const verdictMs = nowMs + URGENT_TIMEOUTS * this.#options.probeTimeoutMs * (view.score + 1);
    out.push(this.#start({ target: member, isUrgent: true, sinceMs: nowMs, indirectMs: nowMs, verdictMs }));
    this.#askDue(view, nowMs, out);
  }

  /** Probes a target on behalf of another member. Ignored if {@link RELAYS_MAX} such probes are running. */
  relay(request: Omit<Relay, "askerSeq" | "nackMs">, nowMs: number, out: ProbeAction[]): void {
    if (this.#relays.size >= RELAYS_MAX) return;
    const seq = this.#nextSeq();
    const nackMs = nowMs + NACK_SHARE * this.#options.probeTimeoutMs;
    const { asker, address, target } = request;
    this.#relays.set(seq, { seq, target, asker, address, askerSeq: request.seq, nackMs });
    out.push({ do: "probe", target, seq });
  }

  /** Handles a probe's ack. Only the target, or a member asked to probe it indirectly, may answer. */
  onAck(from: MemberId, seq: number, out: ProbeAction[]): void {
    const relay = this.#relays.get(seq);
    if (relay !== undefined && relay.target === from) {
      this.#relays.delete(seq);
      out.push({ do: "ack", to: relay.asker, address: relay.address, seq: relay.askerSeq });
      return;
    }
    const probe = this.#probes.get(seq);
    if (probe === undefined || (probe.target !== from && !probe.helpers.has(from))) return;
    this.#finish(probe, "answered", out);
  }

  /** Handles a nack: a member that was asked for an indirect probe got no answer from the target either. */
  onNack(from: MemberId, seq: number, view: ProbeView, out: ProbeAction[]): void {
    const probe = this.#probes.get(seq);
    if (probe === undefined || !probe.helpers.has(from)) return;
    probe.nacks.add(from);
    const isUnanimous = probe.nacks.size === probe.helpers.size;
    if (probe.isUrgent && isUnanimous && view.score === 0) this.#finish(probe, "silent", out);
  }

  /** Sends the nacks and indirect probe requests that are due, and ends probes that have timed out. */
  tick(view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    for (const relay of this.#relays.values()) if (relay.nackMs <= nowMs) this.#nack(relay, out);
    this.#askDue(view, nowMs, out);
    for (const probe of this.#probes.values()) {
      if (probe.verdictMs <= nowMs) this.#finish(probe, "silent", out);
    }
  }

  /**
   * Starts the next probe if due. Call {@link tick} first: a probe that times out there can worsen the local
   * health score, and that score scales the probe interval.
   */
  tickRound(view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    if (nowMs < this.#nextMs) return;
    const intervalMs = this.#options.probeIntervalMs * (view.score + 1);
    // If the timer fired late, do not catch up on missed probes: wait at least half an interval.
    this.#nextMs = Math.max(this.#nextMs + intervalMs, nowMs + intervalMs / 2);
    if (view.score === 0 && view.areAllHeard?.(nowMs) === true) return;
    const target = this.#nextTarget(view);
    if (target === undefined) return;
    const indirectMs = nowMs + this.#options.probeTimeoutMs;
    out.push(
      this.#start({ target, isUrgent: false, sinceMs: nowMs, indirectMs, verdictMs: nowMs + intervalMs }),
    );
  }

  /** Extends all probes in flight by `ms` after a stall of this node: their answers may be waiting unread. */
  shift(ms: number, nowMs: number): void {
    this.#nextMs = Math.max(this.#nextMs, nowMs);
    for (const probe of this.#probes.values()) {
      probe.indirectMs += ms;
      probe.verdictMs += ms;
    }
    for (const relay of this.#relays.values()) relay.nackMs += ms;
  }

  /** Gives each timed-out probe a new deadline, `untilMs`. A probe is postponed at most once. */
  postponeDue(nowMs: number, untilMs: number): void {
    for (const probe of this.#probes.values()) {
      if (probe.isPostponed || probe.verdictMs > nowMs) continue;
      probe.isPostponed = true;
      probe.verdictMs = untilMs;
    }
  }

  /**
   * Makes an overdue probe due now. No probes run while there is no member to probe, and the failure detector
   * would mistake the old deadline for a pause of this process.
   */
  #wake(nowMs: number): void {
    this.#nextMs = Math.max(this.#nextMs, nowMs);
  }

  #start(probe: Omit<RunningProbe, "seq" | "isPostponed" | "helpers" | "nacks">): ProbeAction {
    const seq = this.#nextSeq();
    this.#probes.set(seq, { ...probe, seq, isPostponed: false, helpers: new Set(), nacks: new Set() });
    return { do: "probe", target: probe.target, seq };
  }

  #askDue(view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    for (const probe of this.#probes.values()) {
      if (probe.indirectMs > nowMs) continue;
      probe.indirectMs = Number.POSITIVE_INFINITY;
      const others = view.helpers.filter((helper) => helper !== probe.target);
      for (const helper of this.#prng.shuffled(others).slice(0, this.#options.indirectProbes)) {
        probe.helpers.add(helper);
        out.push({ do: "request", helper, target: probe.target, seq: probe.seq });
      }
    }
  }

  #finish(probe: RunningProbe, outcome: "answered" | "silent", out: ProbeAction[]): void {
    this.#probes.delete(probe.seq);
    const missed = probe.helpers.size === 0 ? 1 : probe.helpers.size - probe.nacks.size;
    const awarenessDelta = outcome === "answered" ? -1 : missed;
    out.push({ do: "verdict", target: probe.target, outcome, sinceMs: probe.sinceMs, awarenessDelta });
  }

  #nack(relay: Relay, out: ProbeAction[]): void {
    this.#relays.delete(relay.seq);
    out.push({ do: "nack", to: relay.asker, address: relay.address, seq: relay.askerSeq });
  }

  /** The next member in round-robin order that can be probed and has no probe in flight. */
  #nextTarget(view: ProbeView): MemberId | undefined {
    for (let wraps = 0; wraps < 2; ) {
      const target = this.#round.pop();
      if (target === undefined) {
        this.#round = this.#prng.shuffled([...view.targets].sort(compareIds));
        wraps++;
      } else if (view.isProbeable(target) && this.#probeOf(target) === undefined) return target;
    }
    return undefined;
  }

  #probeOf(target: MemberId): RunningProbe | undefined {
    for (const probe of this.#probes.values()) if (probe.target === target) return probe;
    return undefined;
  }

  #nextSeq(): number {
    this.#seq = (this.#seq + 1) >>> 0;
    return this.#seq;
  }
}
