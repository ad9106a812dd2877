import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ReportMessage } from "../../../../src/core/messages/node-info.ts";
import { CopyQueries } from "../../../../src/server/dashboard/copy-queries.ts";

const [SELF, OTHER] = ["n1", "n2"] as [MemberId, MemberId];
const reportOf = (text: string): ReportMessage => ({ kind: "report", text: Buffer.from(text) });

function queriesOf(isUpgraded = true) {
  const sent: ReportMessage[] = [];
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
    asked.queries.maybeHandle(SELF, asking.sent[0]!);
    asking.queries.maybeHandle(OTHER, asked.sent[0]!);

    expect(await copy).toEqual({ state: "empty", version: 7 });
  });

  test("ask sends nothing to a node of the previous release", async () => {
    const { queries, sent } = queriesOf(false);

    expect([await queries.ask(OTHER, "key"), sent]).toEqual([undefined, []]);
  });

  test("ask resolves to undefined after malformed answers, and maybeHandle leaves reports alone", async () => {
    const { queries } = queriesOf();
    const copy = queries.ask(OTHER, "key");

    const texts = ['{"id":"n2"}', "[", '["askCopy",1,null]', '["copy",1,{"state":"constructor"}]'];

    expect(texts.map((text) => queries.maybeHandle(OTHER, reportOf(text)))).toEqual([
      false,
      true,
      true,
      true,
    ]);
    expect(await copy).toBeUndefined();
  });
});
