// Tests which node coordinates a request, and which replicas supply the answer.

import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Forward } from "../../../../src/core/messages/forwarding.ts";
import type { WriteRequest } from "../../../../src/core/messages/requests.ts";
import { NOT_ALONE } from "../../../../src/core/read/reads.ts";
import { asPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { FIRST_TRY } from "../../../support/first-try.ts";
import { at, entry, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

const FIVE = ["a", "b", "c", "d", "e"];
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const bytes = (text: string) => new TextEncoder().encode(text);
const increment = { type: "increment", by: 1, ttlMs: 0 } as const;

/** Returns a key of which node `a` is not a replica. */
function foreignKey(trio: Trio): string {
  for (let index = 0; ; index++) {
    const key = `key${index}`;
    if (!trio.a.ring.isReplica(slotOfKey(key), trio.a.view.self)) return key;
  }
}

function forwards(trio: Trio): { readonly to: MemberId; readonly message: Forward }[] {
  return trio.sent.flatMap(({ to, message }) => (message.kind === "forward" ? [{ to, message }] : []));
}

describe("Coordinator.get", () => {
  test("answers from the local copy, without messages, on the first replica", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.put("a", entry({ key, value: bytes("v"), format: 1 }));

    expect(textOf(trio.reply(trio.get(key, "one")))).toBe("v");
    expect(trio.sent).toEqual([]);
  });

  test.each([
    "is not the first replica",
    "is behind",
    "has flagged the slot for repair",
    "is warming",
    "was asked for a quorum",
  ])("reads from the other replicas when this node %s", (why) => {
    const trio = new Trio(hashes);
    const key = why === "is not the first replica" ? trio.keyOf("b") : trio.keyOf("a");
    trio.put("a", entry({ key, value: bytes("old"), version: version(1) }));
    for (const member of ["b", "c"])
      trio.put(member, entry({ key, value: bytes("new"), format: 1, version: version(2) }));
    if (why === "is behind") trio.isBehind = true;
    if (why === "has flagged the slot for repair") trio.a.slots.flagForRepair(slotOfKey(key));
    if (why === "is warming") {
      trio.a.slots.reset();
      trio.a.slots.adopt(trio.a.ring, trio.a.view.self, false);
    }

    const id = trio.get(key, why === "was asked for a quorum" ? "quorum" : "one");
    trio.run(200);

    expect(textOf(trio.reply(id))).toBe("new");
  });

  test("reads a missing key from the other replicas when a fast clock has left a floor in the future", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.a.store.raiseFloor(slotOfKey(key), version(3_600_000));
    const written = trio.write(key, setTo("v"));
    trio.run(100);
    expect(trio.reply(written)).toMatchObject({ kind: "written" });
    expect(trio.entryIn("a", key)).toBeUndefined();
    // Anti-entropy has since compared the slot with the other replicas, but could not copy the value.
    trio.a.slots.compare(slotOfKey(key));
    trio.a.slots.settle(slotOfKey(key), 0);

    expect(trio.coordinator.reads.getAlone(key, "one", trio.now)).toBe(NOT_ALONE);
    expect(textOf(trio.reply(trio.get(key, "one")))).toBe("v");
  });

  test("does not answer locally before this node has measured its clock skew", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.put("a", entry({ key }));

    trio.a.change.isTimeKnown = false;

    expect(trio.coordinator.reads.getAlone(key, "one", trio.now)).toBe(NOT_ALONE);
  });

  test("answers from the local copy when the read allows any replica", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b");
    trio.put("a", entry({ key, value: bytes("old"), format: 1, version: version(1) }));
    trio.put("b", entry({ key, value: bytes("new"), format: 1, version: version(2) }));
    trio.a.slots.flagForRepair(slotOfKey(key));

    expect(textOf(trio.reply(trio.get(key, "any")))).toBe("old");
    expect(trio.sent).toEqual([]);
  });

  test.each(["is behind", "is warming"])(
    "reads from the other replicas in mode any when this node %s",
    (why) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("b");
      for (const member of ["b", "c"]) trio.put(member, entry({ key, value: bytes("new"), format: 1 }));
      if (why === "is behind") trio.isBehind = true;
      else {
        trio.a.slots.reset();
        trio.a.slots.adopt(trio.a.ring, trio.a.view.self, false);
      }

      const id = trio.get(key, "any");
      trio.run(200);

      expect(textOf(trio.reply(id))).toBe("new");
    },
  );

  test("fails a default read with ERR_NO_QUORUM when only one copy answers", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b");
    trio.put("a", entry({ key }));
    trio.lost.add("b").add("c");

    const id = trio.get(key, "one");
    trio.run(2_100);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", code: "ERR_NO_QUORUM", elsewhere: true });
  });

  test("returns the one copy after 500 ms of silence when the nodes write in mode async", () => {
    const trio = new Trio(hashes, ["a", "b", "c"], { defaultWrite: "async" });
    const key = trio.keyOf("b");
    trio.put("a", entry({ key, value: bytes("v"), format: 1 }));
    trio.lost.add("b").add("c");

    const id = trio.get(key, "one");
    trio.run(490);
    expect(trio.reply(id)).toBeUndefined();
    trio.run(10);

    expect(textOf(trio.reply(id))).toBe("v");
  });

  test("fails a quorum read with ERR_NO_QUORUM at the request timeout when no majority answers", () => {
    const trio = new Trio(hashes);
    trio.lost.add("b").add("c");

    const id = trio.get("k");
    trio.run(2_100);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", code: "ERR_NO_QUORUM", elsewhere: true });
    expect(trio.coordinator.pending).toBe(0);
    expect(trio.coordinator.deadline()).toBe(Number.POSITIVE_INFINITY);
  });

  test.each(["one", "quorum", "any"] as const)(
    "redirects a read in mode %s while this node's clock may be wrong",
    (read) => {
      const trio = new Trio(hashes);
      trio.a.change.isTimeKnown = false;

      expect(trio.reply(trio.get("k", read))).toMatchObject({ code: "ERR_NO_QUORUM", elsewhere: true });
    },
  );

  test("returns a miss for an expired entry", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b");
    for (const member of ["a", "b", "c"]) trio.put(member, entry({ key, expiresAt: trio.now.wallMs + 10 }));
    trio.run(20);

    expect(textOf(trio.reply(trio.get(key, "one")))).toBeUndefined();
  });
});

describe("Coordinator.write", () => {
  test("forwards to the first reachable replica, and relays its reply, when this node is no replica", () => {
    const trio = new Trio(hashes, FIVE);
    const key = foreignKey(trio);
    const [first, second] = trio.a.ring.preferenceList(slotOfKey(key));
    trio.a.usable.delete(first!);

    const id = trio.write(key, setTo("v"));
    const [forward] = forwards(trio);
    expect(forward?.to).toBe(second);
    trio.coordinator.forwardAnswered(second!, {
      kind: "forwarded",
      id: forward!.message.id,
      reply: { kind: "written", id: 999, outcome: true },
    });
    trio.deliver();

    expect(trio.reply(id)).toEqual({ kind: "written", id, outcome: true });
    expect(trio.coordinator.pending).toBe(0);
  });

  test.each(["is lost", "never answers"])(
    "fails with applied: maybe when the node that it forwarded to %s",
    (what) => {
      const trio = new Trio(hashes, FIVE);
      const key = foreignKey(trio);
      const id = trio.write(key, setTo("v"));
      const [forward] = forwards(trio);

      if (what === "is lost") trio.lose(forward!.to);
      trio.run(2_100);

      expect(trio.reply(id)).toMatchObject({
        kind: "failed",
        code: "ERR_TIMEOUT",
        applied: "maybe",
        elsewhere: true,
      });
      expect(trio.coordinator.pending).toBe(0);
    },
  );

  test("converts a forwarded request's times to the receiver's clock", () => {
    const trio = new Trio(hashes, FIVE);
    trio.a.change.peersAheadMs = 1_000;

    const begunAt = trio.now.monoMs;
    const notAfter = begunAt + 100;

    trio.write(foreignKey(trio), setTo("v"), { notAfter, begunAt });

    const translated = { notAfter: notAfter + 1_000, begunAt: begunAt + 1_000 };
    expect(forwards(trio)).toMatchObject([{ message: { request: translated } }]);
  });

  test("fails instead of forwarding when the deadline cannot be converted to the replica's clock", () => {
    const trio = new Trio(hashes, FIVE);
    trio.a.change.peersAheadMs = undefined;

    const id = trio.write(foreignKey(trio), setTo("v"), { notAfter: trio.now.monoMs + 100 });

    expect(forwards(trio)).toEqual([]);
    expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "no", elsewhere: true });
    expect(trio.coordinator.pending).toBe(0);
  });

  test("fails a forwarded request instead of forwarding it again", () => {
    const trio = new Trio(hashes, FIVE);
    const request: WriteRequest = {
      kind: "write",
      id: 5,
      key: foreignKey(trio),
      change: setTo("v"),
      write: "quorum",
      opClient: 1,
      opSeq: 1,
      ...FIRST_TRY,
    };

    trio.coordinator.forwarded("b" as MemberId, { kind: "forward", id: 9, request }, trio.now);
    const effects = trio.a.outbox.take();

    expect(effects).toMatchObject([
      {
        kind: "send",
        to: "b",
        message: { kind: "forwarded", id: 9, reply: { kind: "failed", applied: "no", elsewhere: true } },
      },
    ]);
  });

  test.each([
    { change: "set", attempt: 1, isDecidedHere: false, isFirstUp: true, runs: "here" },
    { change: "increment", attempt: 1, isDecidedHere: false, isFirstUp: true, runs: "b" },
    { change: "increment", attempt: 1, isDecidedHere: false, isFirstUp: false, runs: "here" },
    { change: "increment", attempt: 2, isDecidedHere: false, isFirstUp: true, runs: "here" },
    { change: "increment", attempt: 1, isDecidedHere: true, isFirstUp: true, runs: "here" },
  ])(
    "runs $change, attempt $attempt (decided here: $isDecidedHere), at $runs when this node is the second replica and the first is up: $isFirstUp",
    (row) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("b", "a");
      if (!row.isFirstUp) trio.a.usable.delete("b");

      const id = trio.write(key, row.change === "set" ? setTo("v") : increment, {
        attempt: row.attempt,
        isDecidedHere: row.isDecidedHere,
      });
      trio.run(100);

      expect(forwards(trio).map(({ to }) => to)).toEqual(row.runs === "here" ? [] : [row.runs]);
      if (row.runs === "here") expect(trio.reply(id)?.kind).toBe("written");
    },
  );

  test("replicates a value that only this node holds to a majority before building on it", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const before = entry({ key, value: bytes("3"), format: 3, version: version(1) });
    for (const member of ["a", "b", "c"]) trio.put(member, before);
    const left = { value: bytes("4"), version: version(2), opClient: 9, opSeq: 29, opAttempt: 1 };
    trio.put("a", { ...before, ...left });

    const id = trio.write(key, increment);
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: 5 });
    const knowing = ["b", "c"].filter((member) => trio.node(member).operations.find(9, 29).version > 0);
    expect(knowing).not.toEqual([]);
  });

  test("does not reuse an earlier attempt's no-op result for a retry, since another node may have applied it", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const change = setTo("v", { condition: "absent" });
    const operation = { opClient: 7, opSeq: 900, isDecidedHere: true };
    trio.held.add("b").add("c");
    const second = { opClient: 7, opSeq: 900, opAttempt: 2, version: version(1_001) };
    for (const member of trio.nodes.keys())
      trio.put(member, entry({ key, value: bytes("v"), format: 1, ...second }));
    const first = trio.write(key, change, operation);
    const third = trio.write(key, change, { ...operation, attempt: 3 });

    trio.release("b");
    trio.release("c");
    trio.run(1_000);

    expect(trio.reply(first)).toMatchObject({ kind: "written", outcome: false });
    expect(trio.reply(third)).toMatchObject({ kind: "written", outcome: true });
  });

  test("does not reuse an earlier attempt's refusal for a retry", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    for (const member of trio.nodes.keys()) trio.put(member, entry({ key, value: bytes("text"), format: 1 }));
    const operation = { opClient: 7, opSeq: 900 };
    trio.held.add("b").add("c");
    const first = trio.write(key, increment, operation);
    const third = trio.write(key, increment, { ...operation, attempt: 3 });
    const done = { version: version(-1), attempt: 2, number: 1, wasInSync: true };
    for (const member of ["b", "c"]) trio.node(member).operations.record(7, 900, done);

    trio.release("b");
    trio.release("c");
    trio.run(1_000);

    expect(trio.reply(first)).toMatchObject({ kind: "failed", applied: "no" });
    expect(trio.reply(third)).toMatchObject({ kind: "written", outcome: 1 });
  });

  test("returns the same no-op result to a duplicate request, even after a later write of the key", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const operation = { opClient: 7, opSeq: 900, attempt: 2 };
    trio.held.add("b").add("c");
    const change = setTo("v", { condition: "present" });
    const ids = [1, 2].map(() => trio.write(key, change, operation));
    trio.write(key, setTo("w"));

    trio.release("b");
    trio.release("c");
    trio.run(1_000);

    expect(ids.map((id) => trio.reply(id))).toMatchObject([{ outcome: false }, { outcome: false }]);
    expect(trio.entryIn("a", key)?.value).toEqual(bytes("w"));
  });

  test("rejects a call that started in the future, as after a suspension of this node", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const begunAt = (ms: number) => ({ begunAt: trio.now.monoMs + ms });
    const ids = [trio.write(key, increment, begunAt(21)), trio.clear(key, begunAt(21))];

    for (const id of ids)
      expect(trio.reply(id)).toMatchObject({ code: "ERR_TIMEOUT", applied: "no", elsewhere: true });
    expect(trio.sent).toEqual([]);
    expect(trio.reply(trio.write(key, increment, begunAt(20)))).toMatchObject({ outcome: 1 });
    expect(trio.reply(trio.clear(key, begunAt(20)))).toMatchObject({ kind: "cleared" });
  });

  test("refuses a request that is past its deadline or too large", () => {
    const trio = new Trio(hashes);
    const late = trio.write("k", setTo("v"), { notAfter: 1 });
    const large = trio.write("k", { ...setTo(""), type: "set", value: new Uint8Array(1_000_001) } as never);

    expect(trio.reply(late)).toMatchObject({ code: "ERR_TIMEOUT", applied: "no", elsewhere: true });
    expect(trio.reply(large)).toMatchObject({ code: "ERR_TOO_LARGE", applied: "no", elsewhere: false });
    expect(trio.sent).toEqual([]);
  });

  test("replies overloaded at the limit of requests in flight, and accepts more when some finish", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    Object.assign(trio.a.options, { pendingMax: 3 });
    trio.held.add("b").add("c");
    for (let index = 0; index < 3; index++) trio.write(key, setTo("v"));

    const id = trio.write(key, setTo("v"));
    expect(trio.replies.at(-1)).toMatchObject({ kind: "overloaded", ids: [id] });
    trio.release("b");
    trio.held.clear();
    expect(trio.reply(trio.write(key, setTo("v")))?.kind).toBe("written");
  });
});

describe("Coordinator without a membership lease", () => {
  test("fails quorum reads, writes and clears with ERR_NO_QUORUM, and sends nothing", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.hasLease = false;

    for (const id of [trio.get(key), trio.write(key, setTo("v")), trio.clear(key)]) {
      expect(trio.reply(id)).toMatchObject({
        kind: "failed",
        code: "ERR_NO_QUORUM",
        applied: "no",
        elsewhere: true,
      });
    }
    expect(trio.sent).toEqual([]);
    expect(trio.entryIn("a", key)).toBeUndefined();
  });

  test("answers a quorum read locally when there is one replica", () => {
    const trio = new Trio(hashes, ["a", "b", "c"], { replicas: 1 });
    const key = trio.keyOf("a");
    expect(trio.coordinator.reads.getAlone(key, "quorum", trio.now)).toBeUndefined();

    trio.hasLease = false;

    expect(trio.coordinator.reads.getAlone(key, "quorum", trio.now)).toBe(NOT_ALONE);
    expect(trio.reply(trio.get(key, "quorum"))).toMatchObject({ code: "ERR_NO_QUORUM" });
  });

  test("answers an async write and a read of any replica, but no default read", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.hasLease = false;

    expect(trio.reply(trio.write(key, setTo("v"), { write: "async" }))?.kind).toBe("written");
    expect(textOf(trio.reply(trio.get(key, "any")))).toBe("v");
    expect(trio.reply(trio.get(key, "one"))).toMatchObject({ code: "ERR_NO_QUORUM", elsewhere: true });
  });

  test("fails the requests that were in flight when the lease ended", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.held.add("b").add("c");
    const ids = [trio.get(key), trio.write(key, setTo("v")), trio.clear(key)];

    trio.hasLease = false;
    trio.release("b");
    trio.release("c");

    expect(trio.reply(ids[0]!)).toMatchObject({ code: "ERR_NO_QUORUM" });
    for (const id of ids.slice(1)) {
      expect(trio.reply(id)).toMatchObject({ code: "ERR_TIMEOUT", applied: "maybe", elsewhere: true });
    }
  });
});

describe("Coordinator with abandoned requests", () => {
  const readAt = (trio: Trio, key: string, notAfter: number) => {
    const request = { kind: "get", id: 5, key, read: "quorum", want: "value", notAfter } as const;
    trio.coordinator.reads.get(request, { type: "client", client: 1, id: 5 }, trio.now);
    trio.deliver();
  };

  test("fails a read with ERR_TIMEOUT, and sends nothing, when its deadline has passed", () => {
    const trio = new Trio(hashes);

    readAt(trio, trio.keyOf("a"), trio.now.monoMs - 1);

    expect(trio.reply(5)).toMatchObject({ kind: "failed", code: "ERR_TIMEOUT", applied: "no" });
    expect(trio.sent).toEqual([]);
  });

  test("drops a pending read at its deadline", () => {
    const trio = new Trio(hashes);
    trio.held.add("b").add("c");

    readAt(trio, trio.keyOf("a"), trio.now.monoMs + 40);
    expect(trio.coordinator.pending).toBe(1);
    trio.run(60);

    expect(trio.coordinator.pending).toBe(0);
  });

  test("replies overloaded when more than 64 duplicates wait for one write", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.held.add("b").add("c");
    trio.write(key, setTo("v"), { opSeq: 9 });

    for (let attempt = 0; attempt < 65; attempt++) trio.write(key, setTo("v"), { opSeq: 9 });
    expect(trio.replies.filter(({ kind }) => kind === "overloaded")).toHaveLength(1);
    trio.release("b");

    expect(trio.replies.filter(({ kind }) => kind === "written")).toHaveLength(65);
  });
});

describe("Coordinator.scan", () => {
  function scan(trio: Trio, over: object = {}) {
    const request = {
      kind: "scan",
      id: 77,
      slots: [slotOfKey("k")],
      after: "",
      prefix: "",
      limit: 2,
      isAlone: false,
      ...over,
    } as const;
    trio.coordinator.reads.scan(request, { type: "client", client: 1, id: 77 }, trio.now);
    trio.deliver();
    return trio.replies.at(-1);
  }

  test.each(["is not the first replica", "may lack what was acknowledged", "cannot reach all others"])(
    "refuses a single-replica scan, but joins a quorum scan, when this node %s",
    (why) => {
      const trio = new Trio(hashes);
      const key = why.startsWith("is") ? trio.keyOf("b") : trio.keyOf("a");
      if (why.startsWith("cannot")) trio.a.usable.delete("c");
      if (why.startsWith("may")) trio.a.slots.flagForRepair(slotOfKey(key));
      const slots = [slotOfKey(key)];

      expect(scan(trio, { slots, isAlone: true })).toMatchObject({ kind: "failed", elsewhere: true });
      expect(scan(trio, { slots, isAlone: false })).toMatchObject({ kind: "scanned", slotsDone: 1 });
    },
  );

  test("lists the live keys of a slot in order, a page at a time", () => {
    const trio = new Trio(hashes);
    for (const name of ["3", "1", "2"]) trio.put("a", entry({ key: `{k}${name}` }));
    trio.put("a", entry({ key: "{k}0", value: undefined }));

    expect(scan(trio)).toMatchObject({ keys: ["{k}1", "{k}2"], slotsDone: 0, after: "{k}2" });
    expect(scan(trio, { after: "{k}2" })).toMatchObject({ keys: ["{k}3"], slotsDone: 1, after: "" });
    expect(scan(trio, { prefix: "{k}2" })).toMatchObject({ keys: ["{k}2"], slotsDone: 1 });
  });

  test("resets the key cursor when a page ends at the end of a slot", () => {
    const trio = new Trio(hashes);
    const slots = [slotOfKey("{k}"), slotOfKey("{m}")].sort((a, b) => a - b);
    const [first, second] = slots[0] === slotOfKey("{k}") ? ["{k}", "{m}"] : ["{m}", "{k}"];
    for (const name of ["8", "9"]) trio.put("a", entry({ key: `${first}${name}` }));
    for (const name of ["1", "2"]) trio.put("a", entry({ key: `${second}${name}` }));

    expect(scan(trio, { slots })).toMatchObject({ slotsDone: 1, after: "" });
    expect(scan(trio, { slots: slots.slice(1) })).toMatchObject({ keys: [`${second}1`, `${second}2`] });
  });

  test("fails with ERR_NO_QUORUM when this node has no complete copy", () => {
    const trio = new Trio(hashes);
    trio.a.slots.reset();

    expect(scan(trio)).toMatchObject({ kind: "failed", code: "ERR_NO_QUORUM", elsewhere: true });
  });
});

describe("a pinned write that a replica has no room for", () => {
  test.each([
    [1, "no"],
    [2, "maybe"],
  ])("fails in attempt %i with applied: %s", (attempt, applied) => {
    const trio = new Trio(hashes);
    trio.a.quota.received("b" as MemberId, 0, at(0));
    const change = setTo("", asPinned({ format: 2, value: new Uint8Array(100) }));

    const id = trio.write(trio.keyOf("a"), change, { attempt });
    trio.a.quota.flush(at(0));

    expect(trio.reply(id)).toMatchObject({ code: "ERR_FULL", applied });
  });
});

test("write has its slot copied first if it fails because the coordinator's own copy is not in sync", () => {
  const trio = new Trio(hashes, ["a", "b"]);
  const { slots, ring, view, demanded } = trio.a;
  slots.reset();
  slots.adopt(ring, view.self, false);

  const id = trio.write("k", setTo("v"), { attempt: 2 });

  expect(trio.reply(id)).toMatchObject({ code: "ERR_NO_QUORUM", applied: "no" });
  expect(demanded).toEqual([slotOfKey("k")]);
});
