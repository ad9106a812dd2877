// The SWIM failure detector: sends the probes that probe-scheduler.ts schedules, and suspects or redials
// members that do not answer. It also notices when its own timers fire late, so that it does not blame other
// members for this node's slowness.

import type { MemberId } from "../../base/ids.ts";
import type { Probe, ProbeAck, ProbeNack, ProbeRequest } from "../messages/members.ts";
import type { MembershipOptions } from "../options.ts";
import type { Correspondent, GossipSender, Step } from "./gossip-sender.ts";
import type { GossipUpdateHandler } from "./gossip-update-handler.ts";
import type { LocalHealthScore } from "./local-health-score.ts";
import type { MemberTable } from "./member-table.ts";
import type { ProbeAction, ProbeScheduler, ProbeView } from "./probe-scheduler.ts";
import { isOut } from "./record-merge.ts";

/** If a timer fires later than this, probe timeouts are extended: acks may be waiting unread. */
const LATE_MS_MIN = 50;
const LATE_GRACE_MS = 20;
/** A timer that fires later than this is treated as an event-loop stall, even if none was reported. */
const STALL_MS_MIN = 1_000;

export interface FailureDetectorParts extends Pick<ProbeView, "areAllHeard"> {
  readonly options: MembershipOptions;
  readonly table: MemberTable;
  readonly messenger: GossipSender;
  readonly prober: ProbeScheduler;
  readonly awareness: LocalHealthScore;
  readonly view: GossipUpdateHandler;
}

/** Runs SWIM failure detection: sends the scheduled probes, and suspects members that do not answer. */
export class FailureDetector {
  readonly #parts: FailureDetectorParts;
  readonly #members: ProbeView;

  constructor(parts: FailureDetectorParts) {
    this.#parts = parts;
    this.#members = probeView(parts);
  }

  /** Runs what is due. The next probe starts last, because timeouts can change its target and interval. */
  tick(step: Step): void {
    const { prober, view } = this.#parts;
    const nowMs = step.now.monoMs;
    this.#run(step, (actions) => prober.tick(this.#members, nowMs, actions));
    view.tickSuspicions(step);
    this.#run(step, (actions) => prober.tickRound(this.#members, nowMs, actions));
  }

  /** When the next probe action or suspicion timeout is due. */
  deadlineMs(): number {
    const { prober, table } = this.#parts;
    let deadlineMs = prober.deadlineMs(table.livePeers().length > 0);
    for (const { suspicion } of table.suspects()) {
      if (suspicion !== undefined) deadlineMs = Math.min(deadlineMs, suspicion.deadlineMs);
    }
    return deadlineMs;
  }

  /** Probes a member at once, because the connection to it broke. */
  probeUrgently(id: MemberId, step: Step): void {
    const { prober } = this.#parts;
    this.#run(step, (actions) => prober.probeUrgently(id, this.#members, step.now.monoMs, actions));
  }

  /** Acks a probe only if it names this node. It may be meant for an earlier node at this address. */
  answer(sender: Correspondent, probe: Probe, step: Step): void {
    const { messenger, table } = this.#parts;
    if (probe.target !== table.self.id) return;
    const updates = messenger.updatesFor(sender.id);
    messenger.send(sender, { kind: "ack", seq: probe.seq, updates }, step);
  }

  help(sender: Correspondent, { seq, target }: ProbeRequest, step: Step): void {
    const { messenger, prober, table } = this.#parts;
    const record = table.get(target)?.record;
    if (record === undefined || target === table.self.id || isOut(record.ringState)) {
      messenger.send(sender, { kind: "nack", seq }, step);
      return;
    }
    const relay = { asker: sender.id, address: sender.address, seq, target };
    this.#run(step, (actions) => prober.relay(relay, step.now.monoMs, actions));
  }

  /** Handles the ack or nack of a probe that this node sent or relayed. */
  answered(from: MemberId, { kind, seq }: ProbeAck | ProbeNack, step: Step): void {
    const { prober } = this.#parts;
    this.#run(step, (actions) => {
      if (kind === "ack") prober.onAck(from, seq, actions);
      else prober.onNack(from, seq, this.#members, actions);
    });
  }

  /**
   * Extends probe timeouts if this node's timer fired late. Returns the delay in ms if it was long enough to
   * count as a pause of the process, and otherwise 0.
   */
  excuseLateness(nowMs: number): number {
    const { options, prober, table } = this.#parts;
    const lateMs = nowMs - this.deadlineMs();
    if (lateMs <= Math.max(LATE_MS_MIN, options.probeTimeoutMs / 2)) return 0;
    if (lateMs >= STALL_MS_MIN) return lateMs;
    const untilMs = nowMs + LATE_GRACE_MS;
    prober.postponeDue(nowMs, untilMs);
    for (const { suspicion } of table.suspects()) {
      if (suspicion !== undefined && suspicion.deadlineMs <= nowMs) suspicion.postpone(untilMs);
    }
    return 0;
  }

  /** Runs a call to the probe scheduler, and then performs the actions that the call produced. */
  #run(step: Step, run: (actions: ProbeAction[]) => void): void {
    const actions: ProbeAction[] = [];
    run(actions);
    for (const action of actions) this.#perform(action, step);
  }

  #perform(action: ProbeAction, step: Step): void {
    const { messenger } = this.#parts;
    switch (action.do) {
      case "probe": {
        const { target, seq } = action;
        messenger.sendTo(target, { kind: "probe", seq, target, updates: messenger.updatesFor(target) }, step);
        return;
      }
      case "request": {
        const { helper, target, seq } = action;
        const updates = messenger.updatesFor(helper);
        messenger.sendTo(helper, { kind: "probeRequest", seq, target, updates }, step);
        return;
      }
      case "ack":
      case "nack": {
        const { to: id, address, do: kind, seq } = action;
        messenger.send({ id, address }, kind === "ack" ? { kind, seq, updates: [] } : { kind, seq }, step);
        return;
      }
      case "verdict":
        this.#takeVerdict(action, step);
    }
  }

  #takeVerdict(verdict: Extract<ProbeAction, { do: "verdict" }>, step: Step): void {
    const { awareness, messenger, table, view } = this.#parts;
    awareness.apply(verdict.awarenessDelta);
    const member = table.get(verdict.target);
    if (member === undefined || isOut(member.record.ringState)) return;
    // Redial if the member sent nothing directly: the link may be half-open even if indirect probes succeed.
    if (member.heardMs < verdict.sinceMs) messenger.maybeRedial(member, step);
    if (verdict.outcome === "silent") view.accuse(member, step);
  }
}

function probeView({ table, awareness, areAllHeard }: FailureDetectorParts): ProbeView {
  return {
    areAllHeard,
    isProbeable: (id) => {
      const record = table.get(id)?.record;
      return record !== undefined && !isOut(record.ringState) && record.liveness !== "dead";
    },
    get targets() {
      return table.livePeers().map(({ record }) => record.id);
    },
    get helpers() {
      const alive = table.livePeers().filter(({ record }) => record.liveness === "alive");
      return alive.map(({ record }) => record.id);
    },
    get score() {
      return awareness.score;
    },
  };
}
