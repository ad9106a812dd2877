import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import {
  type ProbeAction,
  ProbeScheduler,
  type ProbeView,
  RELAYS_MAX,
} from "../../../../src/core/membership/probe-scheduler.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../../src/core/options.ts";

const id = (name: string) => name as MemberId;
const PEERS = ["a", "b", "c", "d", "e"].map(id);

function viewOf(peers: readonly MemberId[], score = 0): ProbeView {
  return { isProbeable: (peer) => peers.includes(peer), targets: peers, helpers: peers, score };
}

function start(peers: readonly MemberId[] = PEERS) {
  const prober = new ProbeScheduler(MEMBERSHIP_DEFAULTS, new Prng(7), 0);
  const out: ProbeAction[] = [];
  for (const peer of peers) prober.add(peer, 0);
  return { prober, out, view: viewOf(peers), startMs: prober.deadlineMs(true) };
}

const take = (out: ProbeAction[]) => out.splice(0);

describe("ProbeScheduler in rounds", () => {
  test("ProbeScheduler probes every member once per round, in an order that differs from round to round", () => {
    const { prober, out, view, startMs } = start();
    const rounds: MemberId[][] = [];

    for (let round = 0; round < 4; round++) {
      const order: MemberId[] = [];
      for (let turn = 0; turn < PEERS.length; turn++) {
        prober.tickRound(view, startMs + (round * PEERS.length + turn) * 500, out);
        const [probe] = take(out);
        if (probe?.do !== "probe") throw new Error("expected a probe");
        prober.onAck(probe.target, probe.seq, out);
        take(out);
        order.push(probe.target);
      }
      rounds.push(order);
    }

    for (const order of rounds) expect([...order].sort()).toEqual(PEERS);
    expect(new Set(rounds.map((order) => order.join())).size).toBeGreaterThan(1);
  });

  test("ProbeScheduler starts indirect probes after the timeout, and decides at the end of the interval", () => {
    const { prober, out, view, startMs } = start();

    prober.tickRound(view, startMs, out);
    const [probe] = take(out);
    prober.tick(view, startMs + 199, out);
    expect(take(out)).toEqual([]);
    prober.tick(view, startMs + 200, out);
    const requests = take(out);
    prober.tick(view, startMs + 500, out);

    expect(requests).toHaveLength(3);
    for (const request of requests) {
      expect(request).toMatchObject({ do: "request", target: (probe as { target: MemberId }).target });
      expect(request).not.toMatchObject({ helper: (probe as { target: MemberId }).target });
    }
    expect(take(out)).toMatchObject([{ do: "verdict", outcome: "silent", awarenessDelta: 3 }]);
  });

  test("ProbeScheduler lengthens the interval, but not the timeout, when local health is poor", () => {
    const { prober, out, startMs } = start();
    const ill = viewOf(PEERS, 2);

    prober.tickRound(ill, startMs, out);
    prober.tick(ill, startMs + 200, out);
    expect(take(out)).toHaveLength(4);
    prober.tick(ill, startMs + 1_499, out);
    prober.tickRound(ill, startMs + 1_499, out);
    expect(take(out)).toEqual([]);
    prober.tick(ill, startMs + 1_500, out);
    prober.tickRound(ill, startMs + 1_500, out);

    expect(take(out).map((action) => action.do)).toEqual(["verdict", "probe"]);
  });

  test("ProbeScheduler probes the preferred member next", () => {
    const { prober, out, view, startMs } = start();

    prober.prefer(id("d"), startMs);
    prober.tickRound(view, startMs, out);

    expect(out).toMatchObject([{ do: "probe", target: "d" }]);
  });

  test("ProbeScheduler skips members that cannot be probed, and is idle if none can", () => {
    const { prober, out, startMs } = start();

    for (let turn = 0; turn < 10; turn++) prober.tickRound(viewOf([id("c")]), startMs + turn * 500, out);
    expect(new Set(out.map((action) => "target" in action && action.target))).toEqual(new Set(["c"]));
    take(out);
    prober.tickRound(viewOf([]), startMs + 9_000, out);

    expect(out).toEqual([]);
  });
});

describe("ProbeScheduler and answers", () => {
  test("ProbeScheduler accepts an answer only from the target or from a helper that it asked", () => {
    const { prober, out, view, startMs } = start();
    prober.prefer(id("a"), startMs);
    prober.tickRound(view, startMs, out);
    const [probe] = take(out);
    if (probe?.do !== "probe") throw new Error("expected a probe");

    prober.onAck(id("b"), probe.seq, out);
    expect(take(out)).toEqual([]);
    prober.onAck(id("a"), probe.seq + 1, out);
    expect(take(out)).toEqual([]);
    prober.onAck(id("a"), probe.seq, out);

    expect(take(out)).toMatchObject([
      { do: "verdict", target: "a", outcome: "answered", awarenessDelta: -1 },
    ]);
  });

  test("ProbeScheduler worsens local health for silent helpers, but not for those that sent a nack", () => {
    const { prober, out, view, startMs } = start();
    prober.tickRound(view, startMs, out);
    take(out);
    prober.tick(view, startMs + 200, out);
    const [first, second] = take(out);
    if (first?.do !== "request" || second?.do !== "request") throw new Error("expected requests");

    prober.onNack(first.helper, first.seq, view, out);
    prober.onNack(first.helper, first.seq, view, out);
    prober.onNack(second.helper, second.seq, view, out);
    prober.tick(view, startMs + 500, out);

    expect(take(out)).toMatchObject([{ outcome: "silent", awarenessDelta: 1 }]);
  });

  test("ProbeScheduler decides an urgent probe as soon as all helpers sent a nack", () => {
    const { prober, out, view } = start();
    prober.probeUrgently(id("a"), view, 1_000, out);
    const [probe, ...requests] = take(out);

    expect(probe).toMatchObject({ do: "probe", target: "a" });
    expect(requests).toHaveLength(3);
    for (const request of requests) {
      if (request.do === "request") prober.onNack(request.helper, request.seq, view, out);
    }

    expect(take(out)).toMatchObject([{ do: "verdict", target: "a", outcome: "silent", awarenessDelta: 0 }]);
  });

  test("ProbeScheduler decides an urgent probe after 1.25 timeouts when no helper replies", () => {
    const { prober, out, view } = start();
    prober.probeUrgently(id("a"), view, 1_000, out);
    take(out);

    prober.tick(view, 1_249, out);
    expect(take(out)).toEqual([]);
    prober.tick(view, 1_250, out);

    expect(take(out)).toMatchObject([{ outcome: "silent", awarenessDelta: 3 }]);
  });

  test("ProbeScheduler cancels a member's probes in flight without a verdict", () => {
    const { prober, out, view } = start();
    prober.probeUrgently(id("a"), view, 1_000, out);
    take(out);

    prober.drop(id("a"));
    prober.tick(view, 9_000, out);

    expect(take(out)).toEqual([]);
  });

  test("ProbeScheduler extends deadlines after a stall, and postpones a late verdict only once", () => {
    const { prober, out, view } = start();
    prober.probeUrgently(id("a"), view, 1_000, out);
    take(out);

    prober.shift(1_000, 2_240);
    prober.tick(view, 2_240, out);
    expect(take(out)).toEqual([]);
    prober.postponeDue(2_260, 2_280);
    prober.tick(view, 2_260, out);
    expect(take(out)).toEqual([]);
    prober.postponeDue(2_290, 2_310);
    prober.tick(view, 2_290, out);

    expect(take(out)).toMatchObject([{ do: "verdict", outcome: "silent" }]);
  });
});

describe("ProbeScheduler as a helper", () => {
  const request = { asker: id("z"), address: "z:1", seq: 77, target: id("a") };

  test("ProbeScheduler passes the target's ack on to the asker", () => {
    const { prober, out } = start();
    prober.relay(request, 0, out);
    const [probe] = take(out);
    if (probe?.do !== "probe") throw new Error("expected a probe");

    prober.onAck(id("a"), probe.seq, out);

    expect(take(out)).toEqual([{ do: "ack", to: "z", address: "z:1", seq: 77 }]);
  });

  test("ProbeScheduler sends a nack at 80 % of the timeout, and nothing after it", () => {
    const { prober, out, view } = start();
    prober.relay(request, 0, out);
    const [probe] = take(out);
    if (probe?.do !== "probe") throw new Error("expected a probe");

    prober.tick(view, 159, out);
    expect(take(out)).toEqual([]);
    prober.tick(view, 160, out);
    expect(take(out)).toEqual([{ do: "nack", to: "z", address: "z:1", seq: 77 }]);
    prober.onAck(id("a"), probe.seq, out);

    expect(take(out)).toEqual([]);
  });

  test("ProbeScheduler ignores requests past its bound", () => {
    const { prober, out } = start();

    for (let seq = 0; seq < RELAYS_MAX + 5; seq++) prober.relay({ ...request, seq }, 0, out);

    expect(out).toHaveLength(RELAYS_MAX);
  });
});
