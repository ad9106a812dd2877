import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { Replicate } from "../../../../src/core/messages/replicas.ts";
import { PROMISE_MS } from "../../../../src/core/shared/failover-timing.ts";
import { invalidatedEntryOf } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, SELF, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const bytes = (text: string) => new TextEncoder().encode(text);
const valued = (key: string, text: string, ms: number) =>
  entry({ key, value: bytes(text), format: 1, version: version(ms) });
const tombstone = (key: string, ms: number) =>
  entry({ key, value: undefined, format: 0, version: version(ms), opClient: 8, opSeq: ms });

describe("QuorumRead", () => {
  test("returns a majority's newest entry, and writes it back to a stale replica", () => {
    const trio = new Trio(hashes);
    trio.put("a", valued("k", "old", 1));
    trio.put("b", valued("k", "new", 2));
    trio.lost.add("c");

    const id = trio.get("k");

    expect(textOf(trio.reply(id))).toBe("new");
    expect(trio.entryIn("a", "k")?.version).toBe(version(2));
  });

  test("replies only after a majority has stored the newest entry", () => {
    const trio = new Trio(hashes);
    trio.put("a", valued("k", "new", 2));
    trio.lost.add("c");
    trio.isLost = (_to, message) => message.kind === "replicate";

    const id = trio.get("k");
    expect(trio.reply(id)).toBeUndefined();
    trio.isLost = () => false;
    trio.run(300);

    expect(textOf(trio.reply(id))).toBe("new");
    expect(trio.entryIn("b", "k")?.version).toBe(version(2));
  });

  test("writes a tombstone back to a replica that has no entry", () => {
    const trio = new Trio(hashes);
    trio.put("a", tombstone("k", 2));
    trio.put("c", valued("k", "deleted", 1));
    trio.lost.add("c");
    expect(textOf(trio.reply(trio.get("k")))).toBeUndefined();

    trio.lost.clear();
    trio.lost.add("a");
    const b = trio.entryIn("b", "k");

    expect(b).toMatchObject({ version: version(2), value: undefined });
  });

  test("writes a clear back to a majority, so that no later read returns the value", () => {
    const trio = new Trio(hashes);
    for (const member of ["a", "b", "c"]) trio.put(member, valued("k", "cleared", 1));
    trio.node("b").store.clear(slotOfKey("k"), version(2));
    trio.lost.add("c");
    expect(textOf(trio.reply(trio.get("k")))).toBeUndefined();

    trio.lost.clear();
    trio.lost.add("b");
    expect(textOf(trio.reply(trio.get("k")))).toBeUndefined();

    // A later clear removes the leftover entry, and does not hide newer writes.
    trio.lost.clear();
    trio.a.store.clear(slotOfKey("k"), version(2));
    expect(trio.entryIn("a", "k")).toBeUndefined();
    trio.write("k", setTo("new"));
    expect(textOf(trio.reply(trio.get("k")))).toBe("new");
  });

  test("keeps missing an invalidated key when a silent replica holds a proposal that built on it", () => {
    const trio = new Trio(hashes);
    for (const member of ["a", "b"]) trio.put(member, invalidatedEntryOf(valued("k", "tagged", 1)));
    trio.put("c", valued("k", "proposed", 2));
    trio.lost.add("c");
    const id = trio.get("k");
    trio.run(100);
    expect(textOf(trio.reply(id))).toBeUndefined();

    trio.lost.clear();
    trio.lost.add("b");

    expect(textOf(trio.reply(trio.get("k")))).toBeUndefined();
  });

  test("writes nothing when all replicas have invalidated the key", () => {
    const trio = new Trio(hashes);
    for (const member of ["a", "b", "c"]) trio.put(member, invalidatedEntryOf(valued("k", "tagged", 1)));

    expect(textOf(trio.reply(trio.get("k")))).toBeUndefined();
    expect(trio.sent.map(({ message }) => message.kind)).toEqual(["read", "read"]);
  });

  test("counts a replica as holding a tombstone when its floor is above that version", () => {
    const trio = new Trio(hashes);
    trio.put("a", tombstone("k", 2));
    trio.node("b").store.raiseFloor(slotOfKey("k"), version(5));
    trio.lost.add("c");

    const id = trio.get("k");

    expect(textOf(trio.reply(id))).toBeUndefined();
    expect(trio.sent.filter(({ to, message }) => to === "b" && message.kind === "read")).toHaveLength(1);
  });

  test("counts each replica once, however often its answer arrives", () => {
    const trio = new Trio(hashes, ["a", "b", "c", "d", "e"], { replicas: 5 });
    trio.put("a", valued("k", "v", 1));
    const writeBacks: Replicate[] = [];
    trio.isLost = (to, message) => {
      if (to === "b" && message.kind === "replicate") writeBacks.push(message);
      return to === "d" || to === "e" || message.kind === "replicate";
    };
    const id = trio.get("k");
    const reply = trio.node("b").replica.replicate(writeBacks[0]!, SELF, trio.now);
    expect(trio.entryIn("c", "k")).toBeUndefined();

    trio.coordinator.replicated("b" as MemberId, reply, trio.now);
    trio.coordinator.replicated("b" as MemberId, reply, trio.now);
    trio.deliver();

    expect(trio.reply(id)).toBeUndefined();
  });

  test("does not count a replica that took the write-back under another ring", () => {
    const trio = new Trio(hashes);
    const { replica, replicate, ring } = trio.node("b");
    const other = "0000000000000000" as RingId;

    const same = replica.replicate(replicate({ purpose: "repair", ringId: ring.id }), SELF, at(1_000));
    const elsewhere = replica.replicate(replicate({ purpose: "repair", ringId: other }), SELF, at(1_000));

    expect(same).toMatchObject({ status: "stored", isInSync: true });
    expect(elsewhere).toMatchObject({ status: "stored", isInSync: false });
  });

  test.each(["has no room for it", "evicted it and has a floor above it"])(
    "finds a value on the others although one replica %s",
    (why) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a", "b");
      trio.put("a", valued(key, "v", 1));
      trio.put("c", valued(key, "v", 1));
      const { store } = trio.node("b");
      if (why.startsWith("has no room")) store.merge = () => ({ status: "full" });
      else store.raiseFloor(slotOfKey(key), version(5));

      const id = trio.get(key);
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("v");
    },
  );

  test("a background repair gives a value to a replica that rejects its version, even if that replica is slow", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a", "b");
    for (const member of ["a", "b"]) trio.put(member, valued(key, "v", 1));
    trio.node("c").purges.inherit(slotOfKey(key), version(5));
    trio.isLost = (to, message) => to === "c" && message.kind === "promise";

    trio.coordinator.reads.suspects.add(key);
    trio.run(1_000);

    expect(trio.entryIn("c", key)?.value).toEqual(bytes("v"));
  });

  function suspectDeletedValue() {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a", "b");
    trio.put("a", valued(key, "deleted", 1));
    for (const member of ["b", "c"]) trio.put(member, tombstone(key, 2));
    const { suspects } = trio.coordinator.reads;
    suspects.add(key);
    return { trio, key, suspects };
  }

  test("a background repair replaces a stale local value, although a majority has the newest version", () => {
    const { trio, key, suspects } = suspectDeletedValue();

    trio.run(100);

    expect(trio.entryIn("a", key)).toMatchObject({ value: undefined, version: version(2) });
    expect(suspects.has(key)).toBe(false);
  });

  test("a background repair is repeated if a Paxos promise kept the stale local value in place", () => {
    const { trio, key, suspects } = suspectDeletedValue();
    trio.a.promises.make(slotOfKey(key), key, { version: version(3), origin: 1 }, 0);

    trio.run(100);
    expect(suspects.has(key)).toBe(true);
    trio.a.promises.review(PROMISE_MS);
    trio.run(1_000);

    expect(trio.entryIn("a", key)?.version).toBe(version(2));
    expect(suspects.has(key)).toBe(false);
  });

  test("finds an entry that a replica stored after reporting a miss", () => {
    const trio = new Trio(hashes);
    trio.put("a", valued("k", "old", 1));
    trio.lost.add("c");
    let writeBacks = 0;
    trio.isLost = (_to, message) => {
      if (message.kind !== "replicate") return false;
      if (++writeBacks === 2) trio.put("b", valued("k", "new", 2));
      return writeBacks === 1;
    };

    const id = trio.get("k");
    trio.run(1_000);

    expect(textOf(trio.reply(id))).toBe("new");
  });

  describe("when the newest version is that of an abandoned attempt", () => {
    /**
     * Replica c holds an abandoned version of operation 4:2. a and b know that a retry succeeded as version
     * 2.
     */
    function withDeadVersion(): Trio {
      const trio = new Trio(hashes);
      for (const member of ["a", "b"]) {
        const done = entry({
          opClient: 4,
          opSeq: 2,
          opAttempt: 2,
          version: version(2),
          value: bytes("done"),
          format: 1,
        });
        const { replica, replicate } = trio.node(member);
        replica.replicate(replicate({ entry: done }), SELF, trio.now);
      }
      const dead = {
        opClient: 4,
        opSeq: 2,
        opAttempt: 1,
        version: version(9),
        value: bytes("dead"),
        format: 1,
      } as const;
      trio.put("c", entry(dead));
      return trio;
    }

    test("returns the hidden value, and rewrites it with a higher version", () => {
      const trio = withDeadVersion();
      trio.lost.add("b");

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("done");
      expect(trio.entryIn("c", "k")?.version).toBeGreaterThan(version(9));
    });

    test("returns the acknowledged value even after a late hint repeats the first attempt", () => {
      const trio = new Trio(hashes);
      const operation = { opClient: 4, opSeq: 2 } as const;
      const first = entry({ ...valued("k", "written", 2), ...operation, opAttempt: 1 });
      const next = valued("k", "acknowledged", 5);
      for (const member of ["a", "b"]) {
        const { replica, replicate } = trio.node(member);
        const completion = { ...first, opAttempt: 3 };
        replica.replicate(replicate({ entry: completion }), SELF, trio.now);
        // The first attempt's entry arrives late, by hinted handoff from another replica.
        replica.replicate(replicate({ entry: first, purpose: "hint" }), SELF, trio.now);
        replica.replicate(replicate({ entry: next }), SELF, trio.now);
      }
      const { replica, replicate } = trio.node("c");
      const abandoned = { ...valued("k", "written", 9), ...operation, opAttempt: 2 };
      expect(replica.replicate(replicate({ entry: abandoned }), SELF, trio.now).status).toBe("stored");
      trio.lost.add("b");

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("acknowledged");
    });

    test("rewrites the hidden value when the first attempt stored it and the third completed it", () => {
      const trio = new Trio(hashes);
      const operation = { opClient: 4, opSeq: 2 } as const;
      const first = entry({ ...valued("k", "done", 2), ...operation, opAttempt: 1 });
      for (const member of ["a", "b"]) {
        const { replica, replicate } = trio.node(member);
        replica.replicate(replicate({ entry: first }), SELF, trio.now);
        const completion = { ...first, opAttempt: 3 };
        expect(replica.replicate(replicate({ entry: completion }), SELF, trio.now).status).toBe("stored");
      }
      const { replica, replicate } = trio.node("c");
      const abandoned = { ...valued("k", "dead", 9), ...operation, opAttempt: 2 };
      replica.replicate(replicate({ entry: abandoned }), SELF, trio.now);
      trio.lost.add("b");

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("done");
      expect(trio.entryIn("c", "k")?.version).toBe(trio.entryIn("a", "k")?.version);
    });

    test("leaves no local version above the majority's newer write", () => {
      const trio = withDeadVersion();
      trio.lost.add("b");
      let isOver = false;
      trio.isLost = (_to, message) => {
        const isRevival =
          message.kind === "promise" || ("purpose" in message && message.purpose === "client");
        if (isRevival && !isOver)
          for (const member of ["b", "c"]) trio.put(member, valued("k", "acknowledged", 20));
        isOver ||= isRevival;
        return false;
      };

      const id = trio.get("k");
      trio.run(1_000);

      expect(isOver).toBe(true);
      expect(textOf(trio.reply(id))).toBe("acknowledged");
    });

    test("writes back a concurrent write even if that write's retry has set a fence", () => {
      const trio = withDeadVersion();
      trio.lost.add("b");
      const { replica, operations } = trio.a;
      const replicate = replica.replicate.bind(replica);
      replica.replicate = (message, from, now) => {
        const reply = replicate(message, from, now);
        if (reply.status === "fenced" && message.entry.version === version(9)) {
          trio.put("c", entry({ ...valued("k", "new", 20), opClient: 5, opSeq: 1, opAttempt: 1 }));
          operations.fence(5, 1, 2);
        }
        return reply;
      };

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("new");
      expect(trio.entryIn("a", "k")?.version).toBe(version(20));
    });

    test("returns the hidden write when its retry has fenced one replica", () => {
      const trio = withDeadVersion();
      trio.lost.add("b");
      const acked = entry({ ...valued("k", "acknowledged", 5), opClient: 5, opSeq: 1, opAttempt: 1 });
      for (const member of ["a", "b"]) {
        const { replica, replicate } = trio.node(member);
        replica.replicate(replicate({ entry: acked }), SELF, trio.now);
      }
      trio.node("c").operations.fence(5, 1, 2);

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("acknowledged");
    });

    test("rewrites the hidden write when its retry has fenced all replicas", () => {
      const trio = withDeadVersion();
      trio.lost.add("b");
      const acked = entry({ ...valued("k", "acknowledged", 5), opClient: 5, opSeq: 1, opAttempt: 1 });
      for (const member of ["a", "b", "c"]) {
        const { replica, replicate, operations } = trio.node(member);
        if (member !== "c") replica.replicate(replicate({ entry: acked }), SELF, trio.now);
        operations.fence(5, 1, 2);
      }

      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBe("acknowledged");
      expect(trio.entryIn("c", "k")?.version).toBeGreaterThan(version(9));
    });

    test("does not restore a cleared value", () => {
      const trio = withDeadVersion();
      trio.put("b", entry({ key: "k", version: version(3), value: bytes("cleared"), format: 1 }));
      trio.a.store.clear(slotOfKey("k"), version(4));
      trio.isLost = (to, message) => to === "b" && message.kind === "read";
      trio.lost.clear();
      // a has applied the clear. b has not, and answers too late. c holds the abandoned version.
      const id = trio.get("k");
      trio.run(1_000);

      expect(textOf(trio.reply(id))).toBeUndefined();
    });
  });
});
