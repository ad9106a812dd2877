import { expect, test } from "vitest";
import type { ClientLoad } from "../../../../src/core/messages/replicas.ts";
import { CopyPacer, type PacedReply } from "../../../../src/core/repair/copy-pacer.ts";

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

/** The pauses of a pre-copy after replies of 100 small slots, each of which comes as the last pause ends. */
function pausesOf(replies: readonly Partial<PacedReply>[]): number[] {
  const pacer = new CopyPacer(12_288, { isDeferrable: true });
  return replies.map((reply) => {
    const nowMs = Math.max(0, pacer.nextMs);
    pacer.answered({ bytes: 0, slots: 100, delayMs: 0, loads: ["serving"], ...reply }, nowMs);
    return pacer.nextMs - nowMs;
  });
}

test.each<[string, Partial<PacedReply>]>([
  ["a node is busy", { loads: ["idle", "busy"] }],
  ["a node is busy and a member is stopping", { loads: ["busy"], isHurried: true }],
  ["replies are late and a member is stopping", { delayMs: 500, isHurried: true }],
])("answered doubles the pause of a pre-copy up to its bound while %s, and then lowers it", (_, waiting) => {
  expect(pausesOf([{}, waiting, waiting, waiting, waiting, {}, {}])).toEqual([0, 12, 25, 50, 50, 42, 36]);
});

test("answered does not pause a pre-copy for late replies without clients", () => {
  expect(pausesOf([{ delayMs: 500, loads: ["idle", "idle"] }])).toEqual([0]);
});

test("answered adds up the pauses of a pre-copy whose sources reply at once", () => {
  const pacer = new CopyPacer(12_288, { isDeferrable: true });

  for (let count = 0; count < 3; count++)
    pacer.answered({ bytes: 0, slots: 100, delayMs: 0, loads: ["busy"] }, 0);

  expect(pacer.nextMs).toBe(12 + 25 + 50);
});
