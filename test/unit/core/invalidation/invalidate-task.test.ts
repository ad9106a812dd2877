import { beforeAll, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { InvalidateRules } from "../../../../src/core/messages/replicas.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { Trio } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Begins an invalidation whose peers answer only on request. */
function invalidating() {
  const trio = new Trio(hashes);
  trio.isLost = () => true;
  const request = { kind: "invalidateAll", id: 1, tags: [7], prefixes: [], notAfter: 0 } as const;
  trio.coordinator.removals.invalidate(request, { type: "client", client: 1, id: 1 }, trio.now);
  trio.deliver();
  const sent = (step: "query" | "rules") =>
    trio.sent
      .map(({ message }) => message as InvalidateRules)
      .filter(({ tags }) => tags?.length === (step === "query" ? 0 : 1));
  const answer = (message: InvalidateRules | undefined): void => {
    for (const peer of ["b", "c"] as MemberId[])
      trio.coordinator.invalidated(peer, { kind: "invalidated", id: message!.id, newest: 0 }, trio.now);
    trio.deliver();
  };
  return { trio, sent, answer };
}

test("InvalidateTask succeeds when every reply arrives after the request was resent", () => {
  const { trio, sent, answer } = invalidating();

  for (const step of ["query", "rules"] as const) {
    trio.run(200);
    expect(sent(step)).toHaveLength(4);
    answer(sent(step)[0]);
  }

  expect(trio.reply(1)).toMatchObject({ kind: "cleared" });
});

test("InvalidateTask does not take the reply to a resent query for an acknowledgement of the rules", () => {
  const { trio, sent, answer } = invalidating();
  trio.run(200);

  answer(sent("query").at(-1));
  answer(sent("query").at(-1));

  expect(sent("rules")).toHaveLength(2);
  expect(trio.reply(1)).toBeUndefined();
});

test("InvalidateTask ignores an acknowledgement that a member sent before it restarted", () => {
  const { trio, sent, answer } = invalidating();
  answer(sent("query")[0]);
  trio.restart("b");
  trio.run(200);

  answer(sent("rules")[0]);
  expect(trio.reply(1)).toBeUndefined();

  answer(sent("rules").at(-1));
  expect(trio.reply(1)).toMatchObject({ kind: "cleared" });
});
