// The failure detector's probe schedule (SWIM section 4; Lifeguard's nacks). The prober knows only ids and
// times: it returns actions, and probing.ts turns them into messages and suspicions.
//
// Each interval one member is probed, round robin over a list that is shuffled at every wrap, so that each is
// probed within two rounds. Without an ack within the timeout, helpers are asked for indirect probes. Without
// an ack by the end of the (health-scaled) interval, the verdict is "silent". An urgent probe (the link just
// broke) goes out directly and indirectly at once, and ends after 1.25 timeouts or as soon as all helpers
// have sent nacks: a broken link is evidence, and waiting adds little.
//
// Invariants:
// 1. At most one probe per target is in flight; each ends in exactly one verdict, unless the target is
//    dropped.
// 2. Only the target itself, or a helper that was asked, can answer a probe.
// 3. A helper always answers: with an ack when it got one, or else with a nack at 80 % of the timeout.
//    Helpers that do neither are the sign that this node, not the target, is cut off.

import { compareIds, type MemberId } from "../../base/ids.ts";
import type { Prng } from "../../base/prng.ts";
import type { MembershipOptions } from "../options.ts";

/**
 * Indirect probes done for others at once. Further requests are ignored: to the asker that is a missed nack.
 */
export const RELAYS_MAX = 1_024;

/**
 * Part of the timeout after which a helper says that it got no answer, so that the nack arrives before the
 * verdict.
 */
const NACK_SHARE = 0.8;

/** Length of an urgent probe in timeouts: the helpers' nacks (at 0.8) and their way back fit in. */
const URGENT_TIMEOUTS = 1.25;

/** What the prober wants done. */
export type ProbeAction =
  | { readonly do: "probe"; readonly target: MemberId; readonly seq: number }
  | { readonly do: "request"; readonly helper: MemberId; readonly target: MemberId; readonly seq: number }
  /** Answers a request of another member. */
  | {
      readonly do: "ack" | "nack";
      readonly to: MemberId;
      readonly address: string;
      readonly seq: number;
    }
  | {
      readonly do: "verdict";
      readonly target: MemberId;
      readonly outcome: "answered" | "silent";
      /** When the probe was sent. */
      readonly sinceMs: number;
      /** What the outcome says of this node's own health. */
      readonly awarenessDelta: number;
    };

/** The members available as targets and helpers. Lists are in the order of ids. */
export interface ProbeView {
  isProbeable(member: MemberId): boolean;
  /** All members to probe: alive or suspect. */
  readonly targets: readonly MemberId[];
  /** Alive members, which may be asked for indirect probes. */
  readonly helpers: readonly MemberId[];
  /** The local health score. */
  readonly score: number;
}

interface RunningProbe {
  readonly seq: number;
  readonly target: MemberId;
  readonly sinceMs: number;
  readonly isUrgent: boolean;
  /** When helpers are asked; `Infinity` once they have been. */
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
export class Prober {
  readonly #options: MembershipOptions;
  readonly #prng: Prng;
  /** The rest of this round, next one last. */
  #round: MemberId[] = [];
  #nextMs: number;
  /** Starts at a random number, so that a restarted process does not mistake an old ack for its own. */
  #seq: number;
  readonly #probes = new Map<number, RunningProbe>();
  readonly #relays = new Map<number, Relay>();

  constructor(options: MembershipOptions, prng: Prng, nowMs: number) {
    this.#options = options;
    this.#prng = prng;
    this.#seq = prng.uint32();
    // Nodes started together do not probe in step.
    this.#nextMs = nowMs + prng.float() * options.probeIntervalMs;
  }

  /** When the next action is due, given whether any member can be probed. */
  deadlineMs(hasTargets: boolean): number {
    let deadlineMs = hasTargets ? this.#nextMs : Number.POSITIVE_INFINITY;
    for (const probe of this.#probes.values()) {
      deadlineMs = Math.min(deadlineMs, probe.indirectMs, probe.verdictMs);
    }
    for (const relay of this.#relays.values()) deadlineMs = Math.min(deadlineMs, relay.nackMs);
    return deadlineMs;
  }

  /** A member can be probed from now on: it gets a random place in the rest of the round. */
  add(member: MemberId, nowMs: number): void {
    this.#wake(nowMs);
    if (this.#round.includes(member)) return;
    this.#round.splice(this.#prng.below(this.#round.length + 1), 0, member);
  }

  /**
   * Makes the member the next one to be probed: it was accused, and a second opinion (or its answer) is
   * wanted soon.
   */
  prefer(member: MemberId, nowMs: number): void {
    this.#wake(nowMs);
    const index = this.#round.indexOf(member);
    if (index !== -1) this.#round.splice(index, 1);
    this.#round.push(member);
  }

  /** Cancels the probes of a member that is dead or out, without a verdict. */
  drop(member: MemberId): void {
    for (const probe of this.#probes.values()) {
      if (probe.target === member) this.#probes.delete(probe.seq);
    }
  }

  /** Probes the member at once, directly and indirectly. */
  probeUrgently(member: MemberId, view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    const running = this.#probeOf(member);
    if (running?.isUrgent) return;
    // The urgent probe repeats the older probe's requests, so nothing is lost.
    if (running !== undefined) this.#probes.delete(running.seq);
    const lengthMs = URGENT_TIMEOUTS * this.#options.probeTimeoutMs * (view.score + 1);
    this.#start(member, { isUrgent: true, indirectMs: nowMs, verdictMs: nowMs + lengthMs }, nowMs, out);
    this.#askDue(view, nowMs, out);
  }

  /** Another member asks for an indirect probe. Does nothing past {@link RELAYS_MAX}. */
  relay(
    request: {
      readonly asker: MemberId;
      readonly address: string;
      readonly seq: number;
      readonly target: MemberId;
    },
    nowMs: number,
    out: ProbeAction[],
  ): void {
    if (this.#relays.size >= RELAYS_MAX) return;
    const seq = this.#nextSeq();
    const nackMs = nowMs + NACK_SHARE * this.#options.probeTimeoutMs;
    const { asker, address, target } = request;
    this.#relays.set(seq, { seq, target, asker, address, askerSeq: request.seq, nackMs });
    out.push({ do: "probe", target, seq });
  }

  /** Handles an ack. Acks from members that were not asked are ignored (invariant 2). */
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

  /** A helper says that it got no answer either. */
  onNack(from: MemberId, seq: number, view: ProbeView, out: ProbeAction[]): void {
    const probe = this.#probes.get(seq);
    if (probe === undefined || !probe.helpers.has(from)) return;
    probe.nacks.add(from);
    const isUnanimous = probe.nacks.size === probe.helpers.size;
    if (probe.isUrgent && isUnanimous && view.score === 0) this.#finish(probe, "silent", out);
  }

  /** Does what is due. */
  tick(view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    for (const relay of this.#relays.values()) if (relay.nackMs <= nowMs) this.#nack(relay, out);
    this.#askDue(view, nowMs, out);
    for (const probe of this.#probes.values()) {
      if (probe.verdictMs <= nowMs) this.#finish(probe, "silent", out);
    }
  }

  /**
   * Starts the next probe of the round if it is due. Separate from {@link tick}: verdicts change the score
   * first.
   */
  tickRound(view: ProbeView, nowMs: number, out: ProbeAction[]): void {
    if (nowMs < this.#nextMs) return;
    const intervalMs = this.#options.probeIntervalMs * (view.score + 1);
    // A late tick neither shortens the next interval nor makes up for what was missed.
    this.#nextMs = Math.max(this.#nextMs + intervalMs, nowMs + intervalMs / 2);
    const target = this.#nextTarget(view);
    if (target === undefined) return;
    const indirectMs = nowMs + this.#options.probeTimeoutMs;
    this.#start(target, { isUrgent: false, indirectMs, verdictMs: nowMs + intervalMs }, nowMs, out);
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

  /** Postpones due verdicts to `untilMs`, each at most once. */
  postponeDue(nowMs: number, untilMs: number): void {
    for (const probe of this.#probes.values()) {
      if (probe.isPostponed || probe.verdictMs > nowMs) continue;
      probe.isPostponed = true;
      probe.verdictMs = untilMs;
    }
  }

  /** The next probe's time may have passed while there were no targets. It is then due now, not late. */
  #wake(nowMs: number): void {
    this.#nextMs = Math.max(this.#nextMs, nowMs);
  }

  #start(
    target: MemberId,
    times: { readonly isUrgent: boolean; readonly indirectMs: number; readonly verdictMs: number },
    nowMs: number,
    out: ProbeAction[],
  ): void {
    const seq = this.#nextSeq();
    this.#probes.set(seq, {
      ...times,
      seq,
      target,
      sinceMs: nowMs,
      isPostponed: false,
      helpers: new Set(),
      nacks: new Set(),
    });
    out.push({ do: "probe", target, seq });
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

  /** The next member of the round that can be probed and is not being probed already. */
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
