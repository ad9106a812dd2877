import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { JOURNAL_MAX } from "../../../../src/dashboard/node-and-cluster-reports.ts";
import { EventLog, lineOfDropped } from "../../../../src/server/dashboard/event-log.ts";

const member = "n2" as MemberId;

describe("EventLog", () => {
  test("since returns membership and overload events in order, without per-request events", () => {
    const journal = new EventLog();
    journal.note({ type: "memberLiveness", member, liveness: "alive", incarnation: 1, by: "" }, 0.5);
    journal.note({ type: "memberRingState", member, ringState: "active" }, 0.5);

    journal.note({ type: "memberLiveness", member, liveness: "suspect", incarnation: 1, by: "" }, 1);
    journal.note({ type: "hintStored", target: member }, 2);
    journal.note({ type: "memberLiveness", member, liveness: "dead", incarnation: 1, by: "" }, 3);
    journal.note({ type: "memberRingState", member, ringState: "evicted" }, 4);
    journal.note({ type: "overload", isOverloaded: true, waitedMs: 30 }, 5);

    expect(journal.since(1).map(({ atMs, member, what }) => `${atMs} ${member} ${what}`)).toEqual([
      "3 n2 is dead",
      "4 n2 was evicted",
      "5  is overloaded and refuses calls",
    ]);
  });

  test("records an outage, and the data that its recovery lost", () => {
    const journal = new EventLog();

    journal.note({ type: "availability", isAvailable: false, slots: 16_384 }, 1);
    journal.note({ type: "majorityRecovered", missing: [member], slotsKept: 0 }, 2);
    journal.note({ type: "majorityRecovered", missing: [member], slotsKept: 9 }, 3);
    journal.note({ type: "clusterSuperseded", genesisId: "g2", hasDiverged: false }, 4);
    journal.note({ type: "clusterSuperseded", genesisId: "g2", hasDiverged: true }, 5);
    journal.note({ type: "availability", isAvailable: true, slots: 0 }, 6);

    expect(journal.since(0).map(({ degree, what }) => `${degree}: ${what}`)).toEqual([
      "bad: sees an outage: too many nodes are missing, and writes fail",
      "bad: founded a new cluster with no keys, without n2",
      "bad: founded a new cluster with the keys of 9 of 16384 slots, without n2",
      "bad: discarded its data to join another cluster",
      "bad: discarded its data to join another cluster, which empties the slots that this side changed",
      "good: sees the outage end",
    ]);
  });

  test("omits what a starting node learns about existing members", () => {
    const journal = new EventLog();

    journal.note({ type: "memberLiveness", member, liveness: "alive", incarnation: 1, by: "" }, 1);
    journal.note({ type: "memberRingState", member, ringState: "joining" }, 1);
    journal.note({ type: "memberRingState", member, ringState: "active" }, 2);

    expect(journal.since(0).map(({ what }) => what)).toEqual(["joined the ring"]);
  });

  test("records a repeated event once a minute", () => {
    const journal = new EventLog();

    for (let time = 1; time <= 120_001; time += 1_000) journal.say("refuses connections", "bad", time);

    expect(journal.since(0).map(({ atMs }) => atMs)).toEqual([1, 60_001, 120_001]);
  });

  test("drops the oldest events at its limit", () => {
    const journal = new EventLog();
    for (let ms = 0; ms <= JOURNAL_MAX + 5; ms++)
      journal.note({ type: "memberRingState", member, ringState: "active" }, ms);

    expect(journal.since(0)).toHaveLength(JOURNAL_MAX);
    expect(journal.since(0)[0]!.atMs).toBe(6);
  });
});

test.each([
  ["time", "timed out", "news"],
  ["ERR_TIMEOUT", "timed out", "news"],
  ["ERR_UNREACHABLE", "lost a connection", "news"],
  ["total", "refuses connections", "bad"],
])("lineOfDropped says for the reason %s: %s", (reason, words, degree) => {
  expect(lineOfDropped(reason)).toEqual([expect.stringContaining(words), degree]);
});
