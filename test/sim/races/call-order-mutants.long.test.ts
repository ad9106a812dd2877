// The model of `call-order.test.ts` and `list-checks.ts` must notice when a rule is missing.

import { afterEach, expect, test, vi } from "vitest";
import { CallOrder, type Ticket } from "../../../src/client/core/order/call-order.ts";
import { DeduplicationTable } from "../../../src/core/replica/deduplication-table.ts";
import { KeptResults } from "../../../src/core/replica/kept-results.ts";
import { WorkingEntry } from "../../../src/core/write/working-entry.ts";
import { runProgram } from "../../support/call-order-model.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { startScene } from "./client-scene.ts";
import { CALLS, checkLostReply, checkPair, checkVersions } from "./list-checks.ts";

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

const { apply } = WorkingEntry.prototype;
const { keep } = KeptResults.prototype;

/** Changes the working entry after each write, given what it held before. */
function afterWrites(change: (entry: WorkingEntry, before: WorkingEntry["live"]) => void): void {
  vi.spyOn(WorkingEntry.prototype, "apply").mockImplementation(function (this: WorkingEntry, each) {
    const before = this.live;
    const decision = apply.call(this, each);
    if (this.written !== undefined) change(this, before);
    return decision;
  });
}

const LIST_MUTANTS: Record<string, readonly [mutate: () => unknown, check: () => Promise<void>]> = {
  "reads-of-the-stored-collection": [
    () =>
      vi.spyOn(WorkingEntry.prototype, "read").mockImplementation(function (this: WorkingEntry) {
        return this.live!.value!;
      }),
    async () => checkPair(await startScene(), "pair", [CALLS["hash increment"], CALLS["hash getAll"]]),
  ],
  "writes-keep-the-version": [
    () => afterWrites((entry, before) => Object.assign(entry.written!, { version: before?.version ?? 0 })),
    async () => checkVersions(await startScene()),
  ],
  "unrecorded-lists": [
    () => vi.spyOn(DeduplicationTable.prototype, "record").mockReturnValue(),
    checkLostReply,
  ],
  "results-only-from-proposals": [
    () =>
      vi.spyOn(KeptResults.prototype, "keep").mockImplementation(function (this: KeptResults, list, ...rest) {
        if ("results" in list) keep.call(this, list, ...rest);
      }),
    checkLostReply,
  ],
};

test.each(Object.entries(LIST_MUTANTS))(
  "a check of lists catches the mutant %s",
  async (_, [mutate, check]) => {
    await check();

    mutate();

    await expect(check()).rejects.toThrow();
  },
);
