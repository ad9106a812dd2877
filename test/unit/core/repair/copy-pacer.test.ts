import { expect, test } from "vitest";
import { CopyPacer } from "../../../../src/core/repair/copy-pacer.ts";

/** A pacer after 30 replies of slots of this size. */
function pacerAfter({ slotBytes = 0, delayMs = 0, yields = false }, pacer = new CopyPacer()): CopyPacer {
  for (let count = 0; count < 30; count++) {
    const slots = pacer.slotsWanted;
    pacer.answered({ bytes: slots * slotBytes, slots, delayMs, yields }, 0);
  }
  return pacer;
}

function pullsInWindow(pacer: CopyPacer, slots = pacer.slotsWanted): number {
  let pulls = 0;
  for (; pacer.nextMs < Number.POSITIVE_INFINITY; pulls++) pacer.reserve(slots);
  return pulls;
}

test("slotsWanted is small before the first reply", () => {
  expect(new CopyPacer().slotsWanted).toBe(4);
});

test.each([
  [0, 0, 1_024],
  [10_000, 0, 42],
  [10_000, 100, 6],
  [5_000_000, 0, 1],
])("slotsWanted for slots of %i bytes and a delay of %i ms is %i", (slotBytes, delayMs, slots) => {
  expect(pacerAfter({ slotBytes, delayMs }, pacerAfter({ slotBytes })).slotsWanted).toBe(slots);
});

test("reserve fills the window with three full pulls, or with more small ones", () => {
  expect([pullsInWindow(pacerAfter({ slotBytes: 10_000 })), pullsInWindow(pacerAfter({}), 1)]).toEqual([
    3, 14,
  ]);
});

test("release makes room for another pull", () => {
  const pacer = pacerAfter({ slotBytes: 10_000 });
  const bytes = pacer.reserve(pacer.slotsWanted);
  pullsInWindow(pacer);

  pacer.release(bytes);

  expect(pullsInWindow(pacer)).toBe(1);
});

test("timedOut shrinks the window to its smallest size", () => {
  const pacer = pacerAfter({ slotBytes: 10_000 });

  pacer.timedOut();

  expect(pacer.slotsWanted).toBe(6);
});

test.each([
  [18, false, 0],
  [18, true, 36],
  [900, true, 100],
])("answered after a delay of %i ms, with clients waiting: %s, pauses for %i ms", (delayMs, yields, ms) => {
  expect(pacerAfter({ delayMs, yields }).nextMs).toBe(ms);
});
