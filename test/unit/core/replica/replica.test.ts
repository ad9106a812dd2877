// Tests each rule that a replica follows. The numbers in the titles refer to the list in replica.ts.

import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { Replicate } from "../../../../src/core/messages/replicas.ts";
import { BATCH_SEQ_MIN } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, SELF, version } from "../fixture.ts";

const FROM = "b" as MemberId;
const SLOT = slotOfKey("k");
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

describe("Replica.replicate", () => {
  test("stores a newer version, and replies that it counts towards the quorum", () => {
    const { replica, replicate, store } = makeFixture(hashes);

    const reply = replica.replicate(replicate(), FROM, at(0));

    expect(reply).toMatchObject({ status: "stored", isInSync: true });
    expect(store.peek(SLOT, "k")?.version).toBe(version(0));
  });

  test("refuses a version that is not newer, and returns its own (1)", () => {
    const { replica, replicate } = makeFixture(hashes);
    replica.replicate(replicate({ entry: entry({ version: version(5) }) }), FROM, at(10));

    const older = replica.replicate(replicate({ entry: entry({ version: version(4) }) }), FROM, at(10));
    const tied = replica.replicate(
      replicate({ entry: entry({ version: version(5), origin: 10 }) }),
      FROM,
      at(10),
    );

    expect(older).toMatchObject({ status: "newer", heldVersion: version(5) });
    expect(tied).toMatchObject({ status: "newer", heldVersion: version(5) });
  });

  test("replies stored to a duplicate write", () => {
    const { replica, replicate } = makeFixture(hashes);
    replica.replicate(replicate(), FROM, at(0));

    expect(replica.replicate(replicate(), FROM, at(0)).status).toBe("stored");
  });

  test("replies stored to a retry that another operation overwrote, but newer if its own attempt did (3)", () => {
    const { replica, replicate, store } = makeFixture(hashes);
    const first = entry({ opClient: 7, opSeq: 1, opAttempt: 1, version: version(1) });
    const again = replicate({ entry: { ...first, opAttempt: 3 }, over: first.version });
    replica.replicate(replicate({ entry: first }), FROM, at(10));
    // Store the entry directly, as a slot copy does, so that the replica has no record of its operation.
    const second = entry({ opClient: 7, opSeq: 1, opAttempt: 2, version: version(2) });
    store.merge(SLOT, second, at(10).wallMs);

    expect(replica.replicate(again, FROM, at(10))).toMatchObject({
      status: "newer",
      heldVersion: second.version,
    });
    expect(store.peek(SLOT, "k")).toEqual(second);

    store.merge(SLOT, entry({ opClient: 8, opSeq: 1, version: version(3) }), at(10).wallMs);
    expect(replica.replicate(again, FROM, at(10)).status).toBe("stored");
  });

  test("replies newer to a repeated write when the slot's copy has since brought a newer version (3)", () => {
    const { replica, replicate, store, slots, ring, operations } = makeFixture(hashes);
    slots.reset();
    slots.adopt(ring, SELF, false);
    const first = entry({ opClient: 7, opSeq: 1, version: version(1) });
    expect(replica.replicate(replicate({ entry: first }), FROM, at(10)).status).toBe("stored");
    const acknowledged = entry({ opClient: 8, opSeq: 1, version: version(2) });
    store.merge(SLOT, acknowledged, at(10).wallMs);
    slots.settle(SLOT, 20);

    const reply = replica.replicate(replicate({ entry: first }), FROM, at(30));
    const asked = { kind: "read", id: 1, ringId: ring.id, key: "k", attempt: 2, begunAt: 5 } as const;

    expect(reply).toMatchObject({ status: "newer", heldVersion: acknowledged.version });
    expect(replica.read({ ...asked, opClient: 7, opSeq: 1 })).toMatchObject({
      isInSync: false,
      known: { version: first.version },
    });
    expect(operations.find(7, 1).wasInSync).toBe(false);
  });

  test("replies newer to a different operation with the same version and origin", () => {
    const { replica, replicate, store } = makeFixture(hashes);
    const before = entry({ opClient: 7, opSeq: 1 });
    replica.replicate(replicate({ entry: before }), FROM, at(0));

    const tied = entry({ opClient: 8, opSeq: 1, value: new Uint8Array([2]) });
    const reply = replica.replicate(replicate({ entry: tied }), FROM, at(0));

    expect(reply).toMatchObject({ status: "newer", heldVersion: before.version });
    expect(store.peek(SLOT, "k")).toEqual(before);
  });

  test("refuses a conditional write whose base version has been overwritten", () => {
    const { replica, replicate } = makeFixture(hashes);
    replica.replicate(replicate({ entry: entry({ version: version(5) }) }), FROM, at(10));

    const stale = replica.replicate(
      replicate({ entry: entry({ version: version(8) }), over: version(4) }),
      FROM,
      at(10),
    );
    const current = replica.replicate(
      replicate({ entry: entry({ version: version(8) }), over: version(5) }),
      FROM,
      at(10),
    );

    expect(stale.status).toBe("newer");
    expect(current.status).toBe("stored");
  });

  test("refuses a client's write from another ring, but stores a hint from it (2)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const ringId = "0000000000000000" as RingId;

    expect(replica.replicate(replicate({ ringId }), FROM, at(0)).status).toBe("ring");
    expect(replica.replicate(replicate({ ringId, purpose: "hint" }), FROM, at(0)).status).toBe("stored");
  });

  test.each(["client", "hint", "repair"] as const)(
    "refuses a %s write while this node's clock may be wrong",
    (purpose) => {
      const { replica, replicate, store, change } = makeFixture(hashes);
      change.isTimeKnown = false;
      const hourAheadMs = 3_600_000;
      const value = entry({ expiresAt: at(5_000).wallMs });

      const reply = replica.replicate(replicate({ purpose, entry: value }), FROM, at(hourAheadMs));

      expect(reply.status).toBe("ring");
      expect(store.head(SLOT, value.key)).toBeUndefined();
    },
  );

  test.each<{ name: string; over: Partial<Replicate>; needsRepair: boolean }>([
    { name: "another ring", over: { ringId: "0000000000000000" as RingId }, needsRepair: true },
    { name: "an expired deadline", over: { notAfter: 1 }, needsRepair: true },
    { name: "a clock ahead", over: { entry: entry({ version: version(9_000) }) }, needsRepair: true },
    { name: "an old version", over: { entry: entry({ version: version(-1) }) }, needsRepair: false },
  ])(
    "flags its slot for repair after refusing a write for $name: $needsRepair (6)",
    ({ over, needsRepair }) => {
      const { replica, replicate, slots } = makeFixture(hashes);
      replica.replicate(replicate(), FROM, at(0));
      expect(slots.canServeAlone(SLOT)).toBe(true);

      const reply = replica.replicate(replicate(over), FROM, at(10));

      expect(reply.status).not.toBe("stored");
      expect(slots.canServeAlone(SLOT)).toBe(!needsRepair);
    },
  );

  test("refuses an earlier attempt after a later attempt's read has set a fence (3)", () => {
    const { replica, replicate, ring } = makeFixture(hashes);
    const asked = {
      kind: "read",
      id: 1,
      ringId: ring.id,
      key: "k",
      opClient: 4,
      opSeq: 2,
      attempt: 2,
      begunAt: 0,
    } as const;
    const first = entry({ opClient: 4, opSeq: 2, opAttempt: 1 });

    expect(replica.read(asked).known).toBeUndefined();

    expect(replica.replicate(replicate({ entry: first }), FROM, at(0)).status).toBe("fenced");
    expect(replica.replicate(replicate({ entry: { ...first, opAttempt: 2 } }), FROM, at(0)).status).toBe(
      "stored",
    );
  });

  test("refuses the repair of an abandoned attempt once a later attempt is stored (3)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const done = entry({ opClient: 4, opSeq: 2, opAttempt: 2, version: version(1) });
    replica.replicate(replicate({ entry: done }), FROM, at(10));
    const dead = entry({ opClient: 4, opSeq: 2, opAttempt: 1, version: version(3) });

    expect(replica.replicate(replicate({ entry: dead, purpose: "repair" }), FROM, at(10)).status).toBe(
      "fenced",
    );
  });

  test("refuses a retry with a new version when an earlier attempt was stored (3)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const first = entry({ opClient: 4, opSeq: 2, opAttempt: 1, version: version(1) });
    replica.replicate(replicate({ entry: first, purpose: "repair" }), FROM, at(10));
    replica.replicate(replicate({ entry: entry({ version: version(2) }) }), FROM, at(10));
    const again = { ...first, opAttempt: 2, version: version(3) };

    expect(replica.replicate(replicate({ entry: again }), FROM, at(10))).toMatchObject({
      status: "newer",
      heldVersion: version(2),
    });
    // The same entry is accepted by hinted handoff, which implies that a majority has stored it.
    expect(replica.replicate(replicate({ entry: again, purpose: "hint" }), FROM, at(10)).status).toBe(
      "stored",
    );
  });

  test("refuses a write's second round when its base is newer than the stored first round (3)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const issue = entry({ opClient: 4, opSeq: 2, opAttempt: 1, version: version(1) });
    const again = { ...issue, version: version(4) };
    replica.replicate(replicate({ entry: issue, purpose: "repair" }), FROM, at(10));

    // The new version was computed from a write made elsewhere, later than the version stored here.
    expect(replica.replicate(replicate({ entry: again, over: version(2) }), FROM, at(10)).status).toBe(
      "newer",
    );
    replica.replicate(replicate({ entry: entry({ version: version(3) }) }), FROM, at(10));
    expect(replica.replicate(replicate({ entry: again, over: version(3) }), FROM, at(10))).toMatchObject({
      status: "newer",
      heldVersion: version(3),
    });
  });

  test("stores a write's second round when its base is older than the stored first round (3)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const issue = entry({ opClient: 4, opSeq: 2, opAttempt: 1, version: version(2) });
    replica.replicate(replicate({ entry: issue }), FROM, at(10));
    const again = replicate({ entry: { ...issue, version: version(3) }, over: version(1) });

    expect(replica.replicate(again, FROM, at(10)).status).toBe("stored");
  });

  test("refuses a version too far in the future, and a request past its deadline (4)", () => {
    const { replica, replicate, store } = makeFixture(hashes);

    expect(
      replica.replicate(replicate({ entry: entry({ version: version(501) }) }), FROM, at(0)).status,
    ).toBe("clock");
    expect(replica.replicate(replicate({ notAfter: 99 }), FROM, at(100)).status).toBe("late");
    expect(store.peek(SLOT, "k")).toBeUndefined();
  });

  test("accepts the successor of the stored version, however far ahead (5)", () => {
    const { replica, replicate } = makeFixture(hashes);
    const held = entry({ version: version(3_600_000) });
    replica.replicate(replicate({ entry: held, purpose: "hint" }), FROM, at(0));

    const next = entry({ version: held.version + 1 });
    const far = entry({ version: version(3_600_600) });
    expect(replica.replicate(replicate({ entry: far, over: held.version }), FROM, at(0)).status).toBe(
      "clock",
    );
    expect(replica.replicate(replicate({ entry: next, over: held.version }), FROM, at(0)).status).toBe(
      "stored",
    );
  });

  test("accepts the successor of the slot's floor for a missing key, however far ahead (5)", () => {
    const { replica, replicate, store } = makeFixture(hashes);
    store.raiseFloor(SLOT, version(3_600_000));

    const next = entry({ version: version(3_600_000) + 1 });
    expect(replica.replicate(replicate({ entry: next }), FROM, at(0)).status).toBe("stored");
  });

  test.each(["hint", "repair"] as const)("stores the version of a %s, however far ahead (5)", (purpose) => {
    const { replica, replicate, store } = makeFixture(hashes);
    const held = entry({ version: version(3_600_000) });

    expect(replica.replicate(replicate({ entry: held, purpose }), FROM, at(0)).status).toBe("stored");
    expect(store.peek(SLOT, "k")).toEqual(held);
  });

  test("stores a write while warming, but does not count towards the quorum", () => {
    const { replica, replicate, slots, ring } = makeFixture(hashes);
    slots.reset();
    slots.adopt(ring, "a" as MemberId, false);

    expect(replica.replicate(replicate(), FROM, at(0))).toMatchObject({ status: "stored", isInSync: false });
  });
});

describe("Replica.read", () => {
  test("recognises an operation that has been overwritten since", () => {
    const { replica, replicate, ring } = makeFixture(hashes);
    const number = new TextEncoder().encode("42");
    const own = entry({ opClient: 4, opSeq: 2, format: 3, value: number, version: version(1) });
    replica.replicate(replicate({ entry: own }), FROM, at(10));
    replica.replicate(replicate({ entry: entry({ version: version(2) }) }), FROM, at(10));

    const asked = {
      kind: "read",
      id: 1,
      ringId: ring.id,
      key: "k",
      opClient: 4,
      opSeq: 2,
      attempt: 2,
      begunAt: 0,
    } as const;

    expect(replica.read(asked)).toMatchObject({
      known: { version: version(1), outcome: 42 },
      isInSync: true,
    });
  });

  test("recognises an operation that arrived in a slot copy and was then overwritten", () => {
    const { replica, store, ring } = makeFixture(hashes);
    const copied = entry({ opClient: 7, opSeq: 1, version: version(1) });
    const several = entry({ opClient: 9, opSeq: BATCH_SEQ_MIN, version: version(2) });
    const read = { kind: "read", id: 1, ringId: ring.id, key: "k", attempt: 2, begunAt: 1 } as const;
    for (const each of [copied, several]) {
      store.merge(SLOT, each, at(10).wallMs);
      replica.copied(each, { slot: SLOT, from: "b" as MemberId }, at(10));
    }
    store.merge(SLOT, entry({ opClient: 8, opSeq: 1, version: version(3) }), at(10).wallMs);

    expect(replica.read({ ...read, opClient: 7, opSeq: 1 }).known).toMatchObject({ version: version(1) });
    // The replica cannot tell whether this operation was part of a copied batch.
    expect(replica.read({ ...read, opClient: 7, opSeq: 2 })).toMatchObject({
      known: undefined,
      isInSync: false,
    });
    expect(replica.read({ ...read, opClient: 7, opSeq: 2, begunAt: 11 }).isInSync).toBe(true);
  });

  test("does not deny an operation that began before the slot was in sync (4)", () => {
    const { replica, slots, ring } = makeFixture(hashes);
    slots.reset();
    slots.adopt(ring, "a" as MemberId, false);
    slots.settle(SLOT, 1_000);
    const ask = (begunAt: number) =>
      replica.read({
        kind: "read",
        id: 1,
        ringId: ring.id,
        key: "k",
        opClient: 4,
        opSeq: 2,
        attempt: 2,
        begunAt,
      });

    expect(ask(999)).toMatchObject({ status: "ok", isInSync: false });
    expect(ask(1_000)).toMatchObject({ status: "ok", isInSync: true });
  });

  test("replies notReplica and sets no fence for a slot that it does not store", () => {
    const { replica, ring, operations } = makeFixture(hashes, ["a", "b", "c", "d"]);
    const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
    const key = keys.find((each) => !ring.isReplica(slotOfKey(each), SELF))!;
    const operation = { opClient: 7, opSeq: 1, attempt: 2, begunAt: 0 } as const;

    const reply = replica.read({ kind: "read", id: 1, ringId: ring.id, key, ...operation });

    expect(reply).toMatchObject({ status: "notReplica", isInSync: false });
    expect(operations.find(7, 1).fence).toBe(0);
  });

  test("answers only under its own ring", () => {
    const { replica } = makeFixture(hashes);
    const ringId = "0000000000000000" as RingId;

    const reply = replica.read({
      kind: "read",
      id: 1,
      ringId,
      key: "k",
      opClient: 0,
      opSeq: 0,
      attempt: 0,
      begunAt: 0,
    });

    expect(reply.status).toBe("ring");
  });
});

const NO_OPERATION = { opClient: 0, opSeq: 0, attempt: 0, begunAt: 0 } as const;

describe("Replica.clear", () => {
  test("removes older entries, keeps newer ones, and then refuses older versions", () => {
    const { replica, replicate, ring, store } = makeFixture(hashes);
    replica.replicate(replicate({ entry: entry({ version: version(1) }) }), FROM, at(10));

    const reply = replica.clear(
      {
        kind: "clearReplica",
        id: 1,
        ringId: ring.id,
        slots: [SLOT],
        version: version(2),
        ...NO_OPERATION,
      },
      at(10),
    );

    expect(reply).toMatchObject({ status: "ok", isInSync: [true] });
    expect(store.peek(SLOT, "k")).toBeUndefined();
    expect(replica.replicate(replicate({ entry: entry({ version: version(1) }) }), FROM, at(10)).status).toBe(
      "newer",
    );
    expect(replica.replicate(replicate({ entry: entry({ version: version(3) }) }), FROM, at(10)).status).toBe(
      "stored",
    );
  });

  test("returns the operation's known version, and refuses earlier attempts after a later one (3)", () => {
    const { replica, ring, store, slots } = makeFixture(hashes);
    const clear = (attempt: number, of: number) =>
      replica.clear(
        {
          ...({ kind: "clearReplica", id: 1, ringId: ring.id, slots: [SLOT], version: of } as const),
          ...{ opClient: 4, opSeq: 2, attempt, begunAt: 1 },
        },
        at(10),
      );

    expect(clear(1, 0)).toMatchObject({ status: "ok", known: 0 });
    expect(clear(1, version(1))).toMatchObject({ status: "ok" });
    expect(clear(2, 0)).toMatchObject({ status: "ok", known: version(1) });
    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(clear(1, version(2))).toMatchObject({ status: "fenced" });
    expect(slots.canServeAlone(SLOT)).toBe(false);
    expect(store.clearedVersion(SLOT)).toBe(version(1));
  });

  test.each([
    { what: "a start", isChange: false },
    { what: "a change of the ring", isChange: true },
  ])(
    "counts for a retry that began before $what brought the slot only if its last clear is older (4)",
    ({ isChange }) => {
      const { replica, slots, ring, store } = makeFixture(hashes);
      slots.reset();
      slots.adopt(ring, "a" as MemberId, false, isChange);
      slots.settle(SLOT, 1_000);
      const ask = (attempt: number, begunAt: number) =>
        replica.clear(
          {
            ...({ kind: "clearReplica", id: 1, ringId: ring.id, slots: [SLOT], version: 0 } as const),
            ...{ opClient: 4, opSeq: 2, attempt, begunAt },
          },
          at(2_000),
        ).isInSync;

      store.clear(SLOT, version(400));
      expect(ask(2, 999)).toEqual([true]);
      // Within the permitted clock skew, this may be an earlier attempt of the call.
      store.clear(SLOT, version(500));
      expect(ask(1, 999)).toEqual([!isChange]);
      expect(ask(1, 1_000)).toEqual([true]);
      expect(ask(2, 999)).toEqual([false]);
      expect(ask(2, 1_000)).toEqual([true]);
    },
  );

  test("applies a version from the future, which another replica's entry may need", () => {
    const { replica, ring, store } = makeFixture(hashes);
    const clear = {
      kind: "clearReplica",
      id: 1,
      ringId: ring.id,
      slots: [SLOT],
      version: version(60_000),
      ...NO_OPERATION,
    } as const;

    expect(replica.clear(clear, at(10)).status).toBe("ok");
    expect(store.clearedVersion(SLOT)).toBe(clear.version);
  });
});
