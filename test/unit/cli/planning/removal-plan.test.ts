import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { planRemoval } from "../../../../src/cli/planning/removal-plan.ts";
import type { MemberStatus, NodeStatus } from "../../../../src/core/status.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { aStatus } from "../../server/fakes.ts";

const hashes = await loadHashes();

/** Builds the status of node n1. `states` has one character per member, and `x` marks a dead one. */
function ringOf(states: string, changes: Partial<NodeStatus> = {}): NodeStatus {
  const members = [...states].map(
    (state, index): MemberStatus => ({
      ...{ id: `n${index + 1}` as MemberId, address: `a:740${index}`, zone: "", weight: 1 },
      ...{ liveness: state === "x" ? "dead" : "alive", isReachable: state !== "x", ringState: "active" },
      ...{ isSettled: true, slotsOwned: 1, slotsReplicated: 1, share: 1, shareIdeal: 1 },
    }),
  );
  return aStatus({ members, recover: "replaced", ...changes });
}

describe("planRemoval", () => {
  test.each<[string, NodeStatus, string, RegExp]>([
    ["a live member", ringOf("..."), "leave n3", /nothing is lost/],
    ["a dead member", ringOf("..x"), "evict n3", /no write that a quorum acknowledged is lost/],
    ["one of two dead members", ringOf("..xx."), "evict n3", /may return an old value/],
    ["the only copy", ringOf("..x", { replicas: 1 }), "evict n3", /33\.\d ?% of the keys have no copy/],
    ["a lost majority", ringOf(".xx"), "force recover n2 n3", /the cache is emptied/],
    ["exactly half", ringOf("..xx", { replicas: 2 }), "force recover n3 n4", /keys that n1 holds in sync/],
  ])("plans for %s", (_, status, steps, loss) => {
    const plan = planRemoval(status, "n3", hashes);

    const words = [...(plan.needsForce ? ["force"] : []), plan.action, ...plan.removed.map(({ id }) => id)];
    expect(words.join(" ")).toBe(steps);
    expect(plan.loss).toMatch(loss);
  });

  test("refuses to remove a live member while the majority is lost", () => {
    expect(() => planRemoval(ringOf(".xx"), "n1", hashes)).toThrow(/n1 is alive, but cannot leave/);
  });
});
