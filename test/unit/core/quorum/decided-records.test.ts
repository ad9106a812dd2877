// Tests how one replica's history settles the retry of a write on which a later proposal has built.

import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { isInProtocol, PROTOCOL_MAX, PROTOCOL_MIN } from "../../../../src/core/messages/protocol.ts";
import type { Decide } from "../../../../src/core/messages/replicas.ts";
import { outcomeFromHistories } from "../../../../src/core/quorum/outcome-from-histories.ts";
import type { ReadRoundSuccess } from "../../../../src/core/quorum/read-round.ts";
import { BATCH_SEQ_MIN } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";

const hashes = await loadHashes();
const PROPOSER = "a" as MemberId;
const WRITE = { opClient: 7, opSeq: 1, attempt: 1 };

/**
 * Replica b has stored a batch with the write, and then the `next` proposal. Replica c has missed both, and
 * their proposer has died. Returns what a retry of the write learns from b and c.
 */
function retry(next: Partial<Decide> | undefined, protocol = PROTOCOL_MAX) {
  const [b, c] = [..."bc"].map((id) => makeFixture(hashes, undefined, { self: id as MemberId }));
  const ringId = b!.ring.id;
  const common = {
    kind: "decide",
    id: 1,
    ringId,
    basis: "promised",
    baseOrigin: 9,
    notAfter: 1_000,
  } as const;
  const batch = entry({ version: version(1), opClient: 5, opSeq: BATCH_SEQ_MIN, opAttempt: 0 });
  const operations = [{ ...WRITE, number: 41 }];
  b!.acceptor.decide(
    { ...common, entry: batch, baseVersion: 0, hadValue: false, operations },
    PROPOSER,
    at(1),
  );
  const onTop = {
    entry: entry({ version: version(2) }),
    baseVersion: version(1),
    hadValue: true,
    operations: [],
  };
  if (next !== undefined) b!.acceptor.decide({ ...common, ...onTop, ...next }, PROPOSER, at(2));
  b!.change.protocol = protocol;

  const ballot = { version: version(3), origin: 3, others: [], ...WRITE, attempt: 2, begunAt: 2 };
  const answers = [b!, c!].map(({ acceptor, view }) => ({
    member: view.self,
    reply: acceptor.promise({ kind: "promise", id: 2, ringId, key: "k", ...ballot }, at(3), c!.view.self),
  }));
  expect(answers.every(({ reply }) => isInProtocol(reply, protocol))).toBe(true);
  const result = { answers, formers: [] } as unknown as ReadRoundSuccess;
  return outcomeFromHistories(0, result, { replicas: 3, previousList: [] }, 0);
}

test.each(["held", "promised"] as const)(
  "outcomeFromHistories returns the result when one replica has accepted a %s proposal on top of the write",
  (basis) => expect(retry({ basis })).toEqual([41]),
);

test.each<[string, Partial<Decide> | undefined, number?]>([
  ["no proposal has followed", undefined],
  ["the next proposal only writes it back", { basis: "again" }],
  ["the next proposal builds on another version", { baseOrigin: 8 }],
  ["the next proposal builds on no value", { hadValue: false }],
  ["the proposer runs the previous release", {}, PROTOCOL_MIN],
])("outcomeFromHistories cannot tell from one witness when %s", (_, next, protocol) => {
  expect(retry(next, protocol)).toBe("cannotTell");
});
