import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { Heartbeats } from "../../../../src/core/liveness/heartbeats.ts";

const B = "b" as MemberId;
const C = "c" as MemberId;
const WALL_MS = 1_800_000_000_000;

function at(monoMs: number) {
  return { monoMs, wallMs: WALL_MS + monoMs };
}

function makeHeartbeats(members: readonly MemberId[] = [B]) {
  const outbox = new Outbox((id) => `${id}:1`);
  const heartbeats = new Heartbeats({ missedMax: 2, leaseMs: 5_000 }, outbox);
  heartbeats.track(members);
  const kinds = () =>
    outbox
      .take()
      .map((effect) => (effect.kind === "send" ? `${effect.message.kind} ${effect.to}` : effect.kind));
  return { heartbeats, kinds };
}

/** Returns a heartbeat reply with the round-trip time `tripMs`, from a peer whose clocks are `ahead`. */
function pong(sentMs: number, tripMs: number, ahead: { readonly monoMs?: number; readonly wallMs?: number }) {
  const half = sentMs + tripMs / 2;
  return {
    kind: "pong",
    sentMs,
    monoMs: half + (ahead.monoMs ?? 0),
    wallMs: WALL_MS + half + (ahead.wallMs ?? 0),
  } as const;
}

describe("Heartbeats", () => {
  test.each([
    [10, false],
    [240, true],
  ])("maySeemUnreachable for a stall of 300 ms that began %i ms after a ping returns %s", (ms, expected) => {
    const { heartbeats } = makeHeartbeats();
    heartbeats.tick(at(0));

    expect(heartbeats.maySeemUnreachable(B, 300, at(ms + 300))).toBe(expected);
  });

  test("pings every member each 250 ms", () => {
    const { heartbeats, kinds } = makeHeartbeats([B, C]);

    heartbeats.tick(at(0));
    expect(kinds()).toEqual(["ping b", "ping c"]);
    heartbeats.tick(at(100));
    expect(kinds()).toEqual([]);
    expect(heartbeats.deadline()).toBe(250);
    heartbeats.tick(at(250));

    expect(kinds()).toEqual(["ping b", "ping c"]);
  });

  test.each([
    ["is tracked", [B], [B]],
    ["is no longer tracked", [B], []],
    ["was not tracked at the time", [], [B]],
  ])("isSilentSince is true only after the last message of a member that %s", (_, before, after) => {
    const { heartbeats } = makeHeartbeats(before);
    heartbeats.heard(B, at(100));
    heartbeats.track(after);

    expect([100, 101].map((ms) => heartbeats.isSilentSince(B, ms))).toEqual([false, true]);
  });

  test("has no deadline when there is nobody to ping", () => {
    expect(makeHeartbeats([]).heartbeats.deadline()).toBe(Number.POSITIVE_INFINITY);
  });

  test("heard marks a member reachable, and returns true only the first time", () => {
    const { heartbeats } = makeHeartbeats();

    expect(heartbeats.isReachable(B)).toBe(false);
    expect(heartbeats.heard(B, at(0))).toBe(true);
    expect(heartbeats.heard(B, at(1))).toBe(false);
    expect(heartbeats.isReachable(B)).toBe(true);
    expect(heartbeats.heard(C, at(1))).toBe(false);
  });

  test("tick reports a member as lost after 2.5 silent intervals, and redials it every 500 ms", () => {
    const { heartbeats, kinds } = makeHeartbeats();
    heartbeats.link(B, true, at(0));
    heartbeats.heard(B, at(0));
    const lost: number[] = [];
    const redials: number[] = [];

    for (let ms = 0; ms <= 2_000; ms += 50) {
      if (heartbeats.tick(at(ms)).length > 0) lost.push(ms);
      if (kinds().includes("redial")) redials.push(ms);
    }

    expect(lost).toEqual([750]);
    expect(heartbeats.isReachable(B)).toBe(false);
    expect(redials).toEqual([750, 1_250, 1_750]);
  });

  test("link reports a member as lost only the first time that its connection closes", () => {
    const { heartbeats } = makeHeartbeats();
    heartbeats.heard(B, at(0));

    expect(heartbeats.link(B, false, at(1))).toBe(true);
    expect(heartbeats.link(B, false, at(2))).toBe(false);
  });

  test("tick reports no member as lost after this node's own stall", () => {
    const { heartbeats } = makeHeartbeats();
    heartbeats.heard(B, at(0));

    heartbeats.stalled(5_000, at(5_000));

    expect(heartbeats.tick(at(5_000))).toEqual([]);
    expect(heartbeats.isReachable(B)).toBe(true);
  });

  test("answeredMs returns the send time of the latest answered ping, even if pongs are reordered", () => {
    const { heartbeats } = makeHeartbeats();
    expect(heartbeats.answeredMs(B)).toBe(Number.NEGATIVE_INFINITY);

    heartbeats.heard(B, at(300));
    heartbeats.pong(B, pong(200, 4, {}), at(300));
    heartbeats.pong(B, pong(100, 4, {}), at(310));
    expect(heartbeats.answeredMs(B)).toBe(200);
    heartbeats.pong(B, pong(9_000, 4, {}), at(400));

    expect(heartbeats.answeredMs(B)).toBe(400);
    expect(heartbeats.answeredMs(C)).toBe(Number.NEGATIVE_INFINITY);
  });

  test("toPeerMono errs on the early side, and returns 0 before the first pong", () => {
    const { heartbeats } = makeHeartbeats();
    expect(heartbeats.toPeerMono(B, 500)).toBe(0);
    heartbeats.pong(B, pong(100, 40, { monoMs: 7_000 }), at(140));
    const rough = heartbeats.toPeerMono(B, 500);
    heartbeats.pong(B, pong(200, 2, { monoMs: 7_000 }), at(202));
    const close = heartbeats.toPeerMono(B, 500);

    expect(rough).toBe(7_480);
    expect(close).toBe(7_499);
  });

  test("toPeerMono discards clock samples after a disconnect and when they are old", () => {
    const { heartbeats } = makeHeartbeats();
    heartbeats.pong(B, pong(0, 0, { monoMs: 7_000 }), at(0));
    heartbeats.link(B, false, at(10));
    expect(heartbeats.toPeerMono(B, 500)).toBe(0);

    heartbeats.pong(B, pong(20, 0, { monoMs: 100 }), at(20));
    expect(heartbeats.toPeerMono(B, 500)).toBe(600);
    for (const ms of [16_000, 32_000, 48_000]) heartbeats.pong(B, pong(ms, 0, { monoMs: 90 }), at(ms));

    expect(heartbeats.toPeerMono(B, 50_000)).toBe(50_090);
  });

  test("forgets a peer's clock offset when its process was silently replaced", () => {
    const { heartbeats } = makeHeartbeats();
    heartbeats.pong(B, pong(0, 0, { monoMs: 7_000 }), at(0));

    // No connection was lost, but this clock reading is impossible for the old process.
    heartbeats.pong(B, pong(10, 4, { monoMs: 100 }), at(14));
    expect(heartbeats.toPeerMono(B, 500)).toBe(598);

    heartbeats.restarted(B);
    expect(heartbeats.toPeerMono(B, 500)).toBe(0);
  });

  test("clusterSkewMs returns the median offset once three clocks are known, including this node's", () => {
    const { heartbeats } = makeHeartbeats([B, C]);
    heartbeats.heard(B, at(0));
    heartbeats.pong(B, pong(0, 0, { wallMs: 900 }), at(0));
    expect(heartbeats.clusterSkewMs()).toBeUndefined();

    heartbeats.heard(C, at(0));
    heartbeats.pong(C, pong(0, 0, { wallMs: 800 }), at(0));

    expect(heartbeats.clusterSkewMs()).toBe(800);
  });

  test.each([
    { aheadMs: 0, answeredMs: 1, skewMs: 0 },
    { aheadMs: 0, answeredMs: 299, skewMs: 0 },
    { aheadMs: 5_000, answeredMs: 299, skewMs: 4_999 },
    { aheadMs: -5_000, answeredMs: 1, skewMs: -4_999 },
  ])(
    "skewsMs returns $skewMs if a peer $aheadMs ms ahead answers $answeredMs ms into a first trip of 300 ms",
    ({ aheadMs, answeredMs, skewMs }) => {
      const { heartbeats } = makeHeartbeats();
      heartbeats.heard(B, at(300));

      heartbeats.pong(B, pong(0, 2 * answeredMs, { wallMs: aheadMs }), at(300));

      expect(heartbeats.skewsMs()).toEqual([skewMs]);
    },
  );

  test("track forgets the members that it is no longer given", () => {
    const { heartbeats } = makeHeartbeats([B, C]);
    heartbeats.heard(B, at(0));

    heartbeats.track([C]);

    expect(heartbeats.isReachable(B)).toBe(false);
    expect(heartbeats.heard(B, at(1))).toBe(false);
  });

  test("discards earlier pongs and pings again after a clock jump", () => {
    const { heartbeats, kinds } = makeHeartbeats();
    heartbeats.heard(B, at(0));
    heartbeats.pong(B, pong(0, 10, {}), at(10));
    heartbeats.tick(at(100));
    kinds();

    heartbeats.leapt(at(110));
    heartbeats.pong(B, pong(100, 20, { wallMs: 60_000 }), at(120));

    expect(heartbeats.answeredMs(B)).toBe(0);
    heartbeats.forgetAnswers();
    expect(heartbeats.answeredMs(B)).toBe(Number.NEGATIVE_INFINITY);
    expect(heartbeats.skewsMs()).toEqual([]);
    heartbeats.tick(at(120));
    expect(kinds()).toEqual(["ping b"]);
    heartbeats.pong(B, pong(120, 10, { wallMs: 60_000 }), at(130));
    expect(heartbeats.answeredMs(B)).toBe(120);
    expect(heartbeats.skewsMs()).toEqual([60_000]);
  });
});

describe("Heartbeats of a large cluster", () => {
  const MEMBERS = Array.from({ length: 299 }, (_, index) => `m${index}` as MemberId);

  /**
   * Returns heartbeats with all peers connected. A peer replies at once while `answers` returns true for it.
   */
  function settled(answers: (member: string) => boolean = () => true) {
    const outbox = new Outbox((id) => `${id}:1`);
    const heartbeats = new Heartbeats({ missedMax: 2, leaseMs: 5_000 }, outbox);
    heartbeats.track(MEMBERS);
    const pings: { readonly to: MemberId; readonly ms: number }[] = [];
    const lost: { readonly member: MemberId; readonly ms: number }[] = [];
    const runTo = (fromMs: number, toMs: number) => {
      for (let ms = fromMs; ms < toMs; ms += 250) {
        for (const member of heartbeats.tick(at(ms))) lost.push({ member, ms });
        for (const effect of outbox.take()) {
          if (effect.kind !== "send" || effect.message.kind !== "ping") continue;
          pings.push({ to: effect.to, ms });
          if (!answers(effect.to)) continue;
          heartbeats.heard(effect.to, at(ms + 1));
          heartbeats.pong(effect.to, pong(ms, 1, {}), at(ms + 1));
        }
      }
    };
    runTo(0, 5_000);
    pings.length = 0;
    return { heartbeats, outbox, pings, lost, runTo };
  }

  test("ping sixteen members per interval, and every member within a lease", () => {
    const { pings, runTo } = settled();

    runTo(5_000, 10_000);

    expect(pings).toHaveLength(16 * 20);
    expect(new Set(pings.map(({ to }) => to)).size).toBe(MEMBERS.length);
  });

  test("keep answers from half of the ring newer than half a lease, even after a stall", () => {
    const { heartbeats, runTo } = settled();
    heartbeats.stalled(2_000, at(5_000));

    for (let ms = 5_000; ms < 15_000; ms += 250) {
      runTo(ms, ms + 250);
      const answered = MEMBERS.map((member) => heartbeats.answeredMs(member)).sort((a, b) => b - a);
      expect(ms - answered[149]!).toBeLessThanOrEqual(2_500);
    }
  });

  test("detect a silent member sooner when a message was sent to it", () => {
    const silent = new Set<string>();
    const { heartbeats, outbox, lost, runTo } = settled((member) => !silent.has(member));
    const last = [...MEMBERS].sort((a, b) => heartbeats.answeredMs(b) - heartbeats.answeredMs(a));
    const [needed, other] = [last[0]!, last[1]!];
    silent.add(needed).add(other);

    outbox.peer(needed, { kind: "catchUp", id: 1 });
    runTo(5_000, 6_250);
    expect(lost.map(({ member }) => member)).toEqual([needed]);
    runTo(6_250, 11_000);

    expect(lost.map(({ member }) => member)).toEqual([needed, other]);
  });

  test("report a member as answering only after a recent reply, and ping it on demand", () => {
    const { heartbeats, runTo } = settled();
    const [longAgo] = [...MEMBERS].sort((a, b) => heartbeats.answeredMs(a) - heartbeats.answeredMs(b));

    expect(heartbeats.isReachable(longAgo!)).toBe(true);
    expect(heartbeats.answers(longAgo!)).toBe(false);
    runTo(5_000, 5_500);

    for (let ms = 5_500; ms < 9_500; ms += 1_000) {
      expect(heartbeats.answers(longAgo!)).toBe(true);
      runTo(ms, ms + 1_000);
    }
  });

  test("ping a member early, and only once, when it pings shortly before its turn", () => {
    const { heartbeats, outbox, pings, runTo } = settled();
    const [longAgo] = [...MEMBERS].sort((a, b) => heartbeats.answeredMs(a) - heartbeats.answeredMs(b));

    heartbeats.pinged(longAgo!, at(4_900));
    heartbeats.pinged(longAgo!, at(4_901));
    expect(outbox.take()).toMatchObject([{ to: longAgo, message: { kind: "ping" } }]);
    heartbeats.heard(longAgo!, at(4_902));
    runTo(5_000, 5_250);

    expect(pings).toHaveLength(15);
    expect(pings.map(({ to }) => to)).not.toContain(longAgo);
  });
});

test("Heartbeats reports a slow round trip only while it lasts, and not for one stall", () => {
  const { heartbeats } = makeHeartbeats();
  const answer = (sentMs: number, tripMs: number) => {
    heartbeats.pong(B, pong(sentMs, tripMs, {}), at(sentMs + tripMs));
    return heartbeats.slowRoundTripMs(B);
  };

  expect([answer(0, 3_000), answer(2_800, 200), answer(3_050, 1)]).toEqual([undefined, undefined, undefined]);
  expect([answer(4_000, 400), answer(5_500, 400), answer(6_000, 1)]).toEqual([undefined, 400, undefined]);
});
