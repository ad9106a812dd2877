import { describe, expect, it } from "vitest";
import type { MemberId } from "../../../../../src/base/ids.ts";
import { MemberSet } from "../../../../../src/core/cluster/member-set.ts";
import type { ReadReplicaReply } from "../../../../../src/core/messages/replicas.ts";
import type { WriteRequest } from "../../../../../src/core/messages/requests.ts";
import type { Change, Entry } from "../../../../../src/core/messages/values.ts";
import { type Answer, newestOf } from "../../../../../src/core/quorum/read-round.ts";
import {
  type AttemptFacts,
  judgeEarlierAttempts,
} from "../../../../../src/core/write/no-paxos/retry-deduplication.ts";
import { at, entry, version } from "../../fixture.ts";

const NOW = at(1_000);
const OWN = { opClient: 7, opSeq: 1, opAttempt: 1 } as const;
const FOUR = new TextEncoder().encode("4");
const FIVE = new TextEncoder().encode("5");

/** Returns a retry of an increment by one. `over` replaces any of its fields. */
function request(over: Partial<WriteRequest> = {}): WriteRequest {
  return {
    kind: "write",
    id: 1,
    key: "k",
    change: { type: "increment", by: 1, ttlMs: 0 },
    write: "quorum",
    opClient: OWN.opClient,
    opSeq: OWN.opSeq,
    attempt: 2,
    isDecidedHere: false,
    notAfter: 0,
    begunAt: 1,
    ...over,
  };
}

function answer(member: string, over: Partial<ReadReplicaReply> = {}): Answer {
  const reply = {
    kind: "readReply",
    id: 1,
    status: "ok",
    isInSync: true,
    isNewcomer: false,
    entry: undefined,
    clearedVersion: 0,
    known: undefined,
    ...over,
  } as const;
  return { member: member as MemberId, reply };
}

function judge(answers: readonly Answer[], over: Partial<AttemptFacts> = {}) {
  const result = {
    status: "ok",
    answers,
    newest: newestOf(answers),
    formers: [],
    isComplete: answers.length === 3,
  } as const;
  const facts: AttemptFacts = {
    request: request(),
    replicas: 3,
    isSameRing: true,
    askedAll: false,
    sent: undefined,
    isCompletion: false,
    holders: new MemberSet(),
    base: undefined,
    wasOvertaken: false,
    ...over,
  };
  return judgeEarlierAttempts(result, facts, NOW);
}

const other = (n: number): Entry => entry({ version: version(n), value: FOUR, format: 3, opClient: 8 });
const own = (n: number, value = FIVE): Entry => entry({ version: version(n), value, format: 3, ...OWN });
const known = { version: version(5), outcome: 5 };

describe("judgeEarlierAttempts", () => {
  it("returns notApplied when no replica knows the write", () => {
    const held = other(3);

    expect(judge([answer("a", { entry: held }), answer("b")])).toEqual({ type: "notApplied", newest: held });
  });

  it("returns complete, with the original result, when the write is the newest entry", () => {
    const stored = own(5);

    const verdict = judge([answer("a", { entry: stored }), answer("b", { entry: other(3) })]);

    expect(verdict).toEqual({ type: "complete", entry: stored, outcome: 5 });
  });

  it("returns done when a majority knows the write as overwritten", () => {
    const answers = [answer("a", { entry: other(6), known }), answer("b", { entry: other(6), known })];

    expect(judge(answers)).toEqual({ type: "done", outcome: 5 });
  });

  it("returns askAll when a minority knows the write, and cannotTell once all were asked", () => {
    const answers = [answer("a", { entry: other(6), known }), answer("b", { entry: other(6) })];

    expect(judge(answers).type).toBe("askAll");
    expect(judge(answers, { askedAll: true }).type).toBe("cannotTell");
  });

  const set = { type: "set", value: FIVE, format: 1, ttlMs: 0, condition: "none", ifVersion: 0 } as const;
  it.each<{ name: string; known: number; by: number; replicas: number; change: Change; type: string }>([
    { name: "one of three", known: 5, by: 1, replicas: 3, change: set, type: "replaced" },
    { name: "one of four", known: 5, by: 1, replicas: 4, change: set, type: "replaced" },
    { name: "one of five", known: 5, by: 1, replicas: 5, change: set, type: "askAll" },
    { name: "two of five", known: 5, by: 2, replicas: 5, change: set, type: "askAll" },
    { name: "one of three", known: 5, by: 1, replicas: 3, change: { type: "delete" }, type: "replaced" },
    {
      name: "one of three, and older things are left",
      known: 7,
      by: 1,
      replicas: 3,
      change: set,
      type: "askAll",
    },
  ])(
    "for an overwritten $change.type known to $name, returns $type",
    ({ known, by, replicas, change, type }) => {
      const answers = ["a", "b"].map((member, index) =>
        answer(member, {
          entry: other(6),
          ...(index < by ? { known: { version: version(known), outcome: 0 } } : {}),
        }),
      );

      expect(judge(answers, { request: request({ change }), replicas }).type).toBe(type);
    },
  );

  it("returns notApplied for a set that only a warming replica knows", () => {
    const filled = answer("a", { entry: other(6), known, isInSync: false });
    const answers = [filled, answer("b", { entry: other(6) }), answer("c", { entry: other(6) })];

    expect(judge(answers, { request: request({ change: set }) })).toEqual({
      type: "notApplied",
      newest: other(6),
    });
    expect(judge(answers).type).toBe("cannotTell");
  });

  it("returns cannotTell when this attempt may have stored a higher version", () => {
    const holders = new MemberSet();
    holders.add("c" as MemberId);

    const verdict = judge([answer("a", { entry: own(5) }), answer("b", { entry: own(5) })], {
      sent: own(9),
      holders,
    });

    expect(verdict.type).toBe("cannotTell");
  });
});
