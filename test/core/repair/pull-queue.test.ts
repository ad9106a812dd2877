// Tests the pacing of a slot copy from one replica: the size of each request, and the pause before it.

import { describe, expect, test } from "vitest";
import type { MemberId, Slot } from "../../../src/base/ids.ts";
import { PullQueue } from "../../../src/core/repair/pull-queue.ts";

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
  { slotsDone = Number.POSITIVE_INFINITY, tookMs = 1, rests = false },
): number {
  const slots = source.next();
  const done = Math.min(slotsDone, slots.length);
  source.answered({ id: 1, slots, sentMs: nowMs - tookMs }, { slotsDone: done, rests }, nowMs);
  source.taken(done);
  return slots.length;
}

describe("PullQueue", () => {
  test("asks for more with each answer that is whole, as long as answers are quick", () => {
    const source = makeSource(4_000);

    const asked = [1, 2, 3, 4, 5, 6].map((ms) => exchange(source, ms, {}));

    expect(asked).toEqual([64, 128, 256, 256, 256, 256]);
  });

  test("asks for about as many slots as an answer has room for", () => {
    const source = makeSource(2_000);

    const asked = [1, 2, 3, 4].map((ms) => exchange(source, ms, { slotsDone: 5 }));

    expect(asked).toEqual([64, 10, 10, 10]);
  });

  test("asks for some slots after an answer that held a part of one, and for more once answers are whole again", () => {
    const source = makeSource(2_000);

    const asked = [1, 2, 3, 4].map((ms) => exchange(source, ms, ms === 1 ? { slotsDone: 0 } : {}));

    expect(asked).toEqual([64, 4, 8, 16]);
  });

  test("asks for slots that came in pieces in one question, in order", () => {
    const source = sourceWith([8, 9, 3, 4, 1]);

    expect(source.next()).toEqual([1, 3, 4, 8, 9]);
    source.taken(2);
    expect(source.next()).toEqual([4, 8, 9]);
    expect(source.giveBack()).toEqual([4, 8, 9]);
  });

  test("goes on first with the slot of which a part has come, and with those before it afterwards", () => {
    const source = sourceWith([5, 7]);
    expect(source.next()).toEqual([5, 7]);
    source.after = "key";
    for (const slot of [6, 2]) source.queue(slot as Slot);

    expect(source.next()).toEqual([5, 6, 7]);
    source.taken(3);
    expect(source.next()).toEqual([2]);
  });

  test("asks for urgent slots by themselves", () => {
    const source = sourceWith([2, 9, 1, 5], (slot) => slot === 2 || slot === 9);

    expect(source.next()).toEqual([2, 9]);
    source.taken(2);
    expect(source.next()).toEqual([1, 5]);
  });

  test("waits when answers take longer than the quickest", () => {
    const source = makeSource(4_000);
    exchange(source, 10, {});

    exchange(source, 100, { tookMs: 41 });

    expect(source.nextMs).toBe(140);
    expect(source.next()).toHaveLength(256);
  });

  test("rests for many times what the first answer took while callers are served, and for fewer with each quick one", () => {
    const source = makeSource(100_000);

    const rests = Array.from({ length: 50 }, (_, index) => {
      exchange(source, 200 * index, { tookMs: 2, rests: true });
      return source.nextMs - 200 * index;
    });

    expect(rests[0]).toBeCloseTo(2 * 12 * 0.9);
    expect(rests.toSorted((a, b) => b - a)).toEqual(rests);
    expect(rests[20]).toBe(10);
    // After five seconds, the pauses shrink further.
    expect(rests.at(-1)).toBe(2);
  });
});

describe("a slot that a request is waiting for", () => {
  test.each([
    [1, 256],
    [100, 64],
  ])("waits behind a small pull if replies are slow: after %i ms each, %i slots", (tookMs, expected) => {
    const source = sourceWith([...Array(2_000).keys()], () => true);
    for (let id = 0; id < 4; id++) {
      const slots = source.next();
      source.answered({ id, slots, sentMs: 0 }, { slotsDone: slots.length, rests: false }, tookMs);
      source.taken(slots.length);
    }

    expect(source.next()).toHaveLength(expected);
  });

  test.each([
    { tookMs: 10, size: 256 },
    { tookMs: 100, size: 64 },
  ])("is part of a pull of $size slots if replies carry no data and take $tookMs ms", ({ tookMs, size }) => {
    const source = sourceWith([...Array(2_000).keys()], () => true);
    for (let id = 0; id < 4; id++) {
      const slots = source.next();
      source.answered({ id, slots, sentMs: 0 }, { slotsDone: slots.length, rests: false, bytes: 0 }, tookMs);
      source.taken(slots.length);
    }

    source.promote(1_900 as Slot);
    const slots = source.next();

    expect(slots).toHaveLength(size);
    expect(slots).toContain(1_900);
  });

  test("is in the next pull, and leaves the pull in flight as it is", () => {
    const source = makeSource(2_000);
    const inFlight = { id: 1, slots: source.next(), sentMs: 0 };
    source.asked = inFlight;

    source.promote(1_500 as Slot);
    source.asked = undefined;
    source.answered(inFlight, { slotsDone: 64, rests: false }, 1);
    source.taken(64);

    expect(source.next()).toEqual([1_500]);
    const pulled = [...inFlight.slots];
    while (source.hasWork) {
      const slots = source.next();
      pulled.push(...slots);
      source.taken(slots.length);
    }
    expect(pulled.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 2_000 }, (_, slot) => slot));
  });
});

test("the rest after a reply without data is a tenth of the rest after a full one", () => {
  const restAfter = (bytes: number) => {
    const source = makeSource(100);
    source.answered({ id: 1, slots: source.next(), sentMs: 0 }, { slotsDone: 64, rests: true, bytes }, 10);
    return source.restMs;
  };

  expect(restAfter(0)).toBeCloseTo(restAfter(2 ** 20) / 10);
});

test.each([
  ["in proportion to a quick one", 2, 12 * 0.9 * 2],
  ["only briefly after a slow one", 80, 25],
])("a comparison that found no difference rests %s", (_, tookMs, restMs) => {
  const source = makeSource(256);
  const answer = { slotsDone: 64, rests: true, bytes: 0, comparedBytes: 64 * 1024 };

  source.answered({ id: 1, slots: source.next(), sentMs: 0 }, answer, tookMs);

  expect(source.nextMs - tookMs).toBeCloseTo(restMs);
});
