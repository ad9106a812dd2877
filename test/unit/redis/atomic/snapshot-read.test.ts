import { expect, test } from "vitest";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { ReadStamp } from "../../../../src/core/read/read-stamp.ts";
import { tornAt } from "../../../../src/redis/atomic/snapshot-read.ts";
import type { Got } from "../../../../src/redis/keyspace/keyspace.ts";
import { NOT_FOUND } from "../../../../src/redis/protocol/values.ts";

const NOW_MS = 1_800_000_000_000;

function answer(heldBy: ReadStamp["heldBy"], ageMs: number): Got {
  return { ...NOT_FOUND, heldBy, heldVersion: stampOf(NOW_MS - ageMs) };
}

const [PLAIN, RECENT, OLD] = [answer("write", 0), answer("transaction", 900), answer("transaction", 1_100)];

test.each([
  ["accepts single writes, however recent", { answers: [PLAIN, PLAIN] }, undefined],
  ["accepts an old transaction", { answers: [PLAIN, OLD] }, undefined],
  ["rejects a recent transaction", { answers: [PLAIN, RECENT] }, 1],
  [
    "accepts one that the pass before showed",
    { answers: [PLAIN, RECENT], earlier: [OLD, RECENT] },
    undefined,
  ],
  ["rejects one that follows that of the pass before", { answers: [RECENT, OLD], earlier: [OLD, OLD] }, 0],
  ["rejects an old transaction beside a prepared key", { answers: [answer("undecided", 1e6), OLD] }, 1],
  ["rejects an old transaction in a slow pass", { answers: [PLAIN, OLD], isShort: false }, 1],
  [
    "accepts one that has ended in a slow pass",
    { answers: [answer("transaction", 1e6)], isShort: false },
    undefined,
  ],
])("tornAt %s", (_title, { answers, ...pass }, expected) => {
  expect(tornAt(answers, { earlier: [], isShort: true, wallMs: NOW_MS, ...pass })).toBe(expected);
});
