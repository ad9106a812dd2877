import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { CatchUpReply } from "../../../../src/core/messages/replicas.ts";
import { MissedWriteCatchUp } from "../../../../src/core/repair/missed-write-catch-up.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, makeFixture, SELF, sent } from "../fixture.ts";

const B = "b" as MemberId;
const C = "c" as MemberId;
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function makeCatchUp() {
  const fixture = makeFixture(hashes);
  const doubted: MemberId[] = [];
  const { slots } = fixture;
  const catchUp = new MissedWriteCatchUp({
    ...fixture,
    flagShared: (member) => doubted.push(member),
    flagForRepair: (named) => {
      for (const slot of named) slots.flagForRepair(slot);
    },
  });
  const asked = () =>
    sent(fixture.outbox.take()).flatMap(([to, message]) =>
      message.kind === "catchUp" ? [{ to, id: message.id }] : [],
    );
  const reply = (id: number, over: Partial<CatchUpReply> = {}): CatchUpReply => ({
    kind: "catchUpReply",
    id,
    isDrained: true,
    slots: [],
    ...over,
  });
  return { ...fixture, catchUp, doubted, asked, reply };
}

describe("MissedWriteCatchUp", () => {
  test("isBehind is true until every peer has reported its hints as drained", () => {
    const { catchUp, asked, reply } = makeCatchUp();
    catchUp.begin([SELF, B, C], at(0));
    const [b, c] = asked();
    expect([b?.to, c?.to]).toEqual([B, C]);

    catchUp.replied(B, reply(b!.id), at(1));
    expect(catchUp.isBehind).toBe(true);
    catchUp.replied(C, reply(c!.id), at(1));

    expect(catchUp.isBehind).toBe(false);
  });

  test("asks a member every 50 ms until its hints are drained", () => {
    const { catchUp, asked, reply } = makeCatchUp();
    catchUp.begin([B], at(0));
    catchUp.replied(B, reply(asked()[0]!.id, { isDrained: false }), at(1));
    catchUp.tick(at(40));
    expect(asked()).toEqual([]);

    catchUp.tick(at(50));
    catchUp.replied(B, reply(asked()[0]!.id), at(51));

    expect(catchUp.isBehind).toBe(false);
  });

  test("ignores a reply to a request of an earlier catch-up", () => {
    const { catchUp, asked, reply } = makeCatchUp();
    catchUp.begin([B], at(0));
    const early = asked()[0]!.id;

    // The old reply waited in a socket while this node was paused and missed further writes.
    catchUp.begin([B], at(5_000));
    catchUp.replied(B, reply(early), at(5_001));

    expect(catchUp.isBehind).toBe(true);
    catchUp.replied(B, reply(asked()[0]!.id), at(5_002));
    expect(catchUp.isBehind).toBe(false);
  });

  test("accepts a late reply to any request of the current catch-up", () => {
    const { catchUp, asked, reply } = makeCatchUp();
    catchUp.begin([B], at(0));
    const first = asked()[0]!.id;
    catchUp.tick(at(60));

    catchUp.replied(B, reply(first), at(70));

    expect(catchUp.isBehind).toBe(false);
  });

  test("stops waiting for an unreachable member after two seconds, and flags the shared slots for repair", () => {
    const { catchUp, usable, doubted } = makeCatchUp();
    usable.delete(B);
    catchUp.begin([B], at(0));
    catchUp.tick(at(2_000));
    expect(catchUp.isBehind).toBe(true);

    catchUp.tick(at(2_001));

    expect(catchUp.isBehind).toBe(false);
    expect(doubted).toEqual([B]);
  });

  test("does not wait for a removed member", () => {
    const { catchUp, gone } = makeCatchUp();
    gone.add(B);

    catchUp.begin([B], at(0));

    expect(catchUp.isBehind).toBe(false);
  });

  test("flags the slots that a member reports for repair, even without having asked", () => {
    const { catchUp, slots, reply } = makeCatchUp();

    catchUp.replied(B, reply(0, { slots: [slotOfKey("k")] }), at(0));

    expect(slots.needsRepair(slotOfKey("k"))).toBe(true);
  });
});
