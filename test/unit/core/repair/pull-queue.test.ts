// Tests which slots a copy job asks one source for next.

import { expect, test } from "vitest";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import { PullQueue } from "../../../../src/core/repair/pull-queue.ts";
import { SlotCopy } from "../../../../src/core/repair/slot-copy.ts";

function makeQueue(slots: readonly number[], ahead: readonly number[] = []) {
  const source = new PullQueue("a" as MemberId);
  const copies = new Map(slots.map((slot) => [slot, new SlotCopy(slot as Slot)]));
  for (const copy of copies.values()) source.queue(copy, ahead.includes(copy.slot));
  const pull = (count: number): number[] => {
    const bytes = source.hasDemand ? 0 : 1;
    const taken = source.take(count);
    source.inFlight.push({ id: source.inFlight.length, copies: taken, isLarge: false, sentMs: 0, bytes });
    return taken.map(({ slot }) => slot);
  };
  return { source, pull, copyOf: (slot: number) => copies.get(slot)! };
}

test("take sorts slots that were queued out of order", () => {
  const { pull } = makeQueue([8, 3, 4, 1]);

  expect([pull(3), pull(3)]).toEqual([[3, 4, 8], [1]]);
});

test("take returns the slots that were queued ahead before the others", () => {
  const { pull } = makeQueue([1, 2, 9, 5], [2, 9]);

  expect([pull(2), pull(2)].flat()).toEqual([2, 9, 1, 5]);
});

test("take returns a partly received slot alone", () => {
  const { pull, copyOf } = makeQueue([7, 5, 6, 2]);
  copyOf(5).partial = { after: "key", askedMs: 0, newest: 0, keys: undefined, unmatched: [] };

  expect([pull(2), pull(2), pull(2)]).toEqual([[6, 7], [5], [2]]);
});

test("take returns a promoted slot alone, even when no other pull may be sent", () => {
  const { source, pull, copyOf } = makeQueue([1, 2, 3, 4]);
  pull(1);
  pull(1);

  source.promote(copyOf(4));

  expect([source.hasWork(2), source.hasDemand]).toEqual([false, true]);
  expect(pull(2)).toEqual([4]);
});

test("take returns other slots while as many pulls of promoted ones as possible are in flight", () => {
  const { source, pull, copyOf } = makeQueue([...Array(11).keys()]);
  for (let slot = 2; slot < 11; slot++) {
    source.promote(copyOf(slot));
    if (source.hasDemand) pull(1);
  }

  expect([source.hasWork(2), source.hasDemand]).toEqual([true, false]);
  expect(pull(5)).toEqual([0, 1]);
});

test("giveBack returns each slot once, whether it is queued or in flight", () => {
  const { source, pull, copyOf } = makeQueue([1, 2, 3, 4]);
  pull(2);
  for (const slot of [1, 4]) source.promote(copyOf(slot));

  expect(source.giveBack().map(({ slot }) => slot)).toEqual([1, 2, 4, 3]);
  expect(source.size).toBe(0);
});

test.each([0, 50])("answered leaves a round-trip time of %i ms out of the delay", (roundTripMs) => {
  const { source, pull } = makeQueue([1, 2, 3]);
  const delayOf = (workMs: number): number => {
    pull(1);
    return source.answered(source.inFlight[0]!, roundTripMs + workMs);
  };

  expect([0, 9, 50].map(delayOf)).toEqual([0, 9, 50]);
});
