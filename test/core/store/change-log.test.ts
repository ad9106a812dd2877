import { expect, test } from "vitest";
import { ChangeLog } from "../../../src/core/store/change-log.ts";
import { TEST_HASHES } from "../../contract/store-contract.ts";

test("ChangeLog.answer reports a new term that fits in 32 bits, however many slots were cleared", () => {
  const term = 2 ** 32 - 1;
  const log = new ChangeLog(TEST_HASHES, term);
  const poll = () =>
    log.answer(
      { kind: "follow", id: 1, ringId: "", term, next: 0 },
      { ringId: "", ageMs: 0, unsettled: [], isFirst: () => true },
    );
  poll();

  for (let slot = 0; slot < 100; slot++) log.cleared();

  expect(poll()).toMatchObject({ status: "lost", term: 1 });
});
