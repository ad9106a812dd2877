// Retries that arrive after replicas have dropped their records, and first attempts that a retry overtook.

import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { Change, Entry } from "../../../../src/core/messages/values.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { BATCH_SEQ_MIN } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";
import { setTo, Trio } from "../trio.ts";

const INCREMENT = { type: "increment", by: 1, ttlMs: 0 } as const;
const FIRST = { opClient: 7, opSeq: 900, begunAt: 999 } as const;
const RETRY = { ...FIRST, attempt: 2 } as const;
const MAYBE = { kind: "failed", code: "ERR_TIMEOUT", applied: "maybe", elsewhere: false } as const;
const ALL = ["a", "b", "c"];

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function counter(key: string, over: Partial<Entry>): Entry {
  return entry({ key, value: new TextEncoder().encode("1"), format: 3, version: version(1_000), ...over });
}

function texts(trio: Trio, key: string): readonly string[] {
  return ALL.map((member) => new TextDecoder().decode(trio.entryIn(member, key)?.value));
}

/** Fills the members' deduplication tables with other writes. */
function overflow(trio: Trio, members: readonly string[]): void {
  for (const member of members) {
    const { operations } = trio.node(member);
    operations.setTime(trio.now.monoMs);
    for (let seq = 1; seq <= 1_001; seq++) operations.fence(99, seq, 1);
  }
}

describe("a retry after the deduplication table has overflowed", () => {
  test.each<[string, Change, "quorum" | "async"]>([
    ["increment", INCREMENT, "quorum"],
    ["async increment", INCREMENT, "async"],
    ["set", setTo("1"), "quorum"],
    ["set if absent", setTo("1", { condition: "absent" }), "quorum"],
    ["delete", { type: "delete" }, "quorum"],
  ])("%s fails at once with applied: maybe, and changes nothing", (_name, change, write) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.write(key, change, { ...FIRST, write });
    trio.write(key, setTo("100"));
    overflow(trio, ALL);

    const id = trio.write(key, change, { ...RETRY, write });

    expect(trio.reply(id)).toMatchObject(MAYBE);
    expect(texts(trio, key)).toEqual(["100", "100", "100"]);
  });

  test.each([false, true])(
    "increment is not applied again if only peers forgot it (batched: %s)",
    (isBatched) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      const later = { ...FIRST, opSeq: 901 };
      trio.write(key, INCREMENT, FIRST);
      trio.write(key, INCREMENT, later);
      overflow(trio, ["b", "c"]);
      trio.isGathering = true;

      if (isBatched) trio.write(key, INCREMENT, { ...later, attempt: 2 });
      const id = trio.write(key, INCREMENT, RETRY);
      trio.run(2_100);

      // In the batch, the one replica that remembers proves the outcome of the first attempt.
      expect(trio.reply(id)).toMatchObject(isBatched ? { kind: "written", outcome: 1 } : { kind: "failed" });
      expect(texts(trio, key)).toEqual(["2", "2", "2"]);
    },
  );

  test("increment returns its result if it is still the key's last write", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.write(key, INCREMENT, FIRST);
    overflow(trio, ALL);

    expect(trio.reply(trio.write(key, INCREMENT, RETRY))).toMatchObject({ outcome: 1 });
  });

  test("increment is applied if it began after the dropped records", () => {
    const trio = new Trio(hashes);
    overflow(trio, ALL);
    trio.run(10);

    const id = trio.write(trio.keyOf("a"), INCREMENT, { ...RETRY, begunAt: 1_001 });

    expect(trio.reply(id)).toMatchObject({ outcome: 1 });
  });

  test("clear fails and keeps later writes", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.clear(key, FIRST);
    trio.write(key, setTo("v"));
    overflow(trio, ALL);

    const id = trio.clear(key, RETRY);
    trio.run(2_100);

    expect(trio.reply(id)).toMatchObject({ kind: "failed" });
    expect(texts(trio, key)).toEqual(["v", "v", "v"]);
  });
});

describe("a retried increment whose batch only one replica stored", () => {
  const BATCH = { opClient: 2, opSeq: BATCH_SEQ_MIN } as const;

  test("returns its result after two minutes and other batches", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    const base = { basis: "held", baseVersion: 0, baseOrigin: 0, hadValue: false, notAfter: 0 } as const;
    const batch = { entry: counter(key, BATCH), operations: [{ ...FIRST, attempt: 1, number: 1 }] };
    const message = { kind: "decide", id: 1, ringId: trio.a.ring.id, ...base, ...batch } as const;
    trio.node("b").acceptor.decide(message, "c" as MemberId, trio.now);
    trio.run(120_000);
    trio.isGathering = true;
    for (const _ of [1, 2]) trio.write(`{${key}}other`, INCREMENT);
    trio.deliver();

    const id = trio.write(key, INCREMENT, RETRY);
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ outcome: 1 });
    expect(texts(trio, key)).toEqual(["1", "1", "1"]);
  });

  test.each([100, 120_000])(
    "is not applied again if the batch spreads without its list after %i ms",
    (ms) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("a");
      trio.put("b", counter(key, BATCH));
      trio.run(ms);
      trio.get(key);

      const id = trio.write(key, INCREMENT, RETRY);
      trio.run(2_100);

      expect(trio.reply(id)).toMatchObject({ kind: "failed" });
      expect(texts(trio, key)).toEqual(["1", "1", "1"]);
    },
  );
});

describe("a retried commit without a transaction record", () => {
  const RECORD = "\0tx:1";
  const COMMIT: Change = { type: "commit", items: [] };

  test.each([
    ["reports a conflict if it is recent", 1_000, 999, { outcome: false }],
    ["fails with applied: maybe if the record may have expired", 121_000, 999, MAYBE],
    ["is left to another node if it is older than this process", 1_000, 1, { ...MAYBE, elsewhere: true }],
  ])("%s", (_title, ms, begunAt, expected) => {
    const trio = new Trio(hashes, ["a"]);
    trio.run(ms);

    const id = trio.write(RECORD, COMMIT, { ...RETRY, begunAt });
    trio.run(100);

    expect(trio.reply(id)).toMatchObject(expected);
  });

  test.each([false, true])("fails with applied: maybe after a clear; aborted since: %s", (isAborted) => {
    const trio = new Trio(hashes, ["a"]);
    trio.a.store.clear(slotOfKey(RECORD), stampOf(trio.now.wallMs));
    if (isAborted) trio.a.transactions.end(RECORD, false, [], trio.now);

    const id = trio.write(RECORD, COMMIT, RETRY);
    trio.run(100);

    expect(trio.reply(id)).toMatchObject(MAYBE);
  });
});

describe("a first attempt that its retry has overtaken", () => {
  test.each([1, 2])(
    "leaves nothing for the next increment on a replica that missed the retry (batch of %i)",
    (size) => {
      const trio = new Trio(hashes, ["a", "b", "c", "d", "e"], { replicas: 5 });
      const key = trio.keyOf("a");
      for (const member of trio.nodes.keys())
        trio.put(member, counter(key, { opClient: 2, opSeq: BATCH_SEQ_MIN }));
      const retried = { version: version(1_000), attempt: 2, number: 1, wasInSync: true };
      for (const member of ["c", "d", "e"]) trio.node(member).operations.record(7, 900, retried);
      trio.isGathering = true;

      for (let index = 0; index < size; index++) trio.write(key, INCREMENT, { ...FIRST, opSeq: 900 + index });
      trio.run(200);
      const next = trio.write(key, INCREMENT);
      trio.run(200);

      expect(trio.reply(next)).toMatchObject({ outcome: size + 1 });
    },
  );

  test.each<[string, (trio: Trio) => void]>([
    ["the ring changes", (trio) => trio.coordinator.ringChanged(trio.now)],
    ["a replica restarts", (trio) => trio.restart("b")],
  ])("set is not sent again after its deadline when %s", (_name, happen) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.lost.add("b").add("c");
    const id = trio.write(key, setTo("abandoned"), { ...FIRST, notAfter: 1_120 });
    trio.run(200);
    trio.lost.clear();

    happen(trio);
    trio.run(500);

    expect(trio.reply(id)).toMatchObject({ kind: "failed", applied: "maybe", elsewhere: true });
    expect(texts(trio, key)).toEqual(["", "", ""]);
  });
});

test("a retry succeeds after its own write-back when two replicas are new and a previous one is gone", () => {
  const trio = new Trio(hashes, ["a", "b", "c", "d", "e"]);
  const key = trio.keyOf("a", "b", "c");
  const { ring } = trio.a;
  const before = Ring.build(
    ring.members.filter(({ id }) => id !== "b" && id !== "c"),
    ringParameters(3),
    hashes,
  );
  for (const { slots, view, change } of trio.nodes.values()) {
    slots.reset();
    if (before.has(view.self)) slots.adopt(before, view.self, true);
    change.previousRing = before;
    slots.adopt(ring, view.self, false, true);
    slots.settle(slotOfKey(key), trio.now.monoMs);
    if (view.self !== "a") trio.put(view.self, counter(key, { version: version(1) }));
  }
  trio.lose("e");

  const id = trio.write(key, INCREMENT, RETRY);
  trio.run(500);

  expect(trio.reply(id)).toMatchObject({ outcome: 2 });
});

test.each([
  { writer: "the same client", opClient: 7, holders: ["a", "b", "c"] },
  { writer: "the same client", opClient: 7, holders: ["b", "c"] },
  { writer: "another client", opClient: 8, holders: ["b", "c"] },
])(
  "async increment is not applied again when $writer has overwritten its retry on $holders",
  ({ opClient, holders }) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.isBehind = true;
    trio.held.add("b").add("c");
    const later = counter(key, { value: new TextEncoder().encode("2"), origin: 2, opClient, opSeq: 901 });
    for (const member of holders) trio.put(member, later);
    const id = trio.write(key, INCREMENT, { ...FIRST, write: "async" });
    const retried = { version: version(999), attempt: 2, number: 1, wasInSync: true };
    for (const member of ["b", "c"]) trio.node(member).operations.record(7, 900, retried);

    for (const member of ["b", "c"]) trio.release(member);
    trio.run(500);

    expect(trio.reply(id)).toMatchObject({ outcome: 1 });
    expect(texts(trio, key)).not.toContain("3");
  },
);

test.each([
  ["goes back to its client", "first", 5, "b", { code: "ERR_TIMEOUT", applied: "no", elsewhere: true }],
  ["goes back to its client", "first", 150, "b", { code: "ERR_TIMEOUT", applied: "no", elsewhere: true }],
  ["is applied", "third", 5, "c", { outcome: 2 }],
])(
  "a retried increment at the second replica %s when the %s outbids it in a round of %i ms",
  (_result, _place, roundMs, writer, reply) => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("b", "a", "c");
    trio.held.add("b").add("c");
    const id = trio.write(key, INCREMENT, RETRY);
    trio.run(5);
    const written = counter(key, { version: stampOf(trio.now.wallMs), origin: writer.charCodeAt(0) });
    for (const member of ALL) trio.put(member, written);
    trio.run(roundMs - 5);

    for (const member of ["b", "c"]) trio.release(member);
    trio.run(50);

    expect(trio.reply(id)).toMatchObject(reply);
  },
);
