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
const isReplicate = (_to: string, { kind }: { kind: string }) => kind === "replicate";

const valued = (text: string, ms: number) => entry({ value: bytes(text), format: 1, version: version(ms) });

function holders(trio: Trio, key: string): string[] {
  return [...trio.nodes.keys()].filter((member) => trio.entryIn(member, key)?.value !== undefined);
}

const operation = { opClient: 7, opSeq: 77 };
const again = { ...operation, attempt: 2 };

/** Sets up a write that was overwritten on all replicas. b remembers the write, and c cannot tell. */
function replaced(why: "cannot be asked" | "lost its memory"): Trio {
  const trio = new Trio(hashes);
  const known = { version: version(500), attempt: 1, number: 0, wasInSync: true };
  trio.node("b").operations.record(7, 77, known);
  for (const member of ["a", "b", "c"]) trio.put(member, entry({ version: version(600) }));
  const { slots, ring } = trio.node("c");
  slots.reset();
  slots.adopt(ring, "c" as MemberId, false);
  if (why === "cannot be asked") trio.lost.add("c");
  // Hold b back, so that the reply of c arrives before a majority has answered.
  trio.held.add("b");
  return trio;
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
        const trio = replaced(why);

        const id = trio.write("k", increment(1), again);
        trio.release("b");
        trio.run(2_500);

        expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
        expect(trio.entryIn("a", "k")?.version).toBe(version(600));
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

describe("A write without Paxos", () => {
  describe("that depends on the current value", () => {
    test("is decided from a majority's entries until all members have adopted the ring", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.a.change.isSettled = false;
      for (const member of ["b", "c"])
        trio.put(member, entry({ key, format: 3, value: bytes("40"), version: version(900) }));

      const id = trio.write(key, increment(2));

      // The increment must start from the value that the other replicas stored under the previous ring.
      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 42 });
      expect(trio.sent[0]?.message.kind).toBe("read");
      const stored = trio.sent.flatMap(({ message }) =>
        message.kind === "replicate" ? [new TextDecoder().decode(message.entry.value)] : [],
      );
      expect(stored).toEqual(stored.map(() => "42"));
    });

    test.each([
      ["the value when it is stored", 0, ["w"]],
      ["nothing when its condition fails", 900, []],
    ] as const)("sends the next ring's new replicas %s", (_what, heldAt, told) => {
      const trio = new Trio(hashes, ["a", "b", "c", "d"]);
      const key = trio.keyOf("a", "b", "c");
      trio.a.change.newcomers = ["d" as MemberId];
      const held = entry({ key, format: 1, value: bytes("v"), version: version(heldAt) });
      if (heldAt > 0) for (const member of ["b", "c"]) trio.put(member, held);

      const id = trio.write(key, setTo("w", { condition: "absent" }));
      trio.run(100);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: told.length > 0 });
      const preCopied = trio.sent.flatMap(({ message }) =>
        message.kind === "replicate" && message.purpose === "preCopy"
          ? [new TextDecoder().decode(message.entry.value)]
          : [],
      );
      expect(preCopied).toEqual(told);
    });

    test("fails with applied: maybe while a slow replica may still store it", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b", "c");
      trio.put("b", entry({ key, format: 1, value: bytes("v"), version: version(900) }));
      trio.held.add("c");

      const id = trio.write(key, setTo("w", { condition: "absent" }));
      trio.run(400);
      trio.release("c");

      expect(new TextDecoder().decode(trio.entryIn("c", key)?.value)).toBe("w");
      expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
    });

    test("stores a hint for a silent replica when a refused write turns out to have been applied", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b", "c");
      trio.put("b", entry({ key, format: 1, value: bytes("v"), version: version(900) }));
      trio.lost.add("c");
      const id = trio.write(key, setTo("w", { condition: "absent" }));
      const issued = trio.sent.find(({ message }) => message.kind === "replicate")?.message as Replicate;
      // Read repair copies the write to a majority, and then a newer write replaces it.
      for (const member of ["a", "b"]) {
        trio.node(member).replica.replicate({ ...issued, purpose: "repair" }, SELF, trio.now);
        trio.put(member, entry({ key, format: 1, value: bytes("x"), version: version(2_000) }));
      }
      trio.run(400);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
      expect(trio.a.hints.drain("c" as MemberId).isDrained).toBe(false);
    });


    test.each([
      ["touch", { type: "touch", ttlMs: 60_000 }, true, "41"],
      ["increment", increment(1), 42, "42"],
    ] as const)(
      "%s is built on a write that another node coordinated at the same time",
      (_what, change, outcome, text) => {
        const trio = new Trio(hashes);
        const key = trio.keyOf("a");
        trio.write(key, increment(1));
        trio.run(10);
        trio.held.add("b").add("c");
        const id = trio.write(key, change);
        const issued = (trio.waiting[0]!.message as Replicate).entry;
        // A majority acknowledges another write with a lower version before this write reaches it.
        const other = entry({ key, format: 3, value: bytes("41"), version: issued.version - 1 });
        for (const member of ["a", "b"]) trio.put(member, other);

        trio.release("c");
        trio.release("b");
        trio.run(300);

        expect(trio.reply(id)).toMatchObject({ kind: "written", outcome });
        expect(textOf(trio.reply(trio.get(key)))).toBe(text);
        trio.run(1_000);
        expect(textOf(trio.reply(trio.get(key)))).toBe(text);
      },
    );

    test.each([
      { write: "quorum", swept: [], silent: [], isMarked: true },
      { write: "async", swept: [], silent: [], isMarked: true },
      { write: "quorum", swept: ["a"], silent: ["c"], isMarked: true },
      { write: "quorum", swept: ["a", "b"], silent: [], isMarked: true },
      { write: "quorum", swept: ["a", "b"], silent: ["c"], isMarked: true },
      { write: "quorum", swept: ["a", "b", "c"], silent: [], isMarked: false },
    ] as const)(
      "delete ($write) of an expired entry leaves a tombstone unless all replicas swept it (swept: $swept, silent: $silent)",
      ({ write, swept, silent, isMarked }) => {
        const trio = new Trio(hashes);
        const key = trio.keyOf("a");
        const expiresAt = trio.now.wallMs - 100;
        const expired = { ...valued("old", 1), key, expiresAt, opClient: 9, opSeq: 1 };
        for (const { store } of trio.nodes.values()) store.merge(slotOfKey(key), expired, expiresAt - 1);
        for (const member of swept) trio.node(member).store.sweep(trio.now.wallMs, 100);
        for (const member of silent) trio.lost.add(member);

        const id = trio.write(key, DELETE, { write });
        trio.run(1_000);

        expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
        const marked = ["a", "b", "c"].filter((member) => {
          const held = trio.entryIn(member, key)!;
          return held.value === undefined && held.version > expired.version;
        });
        expect(marked.length >= 2).toBe(isMarked);
      },
    );

    test("increment ignores a value that another node's write left on one replica", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.write(key, increment(1));
      trio.run(10);
      trio.held.add("b").add("c");
      const id = trio.write(key, increment(1));
      const issued = (trio.waiting[0]!.message as Replicate).entry;
      // Another node's write has reached only this replica. Its client may retry it on the other two.
      trio.put("a", entry({ key, format: 3, value: bytes("41"), version: issued.version - 1 }));

      trio.release("c");
      trio.run(600);

      expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
    });

    test("does not overwrite a concurrent set when the ring changes during the write", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.write(key, setTo("old"));
      trio.run(10);
      trio.isLost = isReplicate;
      const id = trio.write(key, { type: "touch", ttlMs: 60_000 });
      const sent = trio.sent.at(-1)!.message as Replicate;
      // A set that another node coordinates, with a version below the touch's.
      for (const member of ["b", "c"]) {
        trio.put(member, entry({ key, value: bytes("set"), format: 1, version: sent.entry.version - 1 }));
      }
      trio.isLost = () => false;

      trio.coordinator.ringChanged(trio.now);
      trio.deliver();
      trio.run(500);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
      expect(textOf(trio.reply(trio.get(key)))).toBe("set");
    });
  });

  describe("that is retried", () => {
    test("completes the first attempt under its own version when that is the newest", () => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b");
      const first = entry({ key, ...operation, format: 3, value: bytes("8"), version: version(500) });
      trio.put("b", first);

      const id = trio.write(key, increment(3), again);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 8 });
      for (const member of ["a", "b", "c"]) expect(trio.entryIn(member, key)?.version).toBe(version(500));
    });

    test.each([
      ["maybe when the reason came up during the call", 900, { kind: "failed", applied: "maybe" }],
      ["no when the reason is older than the call", -5_000, { kind: "written", outcome: false }],
    ] as const)("and writes nothing while a replica is silent reports %s", (_what, heldAt, answer) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b", "c");
      const held = entry({ key, format: 1, value: bytes("v"), version: version(heldAt) });
      for (const member of ["a", "b"]) trio.put(member, held);
      trio.lost.add("c");

      const operation = { opSeq: 50, attempt: 2, begunAt: 800 };
      const id = trio.write(key, setTo("w", { condition: "absent" }), operation);
      trio.run(400);

      expect(trio.reply(id)).toMatchObject(answer);
    });

    test.each([
      ["is completed when the others hold its base value", "5", [], "6"],
      ["is recomputed when the others hold another value", "6", [], "7"],
      ["fails with applied: maybe when they hold another value and one is silent", "6", ["b"], undefined],
    ] as const)("and stored on only one replica %s", (_what, held, lost, outcome) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b", "c");
      for (const member of ["a", "b"])
        trio.put(member, entry({ key, format: 3, value: bytes(held), version: version(900) }));
      const { replica, replicate } = trio.node("c");
      const operation = { opClient: 7, opSeq: 50, opAttempt: 1 } as const;
      const left = entry({ key, format: 3, value: bytes("6"), version: version(901), ...operation });
      replica.replicate(replicate({ entry: left }), SELF, trio.now);
      for (const member of lost) trio.lost.add(member);

      const id = trio.write(key, increment(1), { opSeq: 50, attempt: 2, begunAt: 800 });
      trio.run(400);

      if (outcome === undefined) {
        expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
      } else {
        expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: Number(outcome) });
        expect(new TextDecoder().decode(trio.entryIn("a", key)?.value)).toBe(outcome);
      }
    });

    test.each(["cannot be asked", "lost its memory"] as const)(
      "succeeds as a set when one replica knows it as overwritten and another %s",
      (why) => {
        const trio = replaced(why);

        const id = trio.write("k", setTo("v"), again);
        trio.release("b");
        trio.run(100);

        expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
        expect(trio.entryIn("a", "k")?.version).toBe(version(600));
      },
    );

    test("succeeds only once the write that replaced it is on a majority", () => {
      const trio = new Trio(hashes);
      const known = { version: version(500), attempt: 1, number: 0, wasInSync: true };
      trio.node("b").operations.record(7, 77, known);
      trio.put("a", entry({ version: version(400) }));
      trio.put("b", entry({ version: version(600) }));
      trio.lost.add("c");

      const id = trio.write("k", setTo("v"), again);
      trio.run(500);

      expect(trio.reply(id)).toMatchObject({ kind: "written" });
      expect(trio.entryIn("a", "k")?.version).toBe(version(600));
    });

    test("stays below writes that followed its first attempt, even on a new coordinator with a fast clock", () => {
      const trio = new Trio(hashes);
      const { a, now } = trio;
      const [b, c] = [trio.node("b"), trio.node("c")];
      a.clock.observe(version(now.monoMs + 200), now.wallMs);
      const first = entry({ ...valued("once", 500), ...operation, opAttempt: 1 });
      b.replica.replicate(b.replicate({ entry: first }), SELF, now);
      trio.isLost = (to, { kind }) => kind === (to === "b" ? "read" : "replicate");
      trio.write("k", setTo("once"), again);
      trio.run(50);
      const late = trio.sent.map(({ to, message }) => (to === "c" ? message : undefined));
      const second = late.find((message) => message?.kind === "replicate");
      expect(second).toBeDefined();

      // Read repair completes the first attempt, and the client then sends its next write through b.
      expect(
        a.replica.replicate(a.replicate({ entry: first, purpose: "repair" }), SELF, trio.now).status,
      ).toBe("stored");
      const next = { ...valued("next", 0), version: b.clock.next(trio.now.wallMs) };
      for (const { replica, replicate } of [a, b])
        expect(replica.replicate(replicate({ entry: next }), SELF, trio.now).status).toBe("stored");
      trio.isLost = () => false;
      if (second?.kind !== "replicate") return;
      trio.coordinator.replicated("c" as MemberId, c.replica.replicate(second, SELF, trio.now), trio.now);
      trio.run(3_000);

      expect(textOf(trio.reply(trio.get("k")))).toBe("next");
    });
  });
});
