// Tests Paxos writes with scripted message loss and delay. The simulator covers random interleavings.

import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { ClientReply } from "../../../../src/core/messages/replies.ts";
import type { Change, Entry } from "../../../../src/core/messages/values.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { withDataVersion, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { PROMISE_MS } from "../../../../src/core/shared/failover-timing.ts";
import { BATCH_SEQ_MIN, FOUND_NOTHING } from "../../../../src/core/store/entry.ts";
import { ValueBuffers } from "../../../../src/core/store/value-buffers.ts";
import { prepareChange, recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";
import { setTo, Trio } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const increment = { type: "increment", by: 1, ttlMs: 0 } as const;
const bytes = (text: string) => new TextEncoder().encode(text);
const textIn = (held: Entry | undefined) => held?.value && new TextDecoder().decode(held.value);
const number = (text: string, n: number, over: Partial<Entry> = {}) =>
  entry({ value: bytes(text), format: 3, version: version(n), ...over });

function exactTrio(members: readonly string[] = ["a", "b", "c"], replicas = 3): Trio {
  return new Trio(hashes, members, { replicas });
}

function outcomeOf(reply: ClientReply | undefined): unknown {
  return reply?.kind === "written" ? reply.outcome : reply;
}

/** Returns the kinds of the messages sent so far, without consecutive repeats. */
function rounds(trio: Trio): string[] {
  const kinds = trio.sent.map(({ message }) => message.kind);
  return kinds.filter((kind, index) => kind !== kinds[index - 1]);
}

/** Makes the member give a Paxos promise for version `n` to another proposer. */
function promised(trio: Trio, member: string, key: string, n: number): void {
  trio.node(member).promises.make(slotOfKey(key), key, { version: version(n), origin: 99 }, trio.now.monoMs);
}

test.each([
  { opSeq: 1, status: "stored", whose: "the same write" },
  { opSeq: 2, status: "newer", whose: "another write" },
])("A write-back gets $status from a replica that holds an older intent of $whose", ({ opSeq, status }) => {
  const trio = exactTrio();
  const { store, acceptor, view } = trio.node("b");
  const item = { ...number("1", 1), condition: "none", ifVersion: 0, isRead: false } as const;
  const { value, format, expiresAt } = prepareChange(item, recordKeyOf("t"), trio.now.wallMs);
  const held = entry({ value, format, expiresAt, version: version(1), opClient: 7, opSeq: 1 });
  store.merge(slotOfKey(held.key), held, trio.now.wallMs);
  const basis = {
    basis: "again",
    baseVersion: version(2),
    baseOrigin: 1,
    hadValue: true,
    operations: [],
  } as const;
  const message = {
    kind: "decide",
    id: 1,
    ringId: view.ring!.id,
    notAfter: trio.now.monoMs + 100,
    ...basis,
  } as const;

  const reply = acceptor.decide(
    { ...message, entry: { ...held, opSeq, version: version(3) } },
    trio.node("a").view.self,
    trio.now,
  );

  expect(reply.status).toBe(status);
});

describe("a write that the first replica has missed", () => {
  function retried(silenceFirst: (trio: Trio) => void) {
    const trio = exactTrio();
    const key = trio.keyOf("b");
    const operation = { opClient: 7, opSeq: 1 };
    const written = entry({ key, value: bytes("v"), format: 1, opAttempt: 1, ...operation });
    for (const node of [trio.a, trio.node("c")])
      node.replica.replicate(node.replicate({ entry: written }), "c" as MemberId, trio.now);
    silenceFirst(trio);
    const id = trio.write(key, setTo("v"), { ...operation, attempt: 2, isDecidedHere: true, begunAt: 990 });
    trio.run(80);
    expect(outcomeOf(trio.reply(id))).toBe(true);
    return { trio, key };
  }

  test("gets a hint when its retry is deduplicated while that replica is unreachable", () => {
    const { trio, key } = retried((each) => each.lose("b"));

    expect(trio.a.hints.has(key)).toBe(true);
    expect(rounds(trio)).toEqual(["promise"]);
  });

  test("is sent to it when its retry is deduplicated while that replica is slow", () => {
    const { trio, key } = retried((each) => each.held.add("b"));

    trio.release("b");

    expect(textIn(trio.entryIn("b", key))).toBe("v");
  });

  test("is sent to it if it returns before the write is acknowledged", () => {
    const trio = exactTrio();
    const key = trio.keyOf("b", "a");
    trio.lose("b");
    trio.held.add("c");
    const id = trio.write(key, increment);

    trio.a.usable.add("b");
    trio.release("c");

    expect(outcomeOf(trio.reply(id))).toBe(1);
    expect(textIn(trio.entryIn("b", key))).toBe("1");
  });
});

describe("a read-modify-write", () => {
  test("takes one round trip in a healthy cluster, whichever node wrote the current value", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    for (const member of ["a", "b", "c"]) trio.put(member, number("4", 1, { key, origin: 5 }));

    const id = trio.write(key, increment);

    expect(outcomeOf(trio.reply(id))).toBe(5);
    expect(rounds(trio)).toEqual(["decide"]);
    expect(["a", "b", "c"].map((member) => textIn(trio.entryIn(member, key)))).toEqual(["5", "5", "5"]);
  });

  test("is batched with concurrent changes into one version, and gets its own result", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.isGathering = true;

    const ids = Array.from({ length: 50 }, () => trio.write(key, increment));
    trio.deliver();

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual(ids.map((_, index) => index + 1));
    expect(trio.sent).toHaveLength(2);
  });

  test("returns the stored version to a set that asks for it, unless the set was batched", () => {
    const trio = exactTrio();
    const [key, other] = [trio.keyOf("a", "b"), trio.keyOf("a", "c")];
    const set = setTo("1", { condition: "absent", wantsVersion: true });

    const alone = trio.write(key, set);
    const late = trio.write(key, set);
    trio.isGathering = true;
    const together = [trio.write(other, set), trio.write(other, increment)];
    trio.deliver();

    expect(outcomeOf(trio.reply(alone))).toBe(trio.entryIn("b", key)?.version);
    expect(outcomeOf(trio.reply(late))).toBe(false);
    expect(outcomeOf(trio.reply(together[0]!))).toBe(true);
  });

  test("uses the peers' newer value when the local copy is stale", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.put("a", number("4", 1, { key }));
    for (const member of ["b", "c"]) trio.put(member, number("7", 2, { key }));

    const id = trio.write(key, increment);
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(8);
  });

  describe("after a tag was invalidated", () => {
    const value = withMetadata(bytes("5"), 3, {
      staleMs: 0,
      loadMs: 0,
      tags: [{ hash: 7, text: bytes("tag") }],
    });
    const rules = { tags: [[7, version(2)]], prefixes: [], taggedVersion: 0 } as const;

    test.each([
      setTo("", { value, format: 0, condition: "present" }),
      { type: "put", value, format: 0, expiresAt: 0, condition: "version", ifVersion: version(1) } as const,
    ])("a $type can add the tag to an older, untagged value", (change) => {
      const trio = exactTrio();
      const key = trio.keyOf("a");
      for (const member of ["a", "b", "c"]) trio.put(member, number("4", 1, { key }));
      for (const member of ["a", "b", "c"]) trio.node(member).store.invalidate(rules);

      const id = trio.write(key, change);

      expect(outcomeOf(trio.reply(id))).toBe(true);
      expect(trio.entryIn("b", key)).toMatchObject(withDataVersion({ format: 0, value }, version(2) + 1));
    });

    test("touch does not restore a tagged value, even if the proposer missed the invalidation", () => {
      const trio = exactTrio();
      const key = trio.keyOf("a");
      for (const member of ["a", "b", "c"]) trio.put(member, number("", 1, { key, value, format: 0 }));
      for (const member of ["b", "c"]) trio.node(member).store.invalidate(rules);

      const id = trio.write(key, { type: "touch", ttlMs: 0 });
      trio.run(50);

      expect(outcomeOf(trio.reply(id))).toBe(false);
      expect(trio.entryIn("b", key)?.value).toBeUndefined();
    });
  });

  test.each([
    ["touch", { type: "touch", ttlMs: 60_000 }, true],
    ["failed ifAbsent", { ...setTo("other"), condition: "absent" }, false],
    ["failed ifVersion", { ...setTo("other"), condition: "version", ifVersion: 1 }, false],
  ] as const)("copies no large value on any replica for a %s", (_, change, outcome) => {
    const trio = exactTrio();
    const [key, text] = [trio.keyOf("a"), "0123456789".repeat(5_000)];
    for (const member of ["a", "b", "c"]) trio.put(member, number(text, 1, { key, format: 1 }));
    const copies = vi.spyOn(ValueBuffers.prototype, "room");
    onTestFinished(() => copies.mockRestore());

    const id = trio.write(key, change as Change);

    expect([outcomeOf(trio.reply(id)), copies.mock.calls]).toEqual([outcome, []]);
    for (const held of ["a", "b", "c"].map((member) => trio.entryIn(member, key)))
      expect([textIn(held), held!.expiresAt > 0]).toEqual([text, outcome]);
    expect(copies).toHaveBeenCalled();
  });

  test("does not revive a write that a majority refused", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    for (const member of ["a", "b", "c"]) trio.put(member, number("4", 1, { key }));
    // b and c have given a Paxos promise to another proposer, whose write is still in flight.
    for (const member of ["b", "c"]) promised(trio, member, key, 1_200);

    const id = trio.write(key, increment);
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(5);
    const held = trio.entryIn("b", key);
    expect(held!.version).toBeGreaterThan(version(1_200));
  });

  test("stores nothing locally when no other replica accepts it", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    for (const member of ["a", "b", "c"]) trio.put(member, number("4", 1, { key }));
    trio.isLost = (_to, message) => message.kind === "decide";

    trio.write(key, increment);
    trio.run(500);

    expect(textIn(trio.entryIn("a", key))).toBe("4");
  });

  test("is applied once when it is retried after lost replies", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const operation = { opClient: 7, opSeq: 900 } as const;
    trio.write(key, increment, operation);
    trio.write(key, increment);

    const id = trio.write(key, increment, { ...operation, attempt: 2 });
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(1);
    expect(textIn(trio.entryIn("a", key))).toBe("2");
  });

  test("is copied to the first replica on a retry if only the others have it", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const operation = { opClient: 7, opSeq: 900 } as const;
    for (const member of ["b", "c"]) trio.put(member, entry({ key, value: bytes("x"), ...operation }));

    const id = trio.write(key, setTo("x"), { ...operation, attempt: 2 });
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(true);
    expect(textIn(trio.entryIn("a", key))).toBe("x");
  });

  test("is applied once when it is retried after being batched", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.isGathering = true;
    const operations = [901, 902, 903].map((opSeq) => ({ opClient: 7, opSeq }));
    for (const operation of operations) trio.write(key, increment, operation);
    trio.deliver();
    trio.isGathering = false;

    const ids = operations.map((operation) => trio.write(key, increment, { ...operation, attempt: 2 }));
    trio.run(100);

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([1, 2, 3]);
    expect(textIn(trio.entryIn("b", key))).toBe("3");
  });

  test("that writes nothing keeps the operation IDs of the version that it rewrites", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const operations = [901, 902].map((opSeq) => ({ opClient: 7, opSeq, attempt: 1, number: 0 }));
    const several = number("2", 2, { key, opClient: 5, opSeq: BATCH_SEQ_MIN });
    const base = { basis: "again", baseVersion: 0, baseOrigin: 0, hadValue: false, notAfter: 0 } as const;
    for (const member of ["b", "c"]) {
      const { acceptor, view } = trio.node(member);
      const decide = {
        kind: "decide",
        id: 1,
        ringId: view.ring!.id,
        ...base,
        entry: several,
        operations,
      } as const;
      acceptor.decide(decide, "c" as MemberId, trio.now);
    }

    const id = trio.write(key, setTo("3", { condition: "absent" }), { attempt: 2 });
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(false);
    const held = trio.entryIn("b", key)!;
    expect(held.version).toBeGreaterThan(several.version);
    expect(trio.node("b").acceptor.operationsOf(held)).toEqual(operations);
  });

  test("that is retried is batched with other retries, of which only the unapplied take effect", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const operations = [901, 902, 903, 904].map((opSeq) => ({ opClient: 7, opSeq }));
    for (const operation of operations.slice(0, 2)) trio.write(key, increment, operation);
    trio.sent.length = 0;
    trio.isGathering = true;

    const ids = operations.map((operation) => trio.write(key, increment, { ...operation, attempt: 2 }));
    trio.deliver();

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([1, 2, 3, 4]);
    expect(rounds(trio)).toEqual(["promise", "decide"]);
  });

  test("finds a majority's newest version, and rewrites it if only one replica holds it", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    for (const member of ["a", "c"]) trio.put(member, number("4", 1, { key }));
    trio.put("b", number("5", 2, { key, opClient: 9, opSeq: 1 }));
    trio.lose("c");

    const id = trio.write(key, increment, { isDecidedHere: true });
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(6);
    expect(trio.node("a").operations.find(9, 1).version).toBeGreaterThan(0);
  });

  test("that writes nothing answers from a majority's entry", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.put("a", number("old", 1, { key }));
    for (const member of ["b", "c"])
      trio.put(member, entry({ key, value: undefined, version: version(2), opClient: 9, opSeq: 3 }));

    const id = trio.write(key, setTo("new", { condition: "absent" }));
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(true);
    expect(textIn(trio.entryIn("a", key))).toBe("new");
  });

  test("builds on a delete that only the proposer stored, whose retry then deletes nothing", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const removal = { opClient: 4, opSeq: 2 };
    trio.put("a", entry({ key, value: undefined, version: version(1), ...removal }));

    const id = trio.write(key, increment);
    trio.run(50);
    const repeated = trio.write(key, { type: "delete" }, { ...removal, attempt: 2 });
    trio.run(50);

    expect([outcomeOf(trio.reply(id)), outcomeOf(trio.reply(repeated))]).toEqual([1, true]);
    expect(textIn(trio.entryIn("a", key))).toBe("1");
  });

  test("answers a retry with the outcome of the latest attempt", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const removal = { opClient: 4, opSeq: 2 };
    const foundNothing = entry({ key, value: undefined, version: version(1), format: 1, ...removal });
    trio.put("c", foundNothing);
    for (const member of ["a", "b"]) trio.put(member, { ...foundNothing, version: version(3), format: 0 });

    const id = trio.write(key, { type: "delete" }, { ...removal, attempt: 2 });
    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(true);
  });

  test("ignores a value left by an abandoned attempt", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    const operation = { opClient: 4, opSeq: 2 };
    for (const member of ["a", "b"]) {
      const { replica, replicate } = trio.node(member);
      const from = "b" as MemberId;
      const done = number("1", 2, { key, ...operation, opAttempt: 2 });
      replica.replicate(replicate({ entry: done }), from, trio.now);
      replica.replicate(replicate({ entry: number("7", 5, { key }) }), from, trio.now);
    }
    trio.put("c", number("1", 9, { key, ...operation, opAttempt: 1 }));
    trio.lost.add("b");

    const id = trio.write(key, increment);
    trio.run(1_000);

    expect(outcomeOf(trio.reply(id))).toBe(8);
    expect(textIn(trio.entryIn("c", key))).toBe("8");
  });

  test("runs a prepare phase when the key has more than three replicas", () => {
    const trio = exactTrio(["a", "b", "c", "d", "e"], 5);
    const key = trio.keyOf("a");

    const id = trio.write(key, increment);

    expect(outcomeOf(trio.reply(id))).toBe(1);
    expect(rounds(trio)).toEqual(["promise", "decide"]);
  });

  test("keeps its order with unconditional sets of the same key", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.isGathering = true;

    const ids = [trio.write(key, increment), trio.write(key, setTo("10")), trio.write(key, increment)];
    trio.deliver();

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([1, true, 11]);
  });
});

/**
 * `a` and `b` give Paxos promises for an increment, whose accept messages are lost. Then `b` restarts and
 * forgets its promise. Once `b` is in sync, it helps another proposer to increment the value to 5. That
 * proposer's clock is behind, so it uses an older version.
 */
function countedAfterRestart(restartMs: number) {
  const trio = exactTrio();
  const key = trio.keyOf("b");
  for (const member of ["a", "b", "c"]) trio.put(member, number("4", 1, { key }));
  trio.isLost = (to, message) => to === "c" || message.kind === "decide";
  const id = trio.write(key, increment, { isDecidedHere: true });
  trio.run(5);
  trio.isLost = () => true;
  trio.run(restartMs);
  trio.restart("b");
  for (const member of ["b", "c"]) trio.put(member, number("5", 2, { key }));
  trio.isLost = () => false;
  trio.run(500);
  return outcomeOf(trio.reply(id));
}

describe("a failed proposal that only one replica stored flags its slot for repair", () => {
  /** Sets up a write that only `b` accepts. The reply of `b` and the messages to other replicas are lost. */
  function losing(holders: readonly string[]): { readonly trio: Trio; readonly key: string } {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    for (const member of holders) trio.put(member, number("5", 2, { key }));
    trio.isLost = (to, message) => {
      if (message.kind === "decide" && to === "b")
        trio.node("b").acceptor.decide(message, "a" as MemberId, trio.now);
      return message.kind === "decide";
    };
    return { trio, key };
  }

  test("when it times out before reaching a majority", () => {
    const { trio, key } = losing(["a", "b", "c"]);

    const change = setTo("9", { condition: "absent" });
    const id = trio.write(key, change, { attempt: 2, notAfter: trio.now.monoMs + 500 });
    trio.run(PROMISE_MS / 2);
    trio.isLost = (to, { kind }) => to === "b" || kind === "decide";
    trio.run(2 * PROMISE_MS);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", code: "ERR_TIMEOUT" });
    expect(trio.entryIn("b", key)!.version).toBeGreaterThan(trio.entryIn("a", key)!.version);
    expect(trio.a.slots.needsRepair(slotOfKey(key))).toBe(true);
  });

  test("when it was the write-back of an increment's base value", () => {
    const { trio, key } = losing(["c"]);

    const id = trio.write(key, increment, { attempt: 2 });
    trio.run(10_000);

    expect(trio.reply(id)).toMatchObject({ kind: "failed" });
    expect(textIn(trio.entryIn("b", key))).toBe("5");
    expect(trio.a.slots.needsRepair(slotOfKey(key))).toBe(true);
  });
});

describe("a change that another coordinator applied before a ring change", () => {
  /** Increments 901 and 902 are in flight. A retry of 902 has already succeeded on another coordinator. */
  const operations = [901, 902].map((opSeq) => ({ opClient: 7, opSeq, begunAt: 500 }));

  /** A ring change replaces two of a key's three replicas. Only the two old ones know the write's outcome. */
  function trioBefore(): { readonly trio: Trio; readonly key: string; change(): void } {
    const trio = exactTrio(["a", "b", "c", "d", "e"]);
    const key = trio.keyOf("a", "b", "c");
    const slot = slotOfKey(key);
    const { ring } = trio.a;
    const before = Ring.build(
      ring.members.filter(({ id }) => ["a", "d", "e"].includes(id)),
      ringParameters(3),
      hashes,
    );
    for (const [id, { slots, view }] of trio.nodes) {
      slots.reset();
      if (before.has(id as MemberId)) slots.adopt(before, id as MemberId, true);
      Object.assign(view, { ring: before });
    }
    const repeated = { version: version(2), attempt: 2, number: 1, wasInSync: true };
    for (const id of ["d", "e"]) trio.node(id).operations.record(7, 902, repeated);
    return {
      trio,
      key,
      change: () => {
        for (const [id, { slots, view, change }] of trio.nodes) {
          trio.put(id, number("1", 2, { key }));
          Object.assign(view, { ring });
          change.previousRing = before;
          slots.adopt(ring, id as MemberId, false, true);
          slots.settle(slot, trio.now.monoMs);
        }
        trio.coordinator.ringChanged(trio.now);
      },
    };
  }

  test("is not applied again when its first attempt arrives late in a batch", () => {
    const { trio, key, change } = trioBefore();
    change();
    trio.isGathering = true;

    const ids = operations.map((operation) => trio.write(key, increment, operation));
    trio.run(500);

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([2, 1]);
    expect(textIn(trio.entryIn("b", key))).toBe("2");
  });

  test.each([
    { what: "promises", mustPrepare: true },
    { what: "acknowledgements", mustPrepare: false },
  ])("is not applied again when the ring changes while it waits for $what", ({ mustPrepare }) => {
    const { trio, key, change } = trioBefore();
    trio.lost.add("d").add("e");
    trio.a.view.mayBeClearedElsewhere = () => mustPrepare;
    trio.isGathering = true;
    const ids = operations.map((operation) =>
      trio.write(key, increment, { ...operation, isDecidedHere: true }),
    );
    trio.deliver();
    expect(rounds(trio)).toEqual([mustPrepare ? "promise" : "decide"]);
    trio.lost.clear();
    trio.a.view.mayBeClearedElsewhere = () => false;

    change();
    trio.run(500);

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([2, 1]);
    expect(textIn(trio.entryIn("b", key))).toBe("2");
  });
});

describe("a promise that was lost with a replica's memory", () => {
  test("is harmless, because the replica rejoins quorums only after it has expired", () => {
    expect(countedAfterRestart(PROMISE_MS)).toBe(6);
  });

  test("would lose a concurrent write if the replica rejoined quorums at once", () => {
    expect(countedAfterRestart(PROMISE_MS / 2)).toBe(5);
  });
});

describe("a replica that has promised a version", () => {
  test("refuses an older write, repair or hint", () => {
    const trio = exactTrio();
    const { b } = { b: trio.node("b") };
    const key = trio.keyOf("a");
    promised(trio, "b", key, 1_200);
    const older = number("4", 1_100, { key });
    const answerTo = (purpose: "client" | "repair" | "hint") =>
      b.replica.replicate(b.replicate({ entry: older, purpose }), "a" as MemberId, trio.now).status;

    const base = { baseVersion: older.version, baseOrigin: older.origin, hadValue: true, operations: [] };
    const ids = { id: 1, ringId: b.view.ring!.id, notAfter: 0 };
    const explained = { kind: "decide", basis: "again", entry: older, ...base, ...ids } as const;

    expect([answerTo("client"), answerTo("repair"), answerTo("hint")]).toEqual(["newer", "ring", "ring"]);
    expect(b.acceptor.decide(explained, "a" as MemberId, trio.now).status).toBe("ring");
    expect(trio.entryIn("b", key)).toBeUndefined();
  });

  test("serves a quorum read by rewriting the older value above the promise", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.put("b", number("4", 1, { key }));
    promised(trio, "a", key, 1_200);
    trio.lose("c");

    const id = trio.get(key);
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ found: true, value: bytes("4") });
    expect(trio.entryIn("a", key)!.version).toBeGreaterThan(version(1_200));
  });
});

describe("a hot key", () => {
  test("a preempted proposer pauses before its next prepare phase", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.held.add("b").add("c");
    const id = trio.write(key, increment);
    for (const member of ["a", "b", "c"]) promised(trio, member, key, 100);
    trio.release("b");
    trio.release("c");
    expect(rounds(trio)).toEqual(["decide"]);

    trio.run(50);

    expect(outcomeOf(trio.reply(id))).toBe(1);
  });

  test("a change waits for the blind write before it, and then needs no prepare phase", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.held.add("b").add("c");
    const ids = [trio.write(key, setTo("v")), trio.write(key, { type: "delete" })];
    expect(rounds(trio)).toEqual(["replicate"]);

    trio.release("b");

    expect(ids.map((id) => outcomeOf(trio.reply(id)))).toEqual([true, true]);
    expect(rounds(trio)).toEqual(["replicate", "decide"]);
  });

  test.each([
    [50, ["forward"]],
    [150, ["promise", "decide"]],
  ])("a retry %i ms after the primary wrote the key leads to %j", (ageMs, expected) => {
    const trio = exactTrio();
    const key = trio.keyOf("b", "a");
    const held = number("1", 0, { key, version: stampOf(trio.now.wallMs), origin: "b".charCodeAt(0) });
    for (const member of ["a", "b", "c"]) trio.put(member, held);
    trio.run(ageMs);

    trio.write(key, increment, { attempt: 2 });

    expect(rounds(trio)).toEqual(expected);
  });

  test("a retry that too few replicas can recall does not block the writes behind it", () => {
    const trio = exactTrio();
    const key = trio.keyOf("a");
    trio.lose("c");
    trio.node("b").operations.markUnrecorded(slotOfKey(key), trio.now.monoMs);
    const retry = trio.write(key, increment, { attempt: 2, begunAt: trio.now.monoMs - 100 });
    const next = trio.write(key, increment);

    trio.run(100);

    expect(trio.reply(retry)).toMatchObject({ kind: "failed", elsewhere: true });
    expect(outcomeOf(trio.reply(next))).toBe(1);
  });
});

describe("an async set with ifPresent of a missing key, while late snapshots can arrive", () => {
  function setWithout(lost: readonly string[]) {
    const trio = exactTrio();
    Object.assign(trio.a.view, { isRestoreWindowOpen: true });
    for (const member of lost) trio.lose(member);
    const key = trio.keyOf("a");
    const id = trio.write(key, setTo("v", { condition: "present" }), { write: "async" });
    trio.run(50);
    return { reply: trio.reply(id), held: trio.entryIn("b", key) };
  }

  test("returns false, and replicates a tombstone that is marked as no delete", () => {
    const { reply, held } = setWithout([]);

    expect(outcomeOf(reply)).toBe(false);
    expect(held).toMatchObject({ value: undefined, format: FOUND_NOTHING });
  });

  test("fails with ERR_NO_QUORUM if no quorum can store the tombstone", () => {
    expect(setWithout(["b", "c"]).reply).toMatchObject({ code: "ERR_NO_QUORUM", applied: "no" });
  });
});

test("increment takes one round at the second replica while the first copies its data after a restart", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("b", "a", "c");
  trio.a.view.mayBeInSync = (member) => member !== "b";

  const id = trio.write(key, increment);

  expect(trio.reply(id)).toMatchObject({ outcome: 1 });
  expect(rounds(trio)).toEqual(["decide"]);
});

test.each([
  { ageMs: 100, elsewhere: true },
  { ageMs: 400, elsewhere: false },
])(
  "a retried set whose outcome ended with its coordinator may be retried again after $ageMs ms: $elsewhere",
  ({ ageMs, elsewhere }) => {
    const trio = exactTrio();
    const key = trio.keyOf("c", "a");
    const operation = { opClient: 7, opSeq: 1 };
    const first = entry({ key, version: version(1), ...operation });
    const stored = trio.a.replicate({ entry: first, notAfter: trio.now.monoMs + 100 });
    trio.a.replica.replicate(stored, "c" as MemberId, trio.now);
    for (const member of "ab") trio.put(member, number("1", 2, { key, opClient: 8, opSeq: 1 }));
    trio.lose("c");
    trio.a.change.ended = ["c"];
    trio.a.slots.settledMs = 0;

    const retry = { ...operation, attempt: 2, isDecidedHere: true, begunAt: trio.now.monoMs - ageMs };
    const id = trio.write(key, setTo("v"), retry);
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", elsewhere });
  },
);
