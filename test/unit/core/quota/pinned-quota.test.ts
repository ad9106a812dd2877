import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { pinnedGrowth } from "../../../../src/core/quota/pinned-write-size.ts";
import { asPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture } from "../fixture.ts";
import { setTo } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function quotaWithRoomAtB(bytes: number) {
  const { quota } = makeFixture(hashes);
  quota.received("b" as MemberId, bytes, at(0));
  const outcomes: string[] = [];
  const releases: (() => void)[] = [];
  const write = (size: number, nowMs = 0) => {
    quota.add({
      slot: slotOfKey("k"),
      bytes: size,
      admitted(release) {
        outcomes.push("admitted");
        releases.push(release);
      },
      refused: (member) => outcomes.push(`refused by ${member}`),
    });
    quota.flush(at(nowMs));
  };
  return { quota, write, outcomes, releases };
}

describe("PinnedQuota", () => {
  test("refuses a write that exceeds another replica's quota, until that replica's report is old", () => {
    const { write, outcomes } = quotaWithRoomAtB(100);

    write(101);
    write(101, 5_000);

    expect(outcomes).toEqual(["refused by b", "admitted"]);
  });

  test("lets writes beyond this coordinator's share of the room wait for those in flight", () => {
    const { quota, write, outcomes, releases } = quotaWithRoomAtB(3_600);
    for (let count = 0; count < 3; count++) write(150);
    expect(outcomes).toHaveLength(2);

    releases[0]!();
    quota.flush(at(1));

    expect(outcomes).toEqual(["admitted", "admitted", "admitted"]);
  });
});

describe("pinnedGrowth", () => {
  const pinned = (size: number) => asPinned({ format: 2, value: new Uint8Array(size) });
  const setPinned = (size: number) => setTo("", pinned(size));
  const increment: Change = { type: "increment", by: 1, ttlMs: 0, isPinned: true };

  test.each([
    ["a plain set over a pinned entry", setTo("x".repeat(500)), pinned(10), 0],
    ["a pinned set over a smaller pinned entry", setPinned(30), pinned(10), 20],
    ["a pinned set over a larger one", setPinned(10), pinned(30), -20],
    ["an increment of a pinned counter", increment, pinned(1), 0],
  ])("of %s", (_name, change, held, bytes) => {
    expect(pinnedGrowth("k", change, () => entry(held))).toBe(bytes);
  });

  test("of a new pinned entry is more than its value", () => {
    expect(pinnedGrowth("k", setPinned(100), () => entry())).toBeGreaterThan(100);
    expect(pinnedGrowth("k", increment, () => undefined)).toBeGreaterThan(0);
  });
});
