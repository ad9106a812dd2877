import { beforeAll, describe, expect, it } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { TransactionItem } from "../../../../src/core/messages/values.ts";
import { isPrepared } from "../../../../src/core/store/entry.ts";
import { prepareChange, preparedOver, recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { COMMIT_WAIT_MS } from "../../../../src/core/transactions/commit-coordinator.ts";
import { briefRecordKeyOf } from "../../../../src/core/transactions/record-lifetime.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { entry, version, WALL_MS } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

let hashes: Hashes;
let trio: Trio;
/** The keys and the transaction record for which node `a` is the coordinator. */
let keys: readonly string[];
let record: string;
let otherRecord: string;

beforeAll(async () => {
  hashes = await loadHashes();
});

function makeTrio(): void {
  trio = new Trio(hashes);
  const isOwn = (key: string) => trio.a.ring.ownerOf(slotOfKey(key)) === "a";
  const first = (names: (index: number) => string) =>
    Array.from({ length: 200 }, (_, index) => names(index)).filter(isOwn);
  keys = first((index) => `k${index}`).slice(0, 2);
  [record, otherRecord] = first((index) => recordKeyOf(`t${index}`)) as [string, string];
}

const encoder = new TextEncoder();

function item(key: string, over: Partial<TransactionItem> = {}): TransactionItem {
  const value = encoder.encode("new");
  const plain = { value, format: 1, expiresAt: 0, condition: "none", ifVersion: 0, isRead: false } as const;
  return { key, ...plain, ...over };
}

/** Simulates a coordinator that crashed before commit or abort: both keys stay prepared on all replicas. */
function leavePrepared(): void {
  for (const key of keys) {
    const before = { value: encoder.encode("old"), format: 1, expiresAt: 0, version: version(1) } as const;
    const { value } = prepareChange(item(key), record, WALL_MS);
    const held = entry({ key, ...preparedOver(value, before), version: version(900) });
    for (const member of ["a", "b", "c"]) trio.put(member, held);
  }
}

const heldBy = (member: string) => keys.map((key) => trio.entryIn(member, key)!);

describe("a commit in batches", () => {
  const BATCH_KEYS = 5;

  /** Starts a commit of which the trio prepares one batch every 5 ms, for 1.25 s. */
  function startCommit(last: Partial<TransactionItem> = {}, attempt = 1): number {
    makeTrio();
    keys = Array.from({ length: 250 * BATCH_KEYS }, (_, index) => `{${keys[0]}}${index}`);
    const items = keys.map((key) => item(key, key === keys.at(-1) ? last : {}));
    const batchStarts = Array.from({ length: 250 }, (_, index) => index * BATCH_KEYS);
    return trio.write(
      record,
      { type: "commit", items, isLocal: true, batchStarts },
      { attempt, begunAt: trio.now.monoMs, notAfter: 60_000 },
    );
  }

  const statesOn = (member: string): ReadonlySet<string> =>
    new Set(heldBy(member).map((held) => (held?.value ? (isPrepared(held) ? "prepared" : "new") : "absent")));

  it("changes all keys at one instant when it takes longer than replicas wait for a decision", {
    skip: IS_QUICK_TIER,
  }, () => {
    const id = startCommit();

    trio.run(1_200 + COMMIT_WAIT_MS);
    expect(textOf(trio.reply(trio.get(keys[0]!)))).toBeUndefined();
    trio.run(50);
    expect(textOf(trio.reply(trio.get(keys[0]!)))).toBe("new");
    trio.run(1_300);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    for (const member of ["a", "b", "c"]) expect(statesOn(member)).toEqual(new Set(["new"]));
  });

  it("changes nothing when a condition of the last batch does not hold", { skip: IS_QUICK_TIER }, () => {
    const id = startCommit({ condition: "present" });

    trio.run(2_600);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
    for (const member of ["a", "b", "c"]) expect(statesOn(member)).toEqual(new Set(["absent"]));
  });

  it("changes all keys when a batch is stored but reported as failed, and then refused for a second", {
    skip: IS_QUICK_TIER,
  }, () => {
    const id = startCommit({ condition: "absent" });
    trio.run(1_240);
    trio.held.add("b").add("c");
    trio.run(5);
    trio.hasLease = false;
    for (const member of ["b", "c"]) trio.release(member);
    trio.run(1_000);
    expect(statesOn("b")).toEqual(new Set(["prepared"]));

    trio.hasLease = true;
    trio.run(1_500);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    for (const member of ["a", "b", "c"]) expect(statesOn(member)).toEqual(new Set(["new"]));
  });

  it("reports a conflict at once when it is a retry and no attempt has committed", () => {
    const id = startCommit({}, 2);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
  });

  it("is settled by a replica over several ticks when the coordinator falls silent after its decision", () => {
    startCommit();
    trio.run(1_250 + COMMIT_WAIT_MS);
    expect(statesOn("b")).toContain("prepared");

    for (let count = 0; count < 2; count++) trio.node("b").transactions.tick(trio.now);

    expect(statesOn("b")).toEqual(new Set(["new"]));
  });
});

describe("a transaction", () => {
  it("changes all keys, on all replicas", () => {
    makeTrio();

    const id = trio.write(record, { type: "commit", items: keys.map((key) => item(key)) });

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    expect(keys.map((key) => textOf(trio.reply(trio.get(key, "one"))))).toEqual(["new", "new"]);
    for (const member of ["a", "b", "c"]) expect(heldBy(member).some(isPrepared)).toBe(false);
  });

  it("changes nothing when one condition does not hold", () => {
    makeTrio();
    trio.write(keys[0]!, setTo("old"));

    const items = [item(keys[0]!), item(keys[1]!, { condition: "version", ifVersion: 5 })];
    const id = trio.write(record, { type: "commit", items });

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
    expect(keys.map((key) => textOf(trio.reply(trio.get(key))))).toEqual(["old", undefined]);
  });

  it("lets a key that it only reads be read without other replicas while it is undecided", () => {
    makeTrio();
    for (const key of keys) trio.write(key, setTo("old"));
    trio.isLost = (to, message) => {
      if (message.kind === "decide" && message.entry.key === record) trio.held.add(to);
      return false;
    };
    trio.write(record, { type: "commit", items: [item(keys[0]!, { isRead: true }), item(keys[1]!)] });

    const [read, written] = keys.map((key) => trio.reply(trio.get(key, "one")));

    expect(heldBy("a").every(isPrepared)).toBe(true);
    expect([textOf(read), written]).toEqual(["old", undefined]);
  });

  it("is not run again when it is repeated", () => {
    makeTrio();
    const change = { type: "commit", items: keys.map((key) => item(key)) } as const;
    trio.write(record, change);
    trio.write(keys[0]!, setTo("newer"));

    const repeated = trio.write(record, change, { attempt: 2 });

    expect(trio.reply(repeated)).toMatchObject({ kind: "written", outcome: true });
    expect(textOf(trio.reply(trio.get(keys[0]!)))).toBe("newer");
  });

  it("is aborted by its retry when the first attempt was left undecided", () => {
    makeTrio();
    leavePrepared();

    const repeated = trio.write(
      record,
      { type: "commit", items: keys.map((key) => item(key)) },
      { attempt: 2, begunAt: trio.now.monoMs },
    );

    expect(trio.reply(repeated)).toMatchObject({ kind: "written", outcome: false });
    expect(keys.map((key) => textOf(trio.reply(trio.get(key))))).toEqual(["old", "old"]);
  });
});

describe("a commit whose record's slot is cleared", () => {
  const commit = () => trio.write(record, { type: "commit", items: keys.map((key) => item(key)) });
  const clearRecord = () => {
    for (const { store } of trio.nodes.values()) store.clear(slotOfKey(record), version(1));
  };

  it("reports a conflict and changes nothing when it is still preparing", () => {
    makeTrio();
    trio.held.add("b").add("c");
    const id = commit();

    clearRecord();
    for (const member of ["b", "c"]) trio.release(member);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
    expect(keys.map((key) => textOf(trio.reply(trio.get(key))))).toEqual([undefined, undefined]);
  });

  it.each([
    ["succeeds", 10, { kind: "written", outcome: true }],
    ["reports an unknown outcome", 250, { kind: "failed", applied: "maybe" }],
  ])("%s when its decision has been in flight for %i ms", (_, ms, reply) => {
    makeTrio();
    trio.isLost = (to, message) => {
      if (message.kind === "decide" && message.entry.key === record) trio.held.add(to);
      return false;
    };
    const id = commit();
    trio.run(ms);

    clearRecord();
    for (const member of ["b", "c"]) trio.release(member);

    expect(trio.reply(id)).toMatchObject(reply);
  });

  it("succeeds when it begins after the clear", () => {
    makeTrio();
    clearRecord();

    expect(trio.reply(commit())).toMatchObject({ kind: "written", outcome: true });
  });
});

describe("a prepared, undecided write", () => {
  it("is removed from a majority before a quorum get misses it, when only one node has its invalidation", () => {
    makeTrio();
    leavePrepared();
    trio.isLost = (_, message) => {
      if (message.kind === "read" && message.key === record)
        trio.a.store.invalidate({ tags: [], prefixes: [["k", version(950)]], taggedVersion: 0 });
      return false;
    };

    const id = trio.get(keys[0]!);

    expect(textOf(trio.reply(id))).toBeUndefined();
    expect(["b", "c"].map((member) => heldBy(member)[0]?.value)).toContain(undefined);
  });

  it.each(["a", "b and c"])("fails a get when a clear has emptied the record's slot on %s", (members) => {
    makeTrio();
    leavePrepared();

    for (const member of members.split(" and "))
      trio.nodes.get(member)!.store.clear(slotOfKey(record), version(901));

    expect(trio.reply(trio.get(keys[0]!))).toMatchObject({ kind: "failed", elsewhere: true });
  });

  it("leaves the old value visible to reads", () => {
    makeTrio();
    leavePrepared();

    const found = keys.map((key) =>
      [trio.get(key, "one"), trio.get(key)].map((id) => textOf(trio.reply(id))),
    );

    expect(found).toEqual([
      ["old", "old"],
      ["old", "old"],
    ]);
  });

  it.each([
    ["a plain write", setTo("mine"), "mine"],
    ["a condition", setTo("mine", { condition: "present" }), "mine"],
    ["a delete", { type: "delete" }, undefined],
  ] as const)("delays %s, which eventually aborts it", (_, change, left) => {
    makeTrio();
    leavePrepared();

    const id = trio.write(keys[0]!, change);
    trio.run(100);
    const early = trio.reply(id);
    trio.run(1_000);

    expect(early).toBeUndefined();
    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    expect(keys.map((key) => textOf(trio.reply(trio.get(key))))).toEqual([left, "old"]);
  });

  it("has its keys repaired after it times out", () => {
    makeTrio();
    leavePrepared();
    const { transactions } = trio.a;
    for (const key of keys) transactions.prepared(trio.entryIn("a", key)!, trio.now);

    trio.run(3_000);

    expect([...new Set(trio.a.repaired)].sort()).toEqual([...keys].sort());
  });

  it("makes another transaction on its key report a conflict at once", () => {
    makeTrio();
    leavePrepared();

    const id = trio.write(otherRecord, { type: "commit", items: [item(keys[0]!)] });

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: false });
  });

  it("is not overwritten by a repair", () => {
    makeTrio();
    leavePrepared();
    const stray = entry({ key: keys[0]!, version: version(950) });

    const b = trio.node("b");
    const repair = b.replica.replicate(
      b.replicate({ entry: stray, purpose: "repair" }),
      trio.a.view.self,
      trio.now,
    );

    expect(repair.status).toBe("ring");
    expect(isPrepared(trio.entryIn("b", keys[0]!)!)).toBe(true);
  });
});

describe("a transaction with a brief record", () => {
  function makeBrief(): void {
    makeTrio();
    const records = Array.from({ length: 200 }, (_, index) => briefRecordKeyOf(`t${index}`));
    record = records.find((key) => trio.a.ring.ownerOf(slotOfKey(key)) === "a")!;
  }

  it("keeps its record for ten seconds", () => {
    makeBrief();

    trio.write(record, { type: "commit", items: keys.map((key) => item(key)) });

    expect(trio.entryIn("b", record)?.expiresAt).toBe(trio.now.wallMs + 10_000);
  });

  it.each([
    [4_900, "old"],
    [5_100, undefined],
  ])("that is missing after %i ms leaves its keys %s", (ageMs, left) => {
    makeBrief();
    trio.run(WALL_MS + ageMs - trio.now.wallMs);
    leavePrepared();

    expect(keys.map((key) => textOf(trio.reply(trio.get(key))))).toEqual([left, left]);
  });
});
