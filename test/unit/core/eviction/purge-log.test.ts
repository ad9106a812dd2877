import { describe, expect, test } from "vitest";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import { PurgeLog } from "../../../../src/core/eviction/purge-log.ts";

const [B, C] = ["b", "c"] as MemberId[] as [MemberId, MemberId];
const SLOT = 7 as Slot;
const ALL = { from: 1, countMax: 100 };
const CAPACITY = 65_536;

const purged = (version: number, hash = 1, slot = SLOT) => ({ slot, hash, version, origin: 0 });

/** Fills the log, so that all earlier records are dropped. */
function overflow(log: PurgeLog): void {
  for (let count = 0; count < CAPACITY; count++) log.add(purged(1, 0, 0 as Slot), []);
}

describe("PurgeLog", () => {
  test("keeps a version for each peer until that peer confirms it", () => {
    const log = new PurgeLog();
    log.add(purged(10), [B, C]);
    log.add(purged(11), [C]);

    log.confirm(C, 1, 0);

    expect(log.unconfirmed(B, ALL)).toEqual([1]);
    expect(log.unconfirmed(C, ALL)).toEqual([2]);
  });

  test.each([
    ["all peers confirm it", (log) => log.confirm(C, 1, 0)],
    ["a later value of the key is evicted", (log) => log.add(purged(11), [B])],
    ["the log overflows", overflow],
  ] satisfies [string, (log: PurgeLog) => void][])(
    "unconfirmedTombstone returns a dropped tombstone until %s",
    (_, end) => {
      const log = new PurgeLog();
      log.add(purged(10), [B, C], {
        ...purged(10),
        expiresAt: 0,
        format: 0,
        opClient: 7,
        opSeq: 8,
        opAttempt: 1,
      });
      log.confirm(B, 1, 0);
      expect(log.unconfirmedTombstone(SLOT, 1)).toMatchObject({ version: 10, opClient: 7, opSeq: 8 });

      end(log);

      expect(log.unconfirmedTombstone(SLOT, 1)).toBeUndefined();
    },
  );

  test("newestOf returns the newest purged version of only the given key and slot", () => {
    const log = new PurgeLog();
    for (const each of [purged(12), purged(10), purged(99, 2), purged(98, 1, 8 as Slot)]) log.add(each, [B]);

    expect(log.newestOf(SLOT, 1)?.version).toBe(12);
    expect(log.newestOf(SLOT, 3)).toBeUndefined();
  });

  test("raises the floor of only the peers that have not confirmed a version that it drops", () => {
    const log = new PurgeLog();
    log.add(purged(10), [B, C]);
    log.confirm(B, 1, 500);

    overflow(log);

    expect(log.newestOf(SLOT, 1)).toBeUndefined();
    expect([log.unconfirmedFloor(B, SLOT), log.unconfirmedFloor(C, SLOT)]).toEqual([0, 10]);
    expect(log.takeOverflowed()).toEqual(new Map([[C, new Set([SLOT])]]));
    expect(log.takeOverflowed().size).toBe(0);
  });

  test("covers is false for times before the confirmation of a dropped version", () => {
    const log = new PurgeLog();
    log.add(purged(10), [B]);
    log.confirm(B, 1, 500);
    expect(log.covers(400)).toBe(true);

    overflow(log);

    expect([log.covers(400), log.covers(501)]).toEqual([false, true]);
  });
});
