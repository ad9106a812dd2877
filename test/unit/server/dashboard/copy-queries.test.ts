import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { CopyQuery, CopyReply } from "../../../../src/core/messages/node-info.ts";
import { CopyQueries } from "../../../../src/server/dashboard/copy-queries.ts";

const [SELF, OTHER] = ["n1", "n2"] as [MemberId, MemberId];

function queriesOf(isUpgraded = true) {
  const sent: (CopyQuery | CopyReply)[] = [];
  const queries = new CopyQueries({
    view: { self: SELF, isUsable: () => true, speaks: () => isUpgraded },
    copyOf: () => ({ state: "empty", version: 7, tags: ["t"] }),
    tell: (_, message) => sent.push(message) > 0,
  });
  return { queries, sent };
}

describe("CopyQueries", () => {
  test("ask resolves to the other node's state without its tags", async () => {
    const [asking, asked] = [queriesOf(), queriesOf()];

    const copy = asking.queries.ask(OTHER, "key");
    asked.queries.onPeerMessage(SELF, asking.sent[0]!);
    asking.queries.onPeerMessage(OTHER, asked.sent[0]!);

    expect(await copy).toEqual({ state: "empty", version: 7 });
  });

  test("ask sends nothing to a node of the previous release", async () => {
    const { queries, sent } = queriesOf(false);

    expect([await queries.ask(OTHER, "key"), sent]).toEqual([undefined, []]);
  });

  test.each(["[", "null", '{"state":"constructor"}'])(
    "ask resolves to undefined for the reply %s",
    async (text) => {
      const { queries } = queriesOf();
      const copy = queries.ask(OTHER, "key");

      queries.onPeerMessage(OTHER, { kind: "copyReply", id: 1, text: Buffer.from(text) });

      expect(await copy).toBeUndefined();
    },
  );
});
