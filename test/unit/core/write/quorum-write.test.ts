import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Replicate } from "../../../../src/core/messages/replicas.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, SELF, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const DELETE: Change = { type: "delete" };
const bytes = (text: string) => new TextEncoder().encode(text);
const increment = (by: number): Change => ({ type: "increment", by, ttlMs: 0 });

const valued = (text: string, ms: number) => entry({ value: bytes(text), format: 1, version: version(ms) });

function holders(trio: Trio, key: string): string[] {
  return [...trio.nodes.keys()].filter((member) => trio.entryIn(member, key)?.value !== undefined);
}

const operation = { opClient: 7, opSeq: 77 };
const again = { ...operation, attempt: 2 };

/** Sets up a write that was overwritten on all replicas. b remembers the write, and c cannot tell. */
function replaced(why: "cannot be asked" | "lost its memory") {
  const trio = new Trio(hashes);
  // Only a coordinates here, and it would forward an `async` write to another first replica.
  const key = trio.keyOf("a");
  const known = { version: version(500), attempt: 1, number: 0, wasInSync: true };
  trio.node("b").operations.record(7, 77, known);
  for (const member of ["a", "b", "c"]) trio.put(member, entry({ key, version: version(600) }));
  const { slots, ring } = trio.node("c");
  slots.reset();
  slots.adopt(ring, "c" as MemberId, false);
  if (why === "cannot be asked") trio.lost.add("c");
  // Hold b back, so that the reply of c arrives before a majority has answered.
  trio.held.add("b");
  return { trio, key };
}

describe("An unconditional write", () => {
  test.each([
    { write: "async", answering: [], isDone: true },
    { write: "quorum", answering: [], isDone: false },
    { write: "quorum", answering: ["b"], isDone: true },
    { write: "all", answering: ["b"], isDone: false },
    { write: "all", answering: ["b", "c"], isDone: true },
  ] as const)("acknowledges $write when $answering answer: $isDone", ({ write, answering, isDone }) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.isLost = (to) => !(answering as readonly string[]).includes(to);

    const id = trio.write(key, setTo("v"), { write });

    expect(trio.reply(id)?.kind).toBe(isDone ? "written" : undefined);
  });

  test("stores nothing locally until another replica has accepted", () => {
    const trio = new Trio(hashes);
    trio.lost.add("b").add("c");

    const id = trio.write("k", setTo("v"));
    trio.run(2_500);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", code: "ERR_TIMEOUT", applied: "maybe" });
    expect(holders(trio, "k")).toEqual([]);
    expect(trio.coordinator.pending).toBe(0);
  });

  test("fails with applied: no when nothing was sent", () => {
    const trio = new Trio(hashes);
    trio.a.usable.delete("b");
    trio.a.usable.delete("c");

    expect(trio.reply(trio.write("k", setTo("v")))).toMatchObject({ code: "ERR_NO_QUORUM", applied: "no" });
  });

  test("does not count replicas that are warming, and counts them once they are filled", () => {
    const trio = new Trio(hashes);
    for (const member of ["b", "c"]) {
      const { slots, ring } = trio.node(member);
      slots.reset();
      slots.adopt(ring, member as MemberId, false);
    }

    const id = trio.write("k", setTo("v"));
    trio.run(100);
    expect(trio.reply(id)).toBeUndefined();
    trio.node("b").slots.settle(slotOfKey("k"), 0);
    trio.run(100);

    expect(trio.reply(id)?.kind).toBe("written");
  });

  test("is resent with a higher version when replicas hold a newer one", () => {
    const trio = new Trio(hashes);
    for (const member of ["b", "c"]) trio.put(member, entry({ version: version(1_400) }));

    const id = trio.write("k", setTo("v"));
    trio.run(100);

    expect(trio.reply(id)?.kind).toBe("written");
    expect(holders(trio, "k")).toHaveLength(3);
    expect(trio.entryIn("b", "k")?.version).toBeGreaterThan(version(1_400));
  });

  test("stores hints for replicas that were silent or disconnected", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.lost.add("b");
    trio.write(key, setTo("v"));
    trio.run(500);
    expect(trio.a.hints.drain("b" as MemberId).isDrained).toBe(false);

    trio.held.add("c");
    trio.lost.clear();
    const other = trio.keyOf("a", "c");
    trio.write(other, setTo("v"));
    trio.lose("c");

    expect(trio.a.hints.drain("c" as MemberId).isDrained).toBe(false);
  });

  test("discounts a replica's acknowledgement once that replica has restarted", () => {
    const trio = new Trio(hashes, ["a", "b", "c", "d", "e"], { replicas: 5 });
    for (const member of ["c", "d", "e"]) trio.held.add(member);
    const id = trio.write("k", setTo("v"));
    trio.restart("b");

    trio.release("c");
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    expect(holders(trio, "k").length).toBeGreaterThanOrEqual(3);
  });

  test("is not acknowledged while the node has no ring", () => {
    const trio = new Trio(hashes);
    trio.lost.add("b").add("c");
    const id = trio.write("k", setTo("v"), { write: "all" });
    Object.assign(trio.a.view, { ring: undefined });

    trio.coordinator.ringChanged(trio.now);
    trio.deliver();

    expect(trio.reply(id)).toBeUndefined();
  });

  test("discards earlier acknowledgements after a ring change", () => {
    const trio = new Trio(hashes);
    trio.held.add("b");
    trio.lost.add("c");
    const id = trio.write("k", setTo("v"));
    const message = trio.waiting.find(({ to }) => to === "b")!.message as Replicate;
    const reply = trio.node("b").replica.replicate(message, SELF, trio.now);
    const members = trio.a.ring.members.map(({ id }) => ({ id, weight: 2, zone: "" }));
    Object.assign(trio.a.view, { ring: Ring.build(members, ringParameters(3), hashes) });

    trio.coordinator.ringChanged(trio.now);
    trio.coordinator.replicated("b" as MemberId, reply, trio.now);
    trio.deliver();

    expect(trio.reply(id)).toBeUndefined();
  });
});

describe("A write", () => {
  describe("that depends on the current value", () => {
    test("needs no read round on the first replica", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");

      const id = trio.write(key, increment(5));

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 5 });
      expect(trio.sent.some(({ message }) => message.kind === "read")).toBe(false);
    });

    test("is recomputed when the first replica's copy is stale", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      for (const member of ["b", "c"]) {
        trio.put(member, entry({ key, format: 3, value: bytes("40"), version: version(900) }));
      }

      const id = trio.write(key, increment(2));
      trio.run(100);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 42 });
    });

    test.each([
      ["delete", DELETE, true],
      ["set if absent", setTo("w", { condition: "absent" }), false],
    ] as const)(
      "%s returns a result that agrees with a majority, not only with the local copy",
      (what, change, outcome) => {
        const trio = new Trio(hashes);
        const key = trio.keyOf("a");
        trio.write(key, setTo("v"));
        trio.run(10);
        // Another node's delete reached this one only, and was never acknowledged.
        const stray = { key, value: undefined, format: 0, version: version(1_100) } as const;
        if (what === "delete") trio.put("a", entry(stray));

        const id = trio.write(key, change);
        trio.run(100);

        // The result must agree with the other replicas: either they confirm the no-op, or the write reaches
        // them.
        expect(trio.reply(id)).toMatchObject({ kind: "written" });
        const reply = trio.reply(id) as { outcome: boolean };
        const onMajority = ["b", "c"].some((member) => trio.entryIn(member, key)?.value === undefined);
        if (what === "delete") expect(onMajority).toBe(true);
        else expect(reply.outcome).toBe(outcome);
      },
    );

    test("returns distinct results for 10,000 concurrent increments of one key", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.held.add("b").add("c");
      for (let index = 0; index < 10_000; index++) trio.write(key, increment(1));
      trio.release("b");
      trio.release("c");
      trio.run(100);

      const outcomes = new Set(
        trio.replies.map((reply) => (reply.kind === "written" ? reply.outcome : reply.kind)),
      );
      expect(outcomes.size).toBe(10_000);
      expect(trio.coordinator.pending).toBe(0);
    });

    test("fails all queued increments within one request timeout when no peer answers", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.lost.add("b").add("c");
      for (let index = 0; index < 20; index++) trio.write(key, increment(1));

      trio.run(2_500);

      expect(trio.replies.filter(({ kind }) => kind === "failed")).toHaveLength(20);
      expect(trio.coordinator.pending).toBe(0);
    });

    test("delete returns false and leaves a tombstone when only one replica still holds the value", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.put("c", entry({ key, value: bytes("old"), format: 1 }));
      trio.held.add("c");
      const id = trio.write(key, { type: "delete" });
      trio.run(1_000);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
      expect(trio.entryIn("b", key)).toMatchObject({ value: undefined });
      trio.release("c");
      trio.run(3_000);
      expect(textOf(trio.reply(trio.get(key)))).toBeUndefined();
    });

    test("delete of a cleared key stores a tombstone above any other replica's version", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.node("b").store.clear(slotOfKey(key), version(10));
      trio.put("c", { ...valued("v", 20), key });
      trio.held.add("c");

      const id = trio.write(key, DELETE);
      trio.run(300);
      trio.release("c");

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
      trio.lost.add("b");
      expect(textOf(trio.reply(trio.get(key)))).toBeUndefined();
    });

    test("delete stores no tombstone when no replica holds the key", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      const id = trio.write(key, { type: "delete" });
      trio.run(10);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
      for (const member of ["a", "b", "c"]) expect(trio.entryIn(member, key)).toBeUndefined();
    });
  });

  describe("that is retried", () => {
    test("is applied when no replica has seen it", () => {
      const trio = new Trio(hashes);

      const id = trio.write("k", setTo("v"), again);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
      expect(holders(trio, "k")).toHaveLength(3);
    });

    test("fences earlier attempts on every replica", () => {
      const trio = new Trio(hashes);
      trio.write("k", setTo("v"), again);
      const early = entry({ ...operation, opAttempt: 1, version: version(1_200) });

      for (const member of ["a", "b", "c"]) {
        const { replica, replicate } = trio.node(member);
        expect(replica.replicate(replicate({ entry: early }), SELF, trio.now).status).toBe("fenced");
      }
    });

    test("returns its original result when a majority stored it and it was then overwritten", () => {
      const trio = new Trio(hashes);
      for (const member of ["b", "c"]) {
        trio
          .node(member)
          .operations.record(7, 77, { version: version(500), attempt: 1, number: 8, wasInSync: true });
        trio.put(member, entry({ version: version(600) }));
      }

      const id = trio.write("k", increment(3), again);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 8 });
      expect(trio.entryIn("b", "k")?.version).toBe(version(600));
    });

    test.each(["cannot be asked", "lost its memory"] as const)(
      "fails an increment with applied: maybe when one replica knows it as overwritten and another %s",
      (why) => {
        const { trio, key } = replaced(why);

        const id = trio.write(key, increment(1), again);
        trio.release("b");
        trio.run(2_500);

        expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
        expect(trio.entryIn("a", key)?.version).toBe(version(600));
      },
    );

    test("joins the attempt that is still in flight on the same node", () => {
      const trio = new Trio(hashes);
      trio.held.add("b").add("c");
      const first = trio.write("k", setTo("v"), operation);
      const second = trio.write("k", setTo("v"), again);

      trio.release("b");
      trio.release("c");

      expect(trio.reply(first)?.kind).toBe("written");
      expect(trio.reply(second)?.kind).toBe("written");
      expect(trio.sent.filter(({ message }) => message.kind === "replicate")).toHaveLength(2);
    });
  });
});

describe("An async write", () => {
  const write = "async";

  test("leaves a tombstone when it deletes an expired entry", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const expiresAt = trio.now.wallMs - 100;
    const expired = { ...valued("old", 1), key, expiresAt, opClient: 9, opSeq: 1 };
    for (const { store } of trio.nodes.values()) store.merge(slotOfKey(key), expired, expiresAt - 1);

    const id = trio.write(key, DELETE, { write });
    trio.run(1_000);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
    expect(trio.entryIn("b", key)?.value).toBeUndefined();
    expect(trio.entryIn("b", key)?.version).toBeGreaterThan(expired.version);
  });

  test("completes its first attempt under that attempt's version when it is retried", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a", "b");
    trio.put("b", entry({ key, ...operation, format: 3, value: bytes("8"), version: version(500) }));

    const id = trio.write(key, increment(3), { ...again, write });

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 8 });
    for (const member of ["a", "b", "c"]) expect(trio.entryIn(member, key)?.version).toBe(version(500));
  });

  test.each(["cannot be asked", "lost its memory"] as const)(
    "is not repeated when one replica knows it as overwritten and another %s",
    (why) => {
      const { trio, key } = replaced(why);

      const id = trio.write(key, setTo("v"), { ...again, write });
      trio.release("b");
      trio.run(2_500);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
      expect(trio.entryIn("a", key)?.version).toBe(version(600));
    },
  );
});
