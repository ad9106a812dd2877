import { describe, expect, test } from "vitest";
import { HybridClock } from "../../../../src/core/cluster/hybrid-clock.ts";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { ClockSkewMonitor } from "../../../../src/core/liveness/clock-skew-monitor.ts";
import type { Heartbeats } from "../../../../src/core/liveness/heartbeats.ts";
import type { LiveClusterView } from "../../../../src/core/liveness/live-cluster-view.ts";
import { SkewCorrectedClock } from "../../../../src/core/liveness/skew-corrected-clock.ts";
import type { Now } from "../../../../src/core/state-machine.ts";

const at = (ms: number): Now => ({ monoMs: ms, wallMs: 1_800_000_000_000 + ms });

/** Returns a clock skew monitor started at time 0, and the heartbeat measurements that it reads. */
function makeWatch(members = 3) {
  const measured = {
    skewMs: undefined as number | undefined,
    skewsMs: [] as readonly number[],
    isAnyReachable: false,
  };
  const outbox = new Outbox((member) => `${member}:1`);
  const time = new SkewCorrectedClock(at(0));
  const cluster = { ring: { members: Array.from({ length: members }) } };
  const watch = new ClockSkewMonitor({
    time,
    heartbeats: {
      clusterSkewMs: () => measured.skewMs,
      skewsMs: () => measured.skewsMs,
      get isAnyReachable() {
        return measured.isAnyReachable;
      },
    } as unknown as Heartbeats,
    clock: new HybridClock(500),
    cluster: cluster as unknown as LiveClusterView,
    outbox,
    clockSkewMsMax: 500,
  });
  return { watch, measured, outbox, time, cluster };
}

describe("ClockSkewMonitor", () => {
  test("blocks writes after a start until the first skew measurement", () => {
    const { watch, measured } = makeWatch();
    expect(watch.heard()).toBe(false);
    expect(watch.writeObstacle(at(5))).toMatch("not yet measured");
    expect(watch.isTimeKnown(at(5))).toBe(false);

    measured.skewMs = 3;
    expect(watch.heard()).toBe(true);

    expect(watch.writeObstacle(at(5))).toBeUndefined();
    expect(watch.isTimeKnown(at(5))).toBe(true);
    expect(watch.heard()).toBe(false);
  });

  test("allows writes and emits clockOff when the first measured skew is too large", () => {
    const { watch, measured, outbox } = makeWatch();

    measured.skewMs = 3_165;
    watch.heard();

    expect(watch.writeObstacle(at(5))).toBeUndefined();
    expect(outbox.take()).toMatchObject([{ event: { type: "clockOff", skewMs: 3_165, isOff: true } }]);
  });

  test("does not count rounds towards its timeout before it knows a ring", () => {
    const { watch, cluster } = makeWatch(0);
    for (let round = 0; round < 1_000; round++) watch.review();

    cluster.ring.members.length = 3;

    expect(watch.isTimeKnown(at(50_000))).toBe(false);
  });

  test.each([
    [20, "one other clock shows the same", [30]],
    [200, "the only other clock is far behind", [-3_600_000]],
    [200, "nobody answers", []],
  ])("blocks writes for %i rounds, and only after a start, when %s", (rounds, _, skewsMs) => {
    const { watch, measured } = makeWatch();
    measured.skewsMs = skewsMs;
    for (let round = 1; round < rounds; round++) watch.review();
    // The wait is counted in rounds, so even a 60 s pause since the start does not end it.
    expect(watch.writeObstacle(at(60_000))).toMatch("not yet measured");
    watch.review();
    expect(watch.writeObstacle(at(60_000))).toBeUndefined();

    measured.skewMs = 0;
    watch.review();
    measured.skewMs = undefined;
    watch.review();

    expect(watch.writeObstacle(at(500))).toBeUndefined();
  });

  test("reports the time as unknown for a second when the clock jumps before the first measurement", () => {
    const { watch, measured, time } = makeWatch();
    time.at({ ...at(100), wallMs: at(3_600_100).wallMs });

    measured.skewMs = -3_600_000;
    watch.heard();

    expect(watch.isTimeKnown(at(1_099))).toBe(false);
    expect(watch.isTimeKnown(at(1_100))).toBe(true);
  });

  test("accepts a clock jump that peers confirmed, even if they then become unreachable", () => {
    const { watch, measured, time } = makeWatch();
    const setBack = (ms: number) => ({ ...at(ms), wallMs: at(ms).wallMs - 5_000 });
    measured.skewMs = 0;
    watch.heard();
    time.at(setBack(100));
    watch.review();

    measured.skewMs = undefined;
    watch.review();

    expect(time.at(setBack(1_099))).toEqual(at(1_099));
    expect(time.at(setBack(1_100))).toEqual(setBack(1_100));
  });

  test("keeps its correction when the ring shrinks to two, until the clock is corrected", () => {
    const { watch, measured, time, cluster } = makeWatch();
    measured.skewMs = -3_600_000;
    watch.heard();

    measured.skewMs = undefined;
    cluster.ring.members.length = 2;
    watch.review();

    expect(time.at(at(100)).wallMs).toBe(at(100).wallMs - 3_600_000);
    expect(watch.skewMs).toBe(-3_600_000);
    expect(watch.writeObstacle(at(100))).toBeUndefined();

    const right = (ms: number) => ({ ...at(ms), wallMs: at(ms).wallMs - 3_600_000 });
    time.at(right(200));
    watch.review();
    expect(time.at(right(2_000))).toEqual(right(2_000));
    expect(watch.writeObstacle(right(2_000))).toBeUndefined();
  });

  test("follows peers' clocks that jump far ahead only when a majority agrees", () => {
    const { watch, measured, time } = makeWatch();
    measured.skewMs = 0;
    watch.heard();

    measured.skewMs = 3_000_000;
    measured.skewsMs = [3_000_000, 6_000_000];
    watch.review();
    expect(time.at(at(100))).toEqual(at(100));

    measured.skewsMs = [3_000_000, 3_000_040];
    watch.review();
    expect(time.at(at(200)).wallMs).toBe(at(200).wallMs + 3_000_000);
  });

  test("allows writes at once in a ring of two, which has no majority of clocks", () => {
    expect(makeWatch(2).watch.writeObstacle(at(0))).toBeUndefined();
  });

  test.each([
    ["the peer's time if its own clock is ahead", 0, -3_600_000, -3_600_000],
    ["its own time if its clock is behind", 0, 3_600_000, 0],
    ["its own time if it has run alone before", 200, -3_600_000, 0],
  ])("in a ring of two, first uses %s", (_, roundsAlone, peerSkewMs, skewMs) => {
    const { watch, measured, time } = makeWatch(2);
    for (let round = 0; round < roundsAlone; round++) watch.review();

    measured.skewsMs = [peerSkewMs];
    watch.heard();
    watch.review();

    expect(time.at(at(100)).wallMs).toBe(at(100).wallMs + skewMs);
  });

  describe("after its clock jumps forward by an hour", () => {
    const HOUR_MS = 3_600_000;
    const leapt = (ms: number) => ({ ...at(ms), wallMs: at(ms).wallMs + HOUR_MS });

    /**
     * Returns a monitor whose clock has just jumped. Peers are reachable but silent for `silentRounds`
     * rounds.
     */
    function afterLeap(members = 3, silentRounds = 0) {
      const made = makeWatch(members);
      made.measured.skewMs = 0;
      made.watch.heard();
      made.time.at(leapt(100));
      Object.assign(made.measured, { skewMs: undefined, isAnyReachable: silentRounds > 0 });
      for (let round = 0; round < Math.max(1, silentRounds); round++) made.watch.review();
      return made;
    }

    test("blocks reads and writes without a time limit until the skew is measured", () => {
      const { watch } = afterLeap();

      expect(watch.readObstacle(leapt(60_000))).toMatch("not yet measured");
      expect(watch.writeObstacle(leapt(60_000))).toMatch("not yet measured");
    });

    test.each([
      ["the new time", 0, leapt(200)],
      ["the time from before", -HOUR_MS, at(200)],
    ])("allows reads again when one peer's clock shows %s", (_, skewMs, expected) => {
      const { watch, measured, time } = afterLeap();

      measured.skewsMs = [skewMs];
      expect(watch.heard()).toBe(true);

      expect(watch.readObstacle(leapt(200))).toBeUndefined();
      expect(time.at(leapt(200))).toEqual(expected);
    });

    test("keeps the old time and allows writes when only one of two peers was ever measured", () => {
      const { watch, measured, time } = makeWatch();
      measured.skewsMs = [30];
      for (let round = 0; round < 20; round++) watch.review();
      time.at(leapt(1_100));

      measured.skewsMs = [-HOUR_MS];
      watch.heard();

      expect(time.at(leapt(5_000))).toEqual(at(5_000));
      expect(watch.writeObstacle(leapt(5_000))).toBeUndefined();
    });

    test("keeps blocking reads when a single other clock matches neither the old nor the new time", () => {
      const { watch, measured } = afterLeap();

      measured.skewsMs = [-HOUR_MS / 2];

      expect(watch.heard()).toBe(false);
      expect(watch.readObstacle(leapt(200))).toBeDefined();
    });

    test.each([2, 3])(
      "blocks reads after a jump of 150 ms only while a reachable peer has not answered, in a ring of %i",
      (members) => {
        const { watch, measured, time } = makeWatch(members);
        const stepped = (ms: number) => ({ ...at(ms), wallMs: at(ms).wallMs + 150 });
        measured.skewMs = 0;
        watch.heard();
        time.at(stepped(100));
        Object.assign(measured, { skewMs: undefined, isAnyReachable: true });
        watch.review();
        expect(watch.readObstacle(stepped(200))).toMatch("not yet measured");

        measured.isAnyReachable = false;
        watch.review();

        expect(watch.writeObstacle(stepped(200))).toBeUndefined();
      },
    );

    test("blocks reads in a ring of two until the silent other node has left the ring", () => {
      const { watch, time, cluster } = afterLeap(2);
      for (let round = 0; round < 1_000; round++) watch.review();
      expect(watch.readObstacle(leapt(200))).toMatch("not yet measured");

      cluster.ring.members.length = 1;
      watch.review();

      expect(watch.readObstacle(leapt(200))).toBeUndefined();
      expect(time.at(leapt(200))).toEqual(leapt(200));
    });

    test("takes the correct time from its peer in a ring of two", () => {
      const { watch, measured, time } = afterLeap(2, 20);
      expect(watch.readObstacle(leapt(200))).toMatch("not yet measured");

      measured.skewsMs = [-HOUR_MS];
      watch.review();

      expect(time.at(leapt(200))).toEqual(at(200));
    });

    test.each([
      ["its peer's time", "a short suspension explains the difference", 1_200 - HOUR_MS, at(1_400)],
      ["the new time", "its peer's is nearer to that", -1_200, leapt(200)],
      ["the new time", "its peer's is before the old time", -1_200 - HOUR_MS, leapt(200)],
    ])("takes %s in a ring of two when %s", (_result, _condition, skewMs, expected) => {
      const { watch, measured, time } = afterLeap(2, 1);

      measured.skewsMs = [skewMs];
      for (let round = 0; round < 21; round++) watch.review();

      expect(time.at(leapt(200)).wallMs).toBe(expected.wallMs);
    });

    /** Returns a monitor whose clock has just jumped, in a two-node ring. The peer's clock has not jumped. */
    function afterLeapInPair() {
      const made = makeWatch(2);
      Object.assign(made.measured, { skewsMs: [120], isAnyReachable: true });
      made.watch.heard();
      made.time.at(leapt(100));
      made.measured.skewsMs = [-HOUR_MS];
      made.watch.heard();
      return made;
    }

    test("keeps the old time and allows writes in a ring that has always had two members", () => {
      const { watch, time } = afterLeapInPair();

      expect(time.at(leapt(5_000))).toEqual(at(5_000));
      expect(watch.writeObstacle(leapt(5_000))).toBeUndefined();
    });

    test("adopts the new time in a ring of two once the peer's clock has jumped too", () => {
      const { watch, measured, time } = afterLeapInPair();

      measured.skewsMs = [120];
      watch.review();

      expect(time.at(leapt(5_000))).toEqual(leapt(5_000));
      expect(watch.writeObstacle(leapt(5_000))).toBeUndefined();
    });

    test("adopts the new time after a second when the other clock of two matches neither time", () => {
      const { watch, measured, time } = afterLeap(2, 1);

      measured.skewsMs = [-HOUR_MS / 2];
      for (let round = 0; round < 21; round++) watch.review();

      expect(watch.readObstacle(leapt(200))).toBeUndefined();
      expect(time.at(leapt(200))).toEqual(leapt(200));
    });
  });
});
