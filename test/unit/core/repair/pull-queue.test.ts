// Tests the pacing of a slot copy from one replica: the size of each request, and the pause after its reply.

import { describe, expect, test } from "vitest";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import { PullQueue } from "../../../../src/core/repair/pull-queue.ts";

function makeSource(slots: number): PullQueue {
  const source = new PullQueue("a" as MemberId);
  for (let slot = 0; slot < slots; slot++) source.queue(slot as Slot);
  return source;
}

function sourceWith(slots: readonly number[], isUrgent?: (slot: Slot) => boolean): PullQueue {
  const source = new PullQueue("a" as MemberId, isUrgent);
  for (const slot of slots) source.queue(slot as Slot);
  return source;
}

/** Requests slots, and completes the first `slotsDone` after `tookMs`. Returns the number requested. */
function exchange(
  source: PullQueue,
  nowMs: number,
  { slotsDone = Number.POSITIVE_INFINITY, tookMs = 1 },
): number {
  const slots = source.next();
  const done = Math.min(slotsDone, slots.length);
  source.answered({ id: 1, slots, sentMs: nowMs - tookMs }, { slotsDone: done }, nowMs);
  source.taken(done);
  return slots.length;
}

describe("PullQueue", () => {
  test("next makes only the first pull small if replies have room", () => {
    const source = makeSource(4_000);

    const asked = [1, 2, 3].map((ms) => exchange(source, ms, {}));

    expect(asked).toEqual([4, 256, 256]);
  });

  test("next asks for twice the slots that a full reply had room for", () => {
    const source = makeSource(2_000);

    const asked = [1, 2, 3, 4].map((ms) => exchange(source, ms, { slotsDone: 5 }));

    expect(asked).toEqual([4, 256, 10, 10]);
  });

  test("next still asks for several slots after a reply that held only part of one", () => {
    const source = makeSource(2_000);

    const asked = [1, 2, 3, 4].map((ms) => exchange(source, ms, ms === 1 ? { slotsDone: 0 } : {}));

    expect(asked).toEqual([4, 4, 8, 16]);
  });

  test("next sorts slots that were queued out of order", () => {
    const source = sourceWith([8, 3, 4, 1]);

    expect(source.next()).toEqual([1, 3, 4, 8]);
    source.taken(2);
    expect(source.next()).toEqual([4, 8]);
    expect(source.giveBack()).toEqual([4, 8]);
  });

  test("next keeps a partly received slot first", () => {
    const source = sourceWith([5, 7]);
    expect(source.next()).toEqual([5, 7]);
    source.after = "key";
    for (const slot of [6, 2]) source.queue(slot as Slot);

    expect(source.next()).toEqual([5, 6, 7]);
    source.taken(3);
    expect(source.next()).toEqual([2]);
  });

  test("next returns urgent slots first, in a separate pull", () => {
    const source = sourceWith([2, 9, 1, 5], (slot) => slot === 2 || slot === 9);

    expect(source.next()).toEqual([2, 9]);
    source.taken(2);
    expect(source.next()).toEqual([1, 5]);
  });

  test.each([0, 50])(
    "answered leaves a round-trip time of %i ms and the target delay out of the pause",
    (roundTripMs) => {
      const source = makeSource(100);
      const pauseOf = (workMs: number) =>
        source.answered({ id: 1, slots: source.next(), sentMs: 0 }, { slotsDone: 1 }, roundTripMs + workMs);

      expect([0, 9, 13, 50].map(pauseOf)).toEqual([0, 0, 6, 80]);
    },
  );
});

describe("a slot that a request is waiting for", () => {
  test("is part of a pull of the usual size if replies have room", () => {
    const source = makeSource(2_000);
    exchange(source, 1, {});

    source.promote(1_900 as Slot);
    const slots = source.next();

    expect(slots).toHaveLength(256);
    expect(slots).toContain(1_900);
  });

  test("is pulled alone after a full reply, and leaves the pull in flight as it is", () => {
    const source = makeSource(2_000);
    const inFlight = { id: 1, slots: source.next(), sentMs: 0 };
    source.asked = inFlight;

    source.promote(1_500 as Slot);
    source.answered(inFlight, { slotsDone: 3 }, 1);
    source.taken(3);

    expect(source.next()).toEqual([1_500]);
    const pulled = inFlight.slots.slice(0, 3);
    while (source.hasWork) {
      const slots = source.next();
      pulled.push(...slots);
      source.taken(slots.length);
    }
    expect(pulled.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 2_000 }, (_, slot) => slot));
  });
});
