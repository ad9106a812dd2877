import { expect, test } from "vitest";
import { checkRedisOrder } from "../../../../src/cli/doctor/redis-order-check.ts";
import type { NodeStatus } from "../../../../src/core/status.ts";

const statusOf = (msTotal?: number): NodeStatus =>
  ({
    id: "n1",
    redisHoldUp: msTotal && { msTotal, client: "10.0.0.9:5000", remedy: "use the SDK" },
  }) as NodeStatus;

test.each([
  ["nothing without a hold-up", statusOf(), statusOf(), /^$/],
  ["nothing for an earlier hold-up", statusOf(3_000), statusOf(3_000), /^$/],
  ["the client and the remedy", statusOf(), statusOf(1_000), /10\.0\.0\.9:5000 to n1 .* use the SDK/],
  ["a hold-up that goes on", statusOf(1_000), statusOf(2_000), /held up/],
])("checkRedisOrder reports %s", (_, before, now, expected) => {
  const findings = checkRedisOrder(before, now);

  expect(findings.map(({ what, cure }) => `${what} ${cure}`).join()).toMatch(expected);
});
