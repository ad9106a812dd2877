// Mutants of the restart after a crash. `controls.ts` lists them.

import type { Slot } from "../../../src/base/ids.ts";
import { SLOT_COUNT } from "../../../src/base/ids.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { StoreJournal } from "../../../src/core/store/store-journal.ts";
import { ObservedStore } from "../world/observed-store.ts";
import { createCoreNode } from "../world/subjects.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

function storeWithout(omitted: keyof StoreJournal): typeof ObservedStore {
  return class extends ObservedStore {
    override setJournal(journal: StoreJournal | undefined): void {
      super.setJournal(journal && Object.assign(journal, { [omitted]: () => {} }));
    }
  };
}

class Unsuspecting extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input.kind === "link" ? { ...input, lastRun: undefined } : input, now);
  }
}

const OLD_VALUE = { scenario: "full-crash", catches: ["no old value is read"] } as const;

export const JOURNAL_MUTANTS: readonly Control[] = [
  {
    name: "unjournaled-writes",
    title: "the journal omits writes and deletes",
    overrides: { Store: storeWithout("stored") },
    scenario: "warm",
    catches: ["no acknowledged write lost"],
  },
  {
    name: "unjournaled-clears",
    title: "the journal omits clears",
    overrides: { Store: storeWithout("cleared") },
    firstSeed: 5,
    ...OLD_VALUE,
  },
  {
    name: "private-journal",
    title: "a journal removes old values only from its own snapshot",
    overrides: {
      createNode: (options, ports, now) => {
        for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) ports.warm?.crash?.tombstones.drop(slot);
        return createCoreNode(options, ports, now);
      },
    },
    firstSeed: 3,
    ...OLD_VALUE,
  },
  {
    name: "lone-crashed-copy",
    title: "one crashed node's snapshot vouches for a slot",
    overrides: { createNode: (...made) => new Unsuspecting(...made) },
    firstSeed: 7,
    ...OLD_VALUE,
  },
];
