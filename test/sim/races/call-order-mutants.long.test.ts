// The model of `call-order.test.ts` must notice when a rule of the client's order is missing.

import { afterEach, expect, test, vi } from "vitest";
import { CallOrder, type Ticket } from "../../../src/client/core/order/call-order.ts";
import { runProgram } from "../../support/call-order-model.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { startScene } from "./client-scene.ts";

const PROGRAMS_MAX = 40;
const { enter } = CallOrder.prototype;

function changeTickets(change: (ticket: Ticket<unknown>) => object | false): void {
  vi.spyOn(CallOrder.prototype, "enter").mockImplementation(function (this: CallOrder<unknown>, ticket) {
    enter.call(this, Object.assign(ticket, change(ticket)));
  });
}

const unordered = (kind: string) => () =>
  changeTickets(({ access }) => access === kind && { access: "none" });

const MUTANTS = {
  "unordered-sets": unordered("overwrite"),
  "unordered-invalidations": unordered("invalidate"),
  "unordered-clears": unordered("clear"),
  "untagged-writes": () => changeTickets(({ access }) => access === "overwrite" && { tags: [] }),
  "hasty-invalidations": () => changeTickets(() => ({ holdsInvalidations: false })),
  "unchecked-entries": () => vi.spyOn(CallOrder.prototype, "suspectsOf").mockReturnValue([]),
  "combined-past-removals": () => vi.spyOn(CallOrder.prototype, "isClear").mockReturnValue(true),
  "near-past-writes": () => vi.spyOn(CallOrder.prototype, "holdsRead").mockReturnValue(false),
};

afterEach(() => vi.restoreAllMocks());

test.each(Object.entries(MUTANTS))("the model of call order catches the mutant %s", async (name, mutate) => {
  const { own } = await startScene();
  const prng = prngFor(1, "program");
  const options = {
    callCount: 400,
    bulkSize: 10,
    near: name.startsWith("near"),
    pause: () => sleep(prng.below(8)),
  };
  let problems: readonly string[] = [];

  mutate();
  for (let count = 0; count < PROGRAMS_MAX && problems.length === 0; count++)
    problems = await own((cache) => runProgram(cache, prng, options));

  expect(problems).not.toEqual([]);
});
