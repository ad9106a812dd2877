import { expect, test } from "vitest";
import { GroupDelete, type GroupDeletePlan } from "../../../../src/redis/atomic/group-delete.ts";
import type { Answer } from "../../../../src/redis/keyspace/keyspace.ts";
import { localFailure } from "../../../../src/redis/protocol/errors.ts";

const PLAN: GroupDeletePlan = {
  entries: ["a", "b"],
  rest: new Map([["index", { value: undefined, format: 0, expiresAt: 0 }]]),
  isRepeatable: true,
};
const DELETED: Answer = { kind: "written", id: 0, outcome: true };

/** Attempts the plan until it ends. The index has changed in the first `conflicts` attempts. */
async function run(plan: GroupDeletePlan, conflicts: number, ofB: Answer = DELETED): Promise<unknown> {
  const steps: string[] = [];
  const group = new GroupDelete({
    isPrivateView: false,
    get: () => {},
    write(key, _change, waiter) {
      steps.push(key);
      waiter.settle(key === "b" ? ofB : DELETED);
    },
  });
  for (let attempt = 0; ; attempt++) {
    const result = await group.run(plan, async () => {
      steps.push("index");
      return attempt < conflicts ? "changed" : "written";
    });
    if (result !== "changed") return [steps.join(" "), result === "written" ? result : result.applied];
  }
}

test("GroupDelete deletes the entries before and after the index, also when the index has changed", async () => {
  expect(await run(PLAN, 1)).toEqual(["a b index index a b", "written"]);
});

test("GroupDelete keeps the index when an entry cannot be deleted", async () => {
  expect(await run(PLAN, 0, localFailure("ERR_NO_QUORUM", ""))).toEqual(["a b", "maybe"]);
});

test("GroupDelete tries a delete three times when it times out", async () => {
  expect(await run(PLAN, 0, localFailure("ERR_TIMEOUT", ""))).toEqual(["a b b b", "maybe"]);
});

test("GroupDelete fails with the entries deleted when the index keeps changing", async () => {
  expect(await run(PLAN, 99)).toEqual([`a b${" index".repeat(5)}`, "maybe"]);
});

test("GroupDelete does not repeat a script when it has deleted values that the script read", async () => {
  expect(await run({ ...PLAN, isRepeatable: false }, 1)).toEqual(["a b index", "maybe"]);
});
