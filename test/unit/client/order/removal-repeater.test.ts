// What a client says when it cannot repeat a failed removal.

import { once } from "node:events";
import { expect, test } from "vitest";
import { CacheError } from "../../../../src/base/errors.ts";
import type { ClientDriver } from "../../../../src/client/driver/client-driver.ts";
import { OrderedCall } from "../../../../src/client/order/ordered-call.ts";
import { RemovalRepeater } from "../../../../src/client/order/removal-repeater.ts";

const ignore = () => {};

const DELETE = { kind: "write", key: "secret", change: { type: "delete" } } as const;

/** Lets a removal time out on a client whose later requests are all forbidden. */
function failRemoval(grants: ClientDriver["grants"], step: OrderedCall["step"] = DELETE) {
  const driver = {
    grants,
    options: { timeoutMs: 1_000 },
    core: { connected: ["node"] },
    beforeClose: ignore,
    nowMs: () => 1_000,
    call: () => Promise.reject(new CacheError("ERR_FORBIDDEN", 'The user may not read "secret"')),
  } as unknown as ClientDriver;
  const repeater = new RemovalRepeater(driver, async function* () {});
  const call = new OrderedCall(step, { settle: ignore }, 1_000, ignore);
  return { repeater, error: repeater.maybeRepeat(call, new CacheError("ERR_TIMEOUT", "Timed out"), 0) };
}

test("delete says that it is not repeated when its user may not read the key", () => {
  const { repeater, error } = failRemoval({ classes: ["delete"], prefixes: [""] });

  expect(error).toMatchObject({
    details: { isRepeated: false },
    message: expect.stringContaining("may not read"),
  });
  expect(repeater.failed.size).toBe(0);
});

test("a client warns without naming the key when the nodes refuse a repeat", async () => {
  expect(failRemoval(undefined).error.details.isRepeated).toBe(true);

  const [warning] = await once(process, "warning");

  expect(warning).toMatchObject({ name: "RingholdWarning", code: "ERR_FORBIDDEN" });
  expect(warning.message).not.toContain("secret");
});

test.each([
  [["delete"], false],
  [["read", "delete"], true],
] as const)("clear by a user with the permissions %j has isRepeated: %s", (classes, isRepeated) => {
  const { repeater, error } = failRemoval({ classes, prefixes: ["v:"] }, { kind: "clear", prefix: "v:" });

  expect(error).toMatchObject({ applied: "maybe", details: { isRepeated } });
  // The repeat still succeeds after a short outage.
  expect(repeater.failed.size).toBe(1);
});
