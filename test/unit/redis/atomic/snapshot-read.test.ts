import { expect, test } from "vitest";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { ReadStamp } from "../../../../src/core/read/read-stamp.ts";
import { tornAt } from "../../../../src/redis/atomic/snapshot-read.ts";

const NOW_MS = 1_800_000_000_000;

function stamp(heldBy: ReadStamp["heldBy"], ageMs: number): ReadStamp {
  return { heldBy, heldVersion: stampOf(NOW_MS - ageMs) };
}

const [PLAIN, OLD_PLAIN] = [stamp("write", 0), stamp("write", 1_100)];
const [RECENT, OLD] = [stamp("transaction", 900), stamp("transaction", 1_100)];

test.each([
  ["rejects recent writes and transactions", { stamps: [PLAIN, OLD, RECENT] }, [0, 2]],
  ["accepts old ones", { stamps: [OLD_PLAIN, OLD] }, []],
  ["accepts those that were known before", { stamps: [PLAIN, RECENT], earlier: [PLAIN, RECENT] }, []],
  ["rejects one that follows the known one", { stamps: [RECENT, OLD], earlier: [OLD, OLD] }, [0]],
  ["rejects an old transaction beside a prepared key", { stamps: [stamp("undecided", 1e6), OLD] }, [1]],
  ["rejects an old transaction in a slow pass", { stamps: [OLD_PLAIN, OLD], tookMs: 60 }, [1]],
  ["rejects a write that was recent when a slow pass began", { stamps: [OLD_PLAIN], tookMs: 200 }, [0]],
  [
    "accepts a transaction that has ended in a slow pass",
    { stamps: [stamp("transaction", 1e6)], tookMs: 60 },
    [],
  ],
])("tornAt %s", (_title, given, expected) => {
  const { stamps, earlier, tookMs } = { earlier: [] as ReadStamp[], tookMs: 0, ...given };
  const known = earlier.map(({ heldVersion }) => heldVersion);

  expect(tornAt(stamps, known, { tookMs, wallMs: NOW_MS })).toEqual(expected);
});
