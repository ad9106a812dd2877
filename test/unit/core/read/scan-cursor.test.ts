import { describe, expect, test } from "vitest";
import { type MemberId, SLOT_COUNT, type Slot } from "../../../../src/base/ids.ts";
import { ScanCursor } from "../../../../src/core/read/scan-cursor.ts";
import { ScanPlanner } from "../../../../src/core/read/scan-planner.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const LIST = ["a", "b", "c"] as MemberId[];

/** Builds a planner in which every hash slot has the replicas a, b and c, in this order. */
function planner(connected: readonly string[] = LIST): ScanPlanner {
  return new ScanPlanner(
    { preferenceList: () => LIST, stateOf: (id) => (connected.includes(id) ? "ready" : "unreachable") },
    "scan",
  );
}

/** Runs a full scan, and returns the nodes asked for each hash slot. `fails` selects requests that fail. */
function walk(all: ScanPlanner, fails: (member: string, isAlone: boolean) => boolean) {
  const askedOf = new Map<Slot, string[]>();
  const walk = new ScanCursor(all);
  for (let question = walk.question; question !== undefined; question = walk.question) {
    if (fails(question.member, question.isAlone)) {
      walk.failed();
      continue;
    }
    for (const slot of question.slots)
      askedOf.set(slot, [
        ...(askedOf.get(slot) ?? []),
        `${question.member}${question.isAlone ? " alone" : ""}`,
      ]);
    walk.answered({ keys: [], slotsDone: question.slots.length, after: "" });
  }
  return askedOf;
}

describe("ScanCursor", () => {
  test("returns each key once when a node fails within a slot and two others take over", () => {
    const walk = new ScanCursor(planner());
    const keys: string[] = [];
    const answer = (page: { keys: string[]; slotsDone: number; after: string }) => {
      keys.push(...walk.answered(page));
    };

    answer({ keys: ["in slot 0", "in slot 1"], slotsDone: 1, after: "in slot 1" });
    walk.failed();
    answer({ keys: ["in slot 1", "on both"], slotsDone: 1_023, after: "" });
    answer({ keys: ["in slot 1", "on both", "on one"], slotsDone: 1_023, after: "" });

    expect(keys).toEqual(["in slot 0", "in slot 1", "on both", "on one"]);
  });

  test("asks only each slot's first replica when none fails", () => {
    const askedOf = walk(planner(), () => false);

    expect(askedOf.size).toBe(SLOT_COUNT);
    expect(new Set([...askedOf.values()].flat())).toEqual(new Set(["a alone"]));
  });

  test("asks the two other replicas when the first refuses a single-replica scan", {
    skip: IS_QUICK_TIER,
  }, () => {
    const askedOf = walk(planner(), (_, isAlone) => isAlone);

    expect(askedOf.size).toBe(SLOT_COUNT);
    for (const asked of askedOf.values()) expect([...asked].sort()).toEqual(["b", "c"]);
  });

  test("asks the first replica as well when one of the others fails", () => {
    const askedOf = walk(planner(), (member, isAlone) => isAlone || member === "b");

    for (const asked of askedOf.values()) expect([...asked].sort()).toEqual(["a", "c"]);
  });

  test("returns to replicas that failed once if the first replica keeps refusing", () => {
    const failsOnce = new Set(["b", "c"]);
    let refusals = 0;

    const askedOf = walk(planner(), (member) =>
      member === "a" ? ++refusals < 100 : failsOnce.delete(member),
    );

    expect(new Set([...askedOf.values()].flat())).toEqual(new Set(["b", "c"]));
  });

  test("does not finish while only one of the two required replicas answers", () => {
    const all = new ScanCursor(planner(["c"]));
    for (let tries = 0; tries < 50 && all.question !== undefined; tries++) {
      const { member, slots, isAlone } = all.question;
      if (member === "c" && !isAlone) all.answered({ keys: [], slotsDone: slots.length, after: "" });
      else all.failed();
    }

    expect(all.question).toBeDefined();
  });

  test("resumes after the last key when a page ends within a slot", () => {
    const all = new ScanCursor(planner());
    const first = all.question!;

    all.answered({ keys: [], slotsDone: 3, after: "k" });

    expect(all.question).toMatchObject({ after: "k", slots: first.slots.slice(3) });
  });
});
