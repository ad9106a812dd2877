import { expect, test } from "vitest";
import type { ClientLoad } from "../../../../src/core/messages/replicas.ts";
import { CopyPacer } from "../../../../src/core/repair/copy-pacer.ts";

/** A pacer after 30 replies of slots of this size. */
function pacerAfter({ slotBytes = 0, delayMs = 0, load = "idle" }, pacer = new CopyPacer(12_288)): CopyPacer {
  for (let count = 0; count < 30; count++) {
    const slots = pacer.slotsWanted;
    pacer.answered({ bytes: slots * slotBytes, slots, delayMs, loads: ["idle", load as ClientLoad] }, 0);
  }
  return pacer;
}

function pullsInWindow(pacer: CopyPacer, slots = pacer.slotsWanted): number {
  let pulls = 0;
  for (; pacer.nextMs < Number.POSITIVE_INFINITY; pulls++) pacer.reserve(slots);
  return pulls;
}

test("slotsWanted is small before the first reply", () => {
  expect(new CopyPacer(12_288).slotsWanted).toBe(4);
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
  ["idle", 0, 18, 0],
  ["serving", 0, 18, 36],
  ["serving", 5_000_000, 18, 0],
  ["serving", 5_000_000, 30, 20],
  ["busy", 5_000_000, 18, 36],
  ["busy", 0, 900, 100],
])("answered by a node that is %s, with slots of %i bytes and after %i ms, pauses for %i ms", (...row) => {
  const [load, slotBytes, delayMs, pauseMs] = row;

  expect(pacerAfter({ slotBytes, delayMs, load }, pacerAfter({ slotBytes })).nextMs).toBe(pauseMs);
});

test("slotsWanted stays small in a comparison beside clients, and grows without them", () => {
  const slotsWanted = (load: string) => pacerAfter({ delayMs: 3, load }).slotsWanted;

  expect([slotsWanted("serving"), slotsWanted("idle")]).toEqual([256, 1_024]);
});

test.each([
  [1_000, 24],
  [10_000, 0],
])(
  "the first reply with slots of %i bytes, 18 ms late beside clients, pauses for %i ms",
  (slotBytes, pauseMs) => {
    const pacer = new CopyPacer(12_288);

    pacer.answered({ bytes: 100 * slotBytes, slots: 100, delayMs: 18, loads: ["serving"] }, 0);

    expect(pacer.nextMs).toBe(pauseMs);
  },
);
