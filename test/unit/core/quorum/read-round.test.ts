import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ReadReplicaReply } from "../../../../src/core/messages/replicas.ts";
import { type Answer, newestOf } from "../../../../src/core/quorum/read-round.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { LAST_REPLICA_WAIT_MS, REPLICA_TIMEOUT_MS } from "../../../../src/core/shared/failover-timing.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, type FixtureOptions, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const reads = (trio: Trio, member: string, kind: "read" | "promise" = "read") =>
  trio.sent.filter(({ to, message }) => to === member && message.kind === kind).length;

const valued = (key: string, text: string, ms: number) =>
  entry({ key, value: new TextEncoder().encode(text), format: 1, version: version(ms) });

describe("ReadRound", () => {
  test("retries a replica that has another ring until it answers under the current one", () => {
    const trio = new Trio(hashes);
    trio.lost.add("c");
    const b = trio.node("b");
    Object.assign(b.view, { ring: undefined });
    const id = trio.get("k");
    trio.run(60);
    expect(trio.reply(id)).toBeUndefined();

    Object.assign(b.view, { ring: b.ring });
    trio.run(500);

    expect(textOf(trio.reply(id))).toBeUndefined();
    expect(reads(trio, "b")).toBeGreaterThan(1);
  });

  test("resends the read to a replica that stays silent", () => {
    const trio = new Trio(hashes);
    trio.lost.add("b").add("c");
    const id = trio.get("k");
    trio.run(100);
    expect(reads(trio, "b")).toBe(1);

    trio.run(200);
    expect(reads(trio, "b")).toBeGreaterThan(1);
    trio.lost.clear();
    trio.run(1_000);

    expect(trio.reply(id)?.kind).toBe("got");
  });

  test("passes on that a retried write began before this process", () => {
    const trio = new Trio(hashes);
    trio.write("k", setTo("v"), { attempt: 2, begunAt: 1 });

    const asked = trio.sent.flatMap(({ message }) => (message.kind === "promise" ? [message.begunAt] : []));

    expect(asked.length).toBeGreaterThan(0);
    expect(new Set(asked)).toEqual(new Set([1]));
  });

  test("a default read briefly waits for the last replica when another may have evicted a newer value", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b", "a", "c");
    trio.put("b", valued(key, "old", 1));
    trio.put("c", valued(key, "new", 2));
    trio.held.add("c");
    const id = trio.get(key, "one");
    expect(trio.reply(id)).toBeUndefined();

    trio.release("c");
    expect(textOf(trio.reply(id))).toBe("new");

    trio.held.clear();
    trio.lost.add("c");
    const later = trio.get(key, "one");
    trio.run(LAST_REPLICA_WAIT_MS);
    expect(textOf(trio.reply(later))).toBe("old");
  });

  test("a default read waits for the only in-sync peer when that peer has not adopted the ring yet", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b", "a", "c");
    const { slots, ring } = trio.node("b");
    slots.reset();
    slots.adopt(ring, "b" as MemberId, false);
    const c = trio.node("c");
    trio.put("c", entry({ key, value: new TextEncoder().encode("v"), format: 1 }));
    Object.assign(c.view, { ring: undefined });
    const id = trio.get(key, "one");
    trio.run(30);
    expect(trio.reply(id)).toBeUndefined();

    Object.assign(c.view, { ring: c.ring });
    trio.run(100);

    expect(textOf(trio.reply(id))).toBe("v");
  });

  test("in mode async, reads from another replica when the local slot needs repair, or else locally", () => {
    const trio = new Trio(hashes, ["a", "b", "c"], { defaultWrite: "async" });
    const key = trio.keyOf("c", "a", "b");
    trio.put("a", valued(key, "old", 1));
    trio.put("b", valued(key, "new", 2));
    trio.lose("c");
    trio.a.slots.flagForRepair(slotOfKey(key));
    trio.held.add("b");
    const id = trio.get(key, "one");
    trio.run(1_000);
    expect(trio.reply(id)).toBeUndefined();

    trio.release("b");
    expect(textOf(trio.reply(id))).toBe("new");

    trio.held.add("b");
    const later = trio.get(key, "one");
    trio.lose("b");
    expect(textOf(trio.reply(later))).toBe("old");
  });

  test("a default read asks the third replica while the second is unreachable but may still run", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.put("a", valued(key, "old", 1));
    trio.put("c", valued(key, "new", 2));
    trio.lose("b");

    expect(textOf(trio.reply(trio.get(key, "one")))).toBe("new");
  });

  test("in mode async, a read returns the only reachable copy after 500 ms if the others may still run", () => {
    const trio = new Trio(hashes, ["a", "b", "c"], { defaultWrite: "async" });
    const key = trio.keyOf("a");
    trio.put("a", valued(key, "only", 1));
    for (const member of ["b", "c"]) trio.lose(member);
    trio.a.change.mayBeBypassed = true;

    const id = trio.get(key, "one");
    trio.run(490);
    expect(trio.reply(id)).toBeUndefined();

    trio.run(20);
    expect(textOf(trio.reply(id))).toBe("only");
  });

  test("a default read fails at once when no other replica is reachable", () => {
    const trio = new Trio(hashes);
    for (const member of ["b", "c"]) trio.lose(member);

    expect(trio.reply(trio.get(trio.keyOf("a"), "one"))).toMatchObject({ code: "ERR_NO_QUORUM" });
  });

  test("a quorum read asks a silent replica again three times later when the node is busy", () => {
    const trio = new Trio(hashes);
    const { replicaTimeoutMs } = trio.a.options;
    trio.a.busy.isBusy = true;
    trio.held.add("b").add("c");

    trio.get(trio.keyOf("a"));
    trio.run(3 * replicaTimeoutMs - 10);
    expect(reads(trio, "b")).toBe(1);

    trio.run(20);
    expect(reads(trio, "b")).toBe(2);
  });

  test("uses the entries of warming replicas without counting them in the quorum", () => {
    const trio = new Trio(hashes);
    const { slots, ring } = trio.node("b");
    slots.reset();
    slots.adopt(ring, "b" as MemberId, false);
    trio.put("b", entry({ value: new TextEncoder().encode("v"), format: 1 }));
    trio.held.add("c");
    const id = trio.get("k");
    trio.run(100);
    expect(trio.reply(id)).toBeUndefined();

    trio.release("c");

    expect(textOf(trio.reply(id))).toBe("v");
  });

  describe("for a retried write whose slot has two new replicas", () => {
    /**
     * Simulates a ring change during an operation: the key's replicas were a, d and e, and are now a, b and
     * c.
     */
    function changedRing(options: FixtureOptions = {}): { readonly trio: Trio; readonly key: string } {
      const trio = new Trio(hashes, ["a", "b", "c", "d", "e"], options);
      const key = trio.keyOf("a", "b", "c");
      trio.run(1_000);
      const members = ["a", "d", "e"].map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
      const before = Ring.build(members, ringParameters(3), hashes);
      for (const [id, node] of trio.nodes) {
        node.change.previousRing = before;
        if (id === "a") continue;
        node.slots.reset();
        if (before.has(id as MemberId)) node.slots.adopt(before, id as MemberId, true);
        node.slots.adopt(node.ring, id as MemberId, false, true);
        node.slots.settle(slotOfKey(key), 900);
      }
      return { trio, key };
    }

    /** Switches all nodes to a ring of these members, with the key's slot in sync immediately. */
    function goOnUnder(trio: Trio, key: string, names: readonly string[]): void {
      const members = names.map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
      const next = Ring.build(members, ringParameters(3), hashes);
      for (const [member, { slots, view, change, ring }] of trio.nodes) {
        change.previousRing = ring;
        Object.assign(view, { ring: next });
        slots.adopt(next, member as MemberId, false, true);
        slots.settle(slotOfKey(key), 900);
      }
    }

    const again = { opSeq: 50, attempt: 2, begunAt: 800 };

    test("applies the write once a majority of the previous replicas has not seen it", () => {
      const { trio, key } = changedRing();
      trio.held.add("d").add("e");

      const id = trio.write(key, setTo("again"), again);
      trio.run(100);
      expect(trio.reply(id)).toBeUndefined();
      trio.release("e");

      expect(trio.reply(id)).toMatchObject({ kind: "written" });
    });

    test("fails the write when too few of the previous replicas are reachable", () => {
      const { trio, key } = changedRing();
      trio.lose("d");
      trio.node("e").slots.reset();

      const id = trio.write(key, setTo("again"), again);
      trio.run(10_000);

      expect(trio.reply(id)).toMatchObject({ kind: "failed" });
      expect(trio.entryIn("b", key)).toBeUndefined();
    });

    test("does not repeat a write that a former replica knows", () => {
      const { trio, key } = changedRing();
      trio
        .node("d")
        .operations.record(7, 50, { version: version(1), attempt: 1, number: 0, wasInSync: true });
      trio.put("a", valued(key, "later", 2));

      const id = trio.write(key, setTo("again"), again);
      trio.run(2_000);

      expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
      expect(new TextDecoder().decode(trio.entryIn("a", key)?.value)).toBe("later");
    });

    test("treats a first attempt as a retry after a ring change", () => {
      const trio = new Trio(hashes, ["a", "b", "c", "d", "e"]);
      const key = trio.keyOf("b", "a", "c");
      trio.run(1_000);
      trio.held.add("b").add("c");
      const increment = { type: "increment", by: 1, ttlMs: 0 } as const;
      const id = trio.write(key, increment, { opSeq: 50, begunAt: 800, isDecidedHere: true });
      goOnUnder(trio, key, ["a", "d", "e"]);
      // A second attempt succeeded on other nodes, and another increment followed it.
      for (const member of ["b", "c"])
        trio
          .node(member)
          .operations.record(7, 50, { version: version(1), attempt: 2, number: 1, wasInSync: true });
      for (const member of ["d", "e"])
        trio.put(
          member,
          entry({ key, version: version(2), value: new TextEncoder().encode("2"), format: 3 }),
        );

      trio.coordinator.ringChanged(trio.now);
      for (const member of ["b", "c"]) trio.release(member);
      trio.run(2_000);

      expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 1 });
      expect(new TextDecoder().decode(trio.entryIn("d", key)?.value)).toBe("2");
    });

    test("consults the coordinator's own record of the write when it has just lost the slot", () => {
      const trio = new Trio(hashes, ["a", "b", "c", "d", "e"]);
      const key = trio.keyOf("a", "b", "c");
      trio.run(1_000);
      trio.held.add("b").add("c");
      const id = trio.write(key, setTo("again"), again);
      goOnUnder(trio, key, ["c", "d", "e"]);
      trio
        .node("a")
        .operations.record(7, 50, { version: version(1), attempt: 1, number: 0, wasInSync: true });

      trio.coordinator.ringChanged(trio.now);
      trio.release("c");
      trio.run(REPLICA_TIMEOUT_MS); // b, which might settle the outcome, stays silent

      expect(trio.sent.some(({ to }) => to === "a")).toBe(false);
      expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe" });
    });

    test("asks no former replica if the write began after the ring change had ended", () => {
      const { trio, key } = changedRing();
      trio.a.change.peersAheadMs = 0;
      trio.a.slots.settledMs = 940;

      trio.write(key, setTo("again"), { ...again, begunAt: 950 });

      expect(reads(trio, "b", "promise")).toBe(1);
      expect(trio.sent.filter(({ to }) => to === "d" || to === "e")).toEqual([]);
    });

    test("fences earlier attempts on the former replicas", () => {
      const { trio, key } = changedRing();

      trio.write(key, setTo("again"), again);

      expect(trio.node("d").operations.find(7, 50).fence).toBe(2);
    });
  });

  test("in mode async, a read finishes when both peers disconnect, but a quorum read keeps waiting", () => {
    const trio = new Trio(hashes, ["a", "b", "c"], { defaultWrite: "async" });
    const key = trio.keyOf("b");
    trio.held.add("b").add("c");
    const one = trio.get(key, "one");
    const quorum = trio.get(key, "quorum");

    trio.lose("b");
    trio.lose("c");

    expect(trio.reply(one)?.kind).toBe("got");
    expect(trio.reply(quorum)).toBeUndefined();
  });

  test("restarts with a new request ID after a ring change", () => {
    const trio = new Trio(hashes);
    trio.held.add("b").add("c");
    trio.get("k");

    trio.coordinator.ringChanged(trio.now);
    trio.deliver();

    const ids = trio.waiting.flatMap(({ to, message }) =>
      to === "b" && "id" in message ? [message.id] : [],
    );
    expect(new Set(ids).size).toBe(2);
  });
});

describe("newestOf", () => {
  const slot = slotOfKey("k");
  const answer = (over: Partial<ReadReplicaReply>): Answer => ({
    member: "b" as MemberId,
    reply: {
      kind: "readReply",
      id: slot,
      status: "ok",
      isInSync: true,
      isNewcomer: false,
      entry: undefined,
      clearedVersion: 0,
      known: undefined,
      ...over,
    },
  });

  test("returns the newest entry by version, then by origin", () => {
    const low = entry({ version: version(2), origin: 1 });
    const high = entry({ version: version(2), origin: 2 });

    expect(newestOf([answer({ entry: low }), answer({ entry: high }), answer({})])).toBe(high);
  });

  test("returns undefined when any replica has cleared the entry's version", () => {
    const old = entry({ version: version(2) });

    expect(newestOf([answer({ entry: old }), answer({ clearedVersion: version(2) })])).toBeUndefined();
    expect(newestOf([answer({ entry: old }), answer({ clearedVersion: version(1) })])).toBe(old);
  });
});
