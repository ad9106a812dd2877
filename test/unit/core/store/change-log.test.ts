import { expect, test } from "vitest";
import type { FollowReply } from "../../../../src/core/messages/replies.ts";
import { ChangeLog } from "../../../../src/core/store/change-log.ts";
import { TEST_HASHES } from "../../../support/contract/store-contract.ts";

/** Returns a log that a client has polled once, and that client's next poll. */
function followed(term = 1): { log: ChangeLog; poll: () => FollowReply } {
  const log = new ChangeLog(TEST_HASHES, term);
  let next = 0;
  const poll = (): FollowReply => {
    const reply = log.answer(
      { kind: "follow", id: 1, ringId: "", term, next },
      { ringId: "", ageMs: 0, unsettled: [], isFirst: () => true },
    );
    next = reply.next;
    return reply;
  };
  poll();
  return { log, poll };
}

test("ChangeLog.answer reports an invalidation once", () => {
  const { log, poll } = followed();

  log.invalidated({ tags: [[7, 1]], prefixes: [["user:", 1]], taggedVersion: 0 });
  const reply = poll();

  expect(reply).toMatchObject({ status: "current", invalidated: { tags: [7], prefixes: ["user:"] } });
  expect(poll()).not.toHaveProperty("invalidated");
});

test.each([
  ["current", 1_000],
  ["lost", 1_001],
])("ChangeLog.answer reports %s after %i invalidations between two polls", (status, count) => {
  const { log, poll } = followed();

  for (let tag = 0; tag < count; tag++) log.invalidated({ tags: [[tag, 1]], prefixes: [], taggedVersion: 0 });

  expect([poll().status, poll().status]).toEqual([status, "current"]);
});

test("ChangeLog.answer reports a new term that fits in 32 bits, however many slots were cleared", () => {
  const { log, poll } = followed(2 ** 32 - 1);

  for (let slot = 0; slot < 100; slot++) log.cleared();

  expect(poll()).toMatchObject({ status: "lost", term: 1 });
});
