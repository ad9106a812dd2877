// Tests retries of an unconditional set that lost a race with another write. Replica `b` has stored the set,
// `a` has not, and `c` is unreachable.

import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Decide } from "../../../../src/core/messages/replicas.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { retryOutcomeOf } from "../../../../src/core/quorum/detect-applied-retry.ts";
import type { Answer } from "../../../../src/core/quorum/read-round.ts";
import { NO_MEMBER } from "../../../../src/core/replica/replica.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const NODE = "c" as MemberId;
const SET = { opClient: 7, opSeq: 900 } as const;
const LOSER = entry({ version: version(1), ...SET });
const WINNER = entry({ version: version(2), value: new TextEncoder().encode("won"), opClient: 8, opSeq: 1 });
const MAYBE = { kind: "failed", code: "ERR_TIMEOUT", applied: "maybe" };

/** Sends the entry to one replica as an unconditional client write. */
function write(trio: Trio, member: string, written: Entry, from = NODE): void {
  const { replica, ring } = trio.node(member);
  const terms = { purpose: "client", over: written.version - 1, notAfter: trio.now.monoMs + 500 } as const;
  replica.replicate({ kind: "replicate", id: 1, ringId: ring.id, entry: written, ...terms }, from, trio.now);
}

/** @param from The coordinator or client that assigned the set's version */
function lostRace(from = NODE, members = ["a", "b", "c"]): Trio {
  const trio = new Trio(hashes, members, { replicas: members.length });
  write(trio, "b", LOSER, from);
  trio.lose("c");
  return trio;
}

function repeat(trio: Trio, change = setTo("lost"), attempt = 2) {
  const id = trio.write("k", change, { ...SET, attempt });
  trio.run(2_500);
  return trio.reply(id);
}

describe("the retry of an unconditional set that another set has overwritten", () => {
  test.each([[["a", "b"]], [["a"]], [["b"]]])(
    "succeeds and keeps the newer value when %j hold it",
    (holders) => {
      const trio = lostRace();
      for (const member of holders) write(trio, member, WINNER);

      expect(repeat(trio)).toMatchObject({ kind: "written", outcome: true });
      expect(textOf(trio.reply(trio.get("k")))).toBe("won");
    },
  );

  test("succeeds and keeps the other value when equal versions are ordered by origin", () => {
    const trio = lostRace();
    write(trio, "a", { ...WINNER, version: LOSER.version, origin: LOSER.origin + 1 });

    expect(repeat(trio)).toMatchObject({ kind: "written", outcome: true });
    expect(textOf(trio.reply(trio.get("k")))).toBe("won");
  });

  test("is not applied again by a third attempt on replicas that never stored it", () => {
    const trio = lostRace();
    for (const member of ["a", "b", "c"]) write(trio, member, WINNER);
    repeat(trio);

    trio.a.usable.add("c");
    trio.lose("b");
    repeat(trio, setTo("lost"), 3);

    expect(textOf(trio.reply(trio.get("k")))).toBe("won");
  });

  test("is not recorded as applied by a replica that has promised a newer version", () => {
    const trio = lostRace();
    for (const member of ["a", "b"]) write(trio, member, WINNER);
    repeat(trio);
    const naming = trio.sent.map(({ message }) => message).find(({ kind }) => kind === "decide") as Decide;
    const { acceptor, promises, replica } = trio.node("c");
    trio.put("c", naming.entry);
    promises.make(slotOfKey("k"), "k", { version: naming.entry.version + 1, origin: 99 }, trio.now.monoMs);

    const reply = acceptor.decide({ ...naming, notAfter: trio.now.monoMs + 1 }, NODE, trio.now);

    expect(reply.status).toBe("newer");
    expect(replica.knows(SET.opClient, SET.opSeq)).toBe(false);
  });
});

describe("a conditional set that lost its race while the third replica was refilling", () => {
  test.each([
    ["is decided anew when that replica was refilling before the call began", -10, -10, { outcome: false }],
    ["is undecided when that replica restarted after the call began", 10, -10, MAYBE],
    ["is undecided when the ring settled after the call began", -10, 10, MAYBE],
  ])("%s", (_, adoptedAfterMs, settledAfterMs, expected) => {
    const trio = new Trio(hashes);
    trio.run(100);
    const begunAt = trio.now.monoMs - 20;
    write(trio, "b", LOSER);
    for (const member of ["a", "b"]) write(trio, member, WINNER);
    const { slots, ring, view } = trio.node("c");
    slots.reset();
    slots.adopt(ring, view.self, false);
    slots.adoptedMs = begunAt + adoptedAfterMs;
    trio.a.slots.settledMs = begunAt + settledAfterMs;

    const id = trio.write("k", setTo("lost", { condition: "absent" }), { ...SET, attempt: 2, begunAt });
    trio.run(2_500);

    expect(trio.reply(id)).toMatchObject(expected);
  });
});

describe("the retry of an overwritten set fails with applied: maybe", () => {
  test("when its replacement may have been built on an older value", () => {
    const trio = lostRace();
    for (const member of ["a", "b"]) trio.put(member, WINNER);

    expect(repeat(trio)).toMatchObject(MAYBE);
  });

  test("when the client chose its version, so the other write may have finished first", () => {
    const trio = lostRace(NO_MEMBER);
    for (const member of ["a", "b"]) write(trio, member, WINNER);

    expect(repeat(trio)).toMatchObject(MAYBE);
  });

  test("when it has a condition", () => {
    const trio = lostRace();
    for (const member of ["a", "b"]) write(trio, member, WINNER);

    expect(repeat(trio, setTo("lost", { condition: "absent" }))).toMatchObject(MAYBE);
  });

  test("with five copies, of which three may have had the other write before it began", () => {
    const trio = lostRace(NODE, ["a", "b", "c", "d", "e"]);
    trio.lose("d");
    for (const member of ["a", "b", "e"]) write(trio, member, WINNER);

    expect(repeat(trio)).toMatchObject(MAYBE);
  });
});

describe("a write that only b stored, retried after c has taken the place of d", () => {
  const answer = (member: string, held: Entry, isNewcomer = false) =>
    ({
      member,
      reply: { kind: "readReply", status: "ok", isInSync: true, isNewcomer, entry: held },
    }) as Answer;
  const OLD = entry({ version: version(0) });

  test.each([
    [
      "is undecided without b, because c may have copied it before a later write",
      WINNER,
      "abd",
      "cannotTell",
    ],
    ["was not applied if the key has not changed since", OLD, "abd", undefined],
    ["was not applied if c coordinates, and has not heard from b since it began", WINNER, "ad", undefined],
    [
      "is undecided if a coordinates, which cannot know whether c has heard from b",
      WINNER,
      "cd",
      "cannotTell",
    ],
  ])("%s", (_, newest, heard, expected) => {
    const senders = [...heard] as MemberId[];
    const answers = [answer("a", newest), answer("c", newest, true)];
    const result = { status: "ok", answers, newest, formers: [answer("d", OLD)], isComplete: false } as const;
    const previousList = ["a", "b", "d"] as MemberId[];
    const context = { operations: [], replicas: 3, previousList, senders, isOfThisRing: false };

    expect(retryOutcomeOf({ ...SET, attempt: 2 }, 0, result, context)).toBe(expected);
  });
});

test("A retry is undecided when two of five replicas stored it only after the ring had grown from three", () => {
  const answer = (member: string, known?: { version: number }) =>
    ({ member, reply: { kind: "readReply", status: "ok", isInSync: true, entry: WINNER, known } }) as Answer;
  const answers = [answer("a", LOSER), answer("b", LOSER), answer("c")];
  const result = {
    status: "ok",
    answers,
    newest: WINNER,
    formers: [answer("f")],
    isComplete: false,
  } as const;
  const previousList = ["a", "b", "f"] as MemberId[];
  const context = { operations: [], replicas: 5, previousList, senders: [], isOfThisRing: false };

  expect(retryOutcomeOf({ ...SET, attempt: 2 }, 0, result, context)).toBe("cannotTell");
});
