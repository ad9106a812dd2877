import { expect, test } from "vitest";
import { describeFailures } from "../../../../../src/client/core/requests/call.ts";

test("describeFailures lists a failure once when several attempts had it", () => {
  const [a, b] = ["a:1", "b:1"].map((address) => ({ address, reason: "no answer" }));

  expect(describeFailures([a!, b!, a!])).toBe("a:1: no answer; b:1: no answer");
});
