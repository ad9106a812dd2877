// Tests the copying of hash slots to one node (`a`) from replicas that run the real request handler.

import { beforeAll, describe, expect, test, vi } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { allSlots, type MemberId, type RingId, type Slot } from "../../../../src/base/ids.ts";
import { PULLED_RECORDS_MAX } from "../../../../src/core/messages/limits.ts";
import { PROTOCOL_MAX, PROTOCOL_MIN } from "../../../../src/core/messages/protocol.ts";
import type { Pull } from "../../../../src/core/messages/replicas.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import type { CopyJob } from "../../../../src/core/repair/copy-job.ts";
import { answerDigestQuery } from "../../../../src/core/repair/digest-check.ts";
import { answerPull } from "../../../../src/core/repair/pull-handler.ts";
import { SlotCopyJob } from "../../../../src/core/repair/slot-copy-job.ts";
import { unpackEntries } from "../../../../src/core/store/packed-records.ts";
import { positionOf } from "../../../../src/core/store/slot-walk.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, sent, version } from "../fixture.ts";

const SLOT = slotOfKey("k");
const MEMBERS = ["a", "b", "c"];
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function makeCopy(over: Partial<CopyJob> = {}) {
  const nodes = new Map(MEMBERS.map((id) => [id, makeFixture(hashes, MEMBERS, { self: id as MemberId })]));
  const a = nodes.get("a")!;
  const done: [Slot, number][] = [];
  const job: CopyJob = {
    ringId: a.ring.id,
    kind: "warmUp",
    slots: [SLOT],
    candidates: () => ["b", "c"] as MemberId[],
    needed: () => 2,
    enough: () => 2,
    waitsForFilling: () => true,
    isRequired: () => true,
    waitsForLeft: () => false,
    isUrgent: () => false,
    done: (slot, sources) => done.push([slot, sources]),
    ...over,
  };
  const told: [string, string][] = [];
  const lags = (member: MemberId, key: string) => told.push([member, key]);
  const isDead = (copied: Entry) => a.replica.isDead(copied);
  const copy = new SlotCopyJob({ ...a, load: () => "idle", lags, isDead, copied: () => {} }, job);
  const pulls: [string, Pull][] = [];
  const queries: [string, string][] = [];
  /** Delivers requests and replies until none are left. Members in `deaf` receive nothing. */
  const deliver = (ms: number, deaf: readonly string[] = []) => {
    for (let batch = sent(a.outbox.take()); batch.length > 0; batch = sent(a.outbox.take())) {
      for (const [to, message] of batch) {
        if (message.kind === "absenceQuery") {
          queries.push([to, message.key]);
          const cause = nodes.get(to)!.replica.explainAbsence(message);
          copy.absenceReplied(to as MemberId, { kind: "absenceReply", id: message.id, cause }, at(ms));
        }
        if (message.kind === "digestQuery" && !deaf.includes(to))
          copy.checked(to as MemberId, answerDigestQuery(message, nodes.get(to)!), at(ms));
        if (message.kind !== "pull") continue;
        pulls.push([to, message]);
        if (deaf.includes(to)) continue;
        const reply = answerPull(message, nodes.get(to)!, "idle");
        copy.pulled(to as MemberId, reply, at(ms));
      }
    }
  };
  const advance = (ms: number, deaf: readonly string[] = []) => {
    copy.advance(at(ms));
    deliver(ms, deaf);
  };
  return { ...a, node: (id: string) => nodes.get(id)!, copy, done, pulls, queries, told, advance };
}

const COMPARISON = { kind: "antiEntropy" as const, enough: () => 1 };

function forget(node: ReturnType<typeof makeFixture>): void {
  node.slots.reset();
  node.slots.adopt(node.ring, node.view.self, false);
}

/** Stores about two entries in each of the first 400 slots. */
function fill({ store }: ReturnType<typeof makeFixture>): void {
  for (let index = 0; index < 40_000; index++) {
    const key = `key:${index}`;
    if (slotOfKey(key) < 400) store.merge(slotOfKey(key), entry({ key }), at(0).wallMs);
  }
}

describe("SlotCopyJob", () => {
  test("finishes a slot after enough sources, with the union of their entries", () => {
    const { copy, node, store, done, advance } = makeCopy();
    node("b").store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    node("c").store.merge(SLOT, entry({ version: version(2) }), at(1).wallMs);

    advance(10);

    expect(done).toEqual([[SLOT, 2]]);
    expect(copy.isDone).toBe(true);
    expect(store.peek(SLOT, "k")?.version).toBe(version(2));
  });

  test("pulled hints a value below an earlier source's floor", () => {
    const { node, store, told, advance } = makeCopy(COMPARISON);
    node("b").store.raiseFloor(SLOT, version(2));
    node("c").store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);

    advance(10);

    expect(told).toEqual([["b", "k"]]);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("notifies the current or an earlier source if it holds an older version", () => {
    for (const [b, c] of [
      [1, 2],
      [2, 1],
    ] as const) {
      const { node, told, advance } = makeCopy();
      node("b").store.merge(SLOT, entry({ version: version(b) }), at(1).wallMs);
      node("c").store.merge(SLOT, entry({ version: version(c) }), at(1).wallMs);

      advance(10);

      expect(told).toEqual([[b < c ? "b" : "c", "k"]]);
    }
  });

  test("also notifies sources not yet asked, in case this node loses the slot first", () => {
    const { node, store, told, advance } = makeCopy();
    store.merge(SLOT, entry({ version: version(3) }), at(1).wallMs);
    for (const id of ["b", "c"]) node(id).store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);

    advance(1);

    expect(told).toEqual(
      expect.arrayContaining([
        ["b", "k"],
        ["c", "k"],
      ]),
    );
  });

  test("notifies a source that lacks a local entry, unless the source purged it", () => {
    const lacking = makeCopy(COMPARISON);
    lacking.store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    const forgetful = makeCopy(COMPARISON);
    forgetful.store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    for (const id of ["b", "c"]) forgetful.node(id).store.raiseFloor(SLOT, version(1));

    lacking.advance(10);
    forgetful.advance(10);

    expect(lacking.told).toEqual([
      ["b", "k"],
      ["c", "k"],
    ]);
    expect(forgetful.told).toEqual([]);
  });

  test("keeps the previous entry over an abandoned attempt's version, and notifies its holder", () => {
    const { node, replica, replicate, store, told, advance } = makeCopy(COMPARISON);
    const operation = { opClient: 4, opSeq: 2 } as const;
    const done = entry({ ...operation, opAttempt: 2, version: version(1) });
    const dead = entry({ ...operation, opAttempt: 1, version: version(9) });
    replica.replicate(replicate({ entry: done }), "b" as MemberId, at(1));
    node("b").store.merge(SLOT, done, at(1).wallMs);
    node("c").store.merge(SLOT, dead, at(1).wallMs);

    advance(10);

    expect(store.peek(SLOT, "k")?.version).toBe(version(1));
    expect(told).toEqual([["c", "k"]]);
  });

  test("queries sources in sequence, so that no entry is sent twice", () => {
    const { copy, node, pulls, advance } = makeCopy();
    for (const id of ["b", "c"]) node(id).store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);

    advance(10);

    expect(copy).toMatchObject({ isDone: true, entriesReceived: 1 });
    expect(pulls.map(([to]) => to)).toEqual(["b", "c"]);
  });

  test("unreceived leaves out a slot that has yet to be compared with its second source", () => {
    const { copy, advance } = makeCopy();

    advance(10, ["c"]);

    expect([copy.unreceived, copy.remaining]).toEqual([0, 1]);
  });

  test("asks no more sources than needed", () => {
    const { done, pulls, advance } = makeCopy({ needed: () => 1 });

    advance(10);

    expect(done).toEqual([[SLOT, 1]]);
    expect(pulls.map(([to]) => to)).toEqual(["b"]);
  });

  test("transfers no entry when the slot's digests are equal", () => {
    const { node, store, copy, advance } = makeCopy();
    for (const one of [store, node("b").store, node("c").store]) one.merge(SLOT, entry(), at(1).wallMs);

    advance(10);

    expect(copy.isDone).toBe(true);
    expect(copy.entriesReceived).toBe(0);
  });

  test("finishes a slot when all sources have lost their data too", () => {
    const { node, done, advance } = makeCopy();
    forget(node("b"));
    forget(node("c"));

    advance(10);

    expect(done).toEqual([[SLOT, 0]]);
  });

  test("waits for an unreachable source until it is removed", () => {
    const { usable, gone, done, advance } = makeCopy();
    usable.delete("c");
    advance(10);
    expect(done).toEqual([]);

    gone.add("c");
    advance(200);

    expect(done).toEqual([[SLOT, 1]]);
  });

  test("needs one reply when it is told not to wait for unreachable sources", () => {
    const { usable, done, advance } = makeCopy(COMPARISON);
    usable.delete("b");
    usable.delete("c");
    advance(10);
    expect(done).toEqual([]);

    usable.add("b");
    advance(200);

    expect(done).toEqual([[SLOT, 1]]);
  });

  test.each(["did not answer", "was lost"])("asks a source again that %s", (why) => {
    const { copy, done, advance, pulls } = makeCopy();
    advance(10, ["c"]);
    expect(done).toEqual([]);

    if (why === "was lost") copy.memberLost("c" as MemberId, at(20));
    advance(why === "was lost" ? 200 : 2_100);
    advance(2_300);

    expect(done).toEqual([[SLOT, 2]]);
    expect(pulls.map(([to]) => to)).toEqual(["b", "c", "c"]);
  });

  test("pulls a slot again at once when a client waits for it, but not for each request", () => {
    const { node, copy, pulls, advance } = makeCopy({ isUrgent: () => true });
    Object.assign(node("c").slots, { isCopySource: () => false, isFilling: () => true });
    advance(10);
    advance(20);
    expect(pulls.map(([to]) => to)).toEqual(["b", "c"]);

    for (const ms of [30, 40]) {
      copy.demand(SLOT);
      advance(ms);
    }

    expect(pulls.map(([to]) => to)).toEqual(["b", "c", "c"]);
    expect(copy.deadline()).toBe(at(80).monoMs);
  });

  test("retries after a pause when a source replied for another ring", () => {
    const { node, done, advance } = makeCopy();
    const c = node("c");
    Object.assign(c.view, { ring: undefined });
    advance(10);
    expect(done).toEqual([]);

    Object.assign(c.view, { ring: c.ring });
    advance(20);
    expect(done).toEqual([]);
    advance(200);

    expect(done).toEqual([[SLOT, 2]]);
  });

  test("demand ends the pause of a source that replied for another ring", () => {
    const { node, copy, done, advance } = makeCopy({ isUrgent: () => true });
    const c = node("c");
    Object.assign(c.view, { ring: undefined });
    advance(10);
    Object.assign(c.view, { ring: c.ring });

    copy.demand(SLOT);
    advance(20);

    expect(done).toEqual([[SLOT, 2]]);
  });

  test("advance holds other slots back for urgent ones, but not for as long as their source stalls", () => {
    const lists = [..."bc"].map((id) => [id as MemberId]);
    const { done, advance } = makeCopy({
      slots: [0, 1] as Slot[],
      candidates: (slot) => lists[slot]!,
      isUrgent: (slot) => slot === 0,
    });

    advance(100, ["b"]);
    expect(done).toEqual([]);
    for (let ms = 200; ms <= 1_100; ms += 100) advance(ms, ["b"]);

    expect(done).toEqual([[1, 1]]);
  });

  test("copies a large slot in several replies, and looks for stale values in several steps", () => {
    const { node, store, done, pulls, advance } = makeCopy({ needed: () => 1 });
    forget(node("a"));
    const source = node("b").store;
    const keys = Array.from({ length: 9_000 }, (_, index) => `{k}${index}`);
    for (const key of keys) source.merge(SLOT, entry({ key, version: version(1) }), at(1).wallMs);
    source.raiseFloor(SLOT, version(2));
    store.merge(SLOT, entry({ key: "{k}forgotten", version: version(1) }), at(1).wallMs);

    advance(10);
    expect(done).toEqual([]);
    for (let ms = 11; ms < 20; ms++) advance(ms);

    expect(done).toEqual([[SLOT, 1]]);
    expect(pulls).toHaveLength(3);
    expect(store.count(SLOT)).toBe(9_000);
    expect(store.digest(SLOT)).toEqual(source.digest(SLOT));
  });

  test("advance resumes a large slot after a pull that timed out", () => {
    const { copy, node, outbox, received, store, advance } = makeCopy({ needed: () => 1 });
    for (let index = 0; index < 9_000; index++)
      node("b").store.merge(SLOT, entry({ key: `{k}${index}` }), at(1).wallMs);
    copy.advance(at(1));
    copy.pulled("b" as MemberId, answerPull(sent(outbox.take())[0]![1] as Pull, node("b"), "busy"), at(1));
    expect(sent(outbox.take())).toHaveLength(1);

    for (const ms of [3_000, 4_000]) advance(ms);

    expect([copy.isDone, store.count(SLOT), received.entriesTotal]).toEqual([true, 9_000, 9_000]);
  });

  test("stores copied entries even below the local purge floor", () => {
    const { node, store, advance } = makeCopy({ needed: () => 1 });
    node("b").store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    store.raiseFloor(SLOT, version(5));

    advance(10);

    expect(store.peek(SLOT, "k")?.version).toBe(version(1));
  });

  test("keeps a value that one source lacks below its floor, and asks that source why", () => {
    const { node, store, done, advance, queries } = makeCopy();
    for (const holder of [store, node("c").store])
      holder.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    node("b").store.raiseFloor(SLOT, version(5));

    advance(10);

    expect(queries).toEqual([["b", "k"]]);
    expect(done).toEqual([[SLOT, 2]]);
    expect(store.peek(SLOT, "k")?.version).toBe(version(1));
  });

  test("drops only entries whose tombstones the source may have purged", () => {
    const { node, store, advance } = makeCopy({ needed: () => 1 });
    forget(node("a"));
    const now = at(10);
    store.merge(SLOT, entry({ key: "{k}forgotten", version: version(1) }), now.wallMs);
    store.merge(SLOT, entry({ key: "{k}newer", version: version(5) }), now.wallMs);
    const deleted = { value: undefined, format: 0 } as const;
    store.merge(SLOT, entry({ key: "{k}deleted", version: version(7), ...deleted }), now.wallMs);
    node("b").store.raiseFloor(SLOT, version(3));

    advance(10);
    store.sweep(now.wallMs, 100);

    expect(store.peek(SLOT, "{k}forgotten")).toBeUndefined();
    expect(store.peek(SLOT, "{k}newer")?.version).toBe(version(5));
    // The tombstone must be kept for now. Dropping it would raise the slot's floor (the version below which
    // copies are rejected), and block the entries from the next replica.
    expect(store.peek(SLOT, "{k}deleted")).toMatchObject({ version: version(7), value: undefined });
    expect(store.floor(SLOT)).toBe(version(3));
  });

  test.each([
    ["a planned copy", { isPlanned: true }, 36],
    ["a restore", {}, 36],
    ["copies that agree", { isSame: true }, 36],
    ["a pre-copy with a source down", { kind: "preCopy" as const, isDown: true }, 36],
    ["a slot without a quorum", { isPlanned: true, isUrgent: () => true }, 0],
    ["an idle source", { isPlanned: true, isIdle: true }, 0],
  ])("pulled sets the pause after a reply that is 18 ms late for %s", (_, job, pauseMs) => {
    const slots = [...Array(5_000).keys()] as Slot[];
    const { copy, node, outbox, usable } = makeCopy({ ...job, slots, needed: () => 1 });
    if (!("isSame" in job)) fill(node("b"));
    if ("isDown" in job) usable.delete("c");
    for (let ms = 0; ms < 10; ms++) copy.pump(at(ms));

    for (const ms of [10, 38]) {
      const [, pull] = sent(outbox.take())[0]!;
      copy.pulled(
        "b" as MemberId,
        answerPull(pull as Pull, node("b"), "isIdle" in job ? "idle" : "busy"),
        at(ms),
      );
    }

    const isSent = sent(outbox.take()).length > 0;
    expect(isSent ? 0 : copy.deadline() - at(38).monoMs).toBe(pauseMs);
  });

  test("advance compares hundreds of slots in a pull, and fetches the one entry that only the second source has", () => {
    const { copy, node, store, pulls, advance } = makeCopy({ slots: allSlots() });
    node("c").store.merge(SLOT, entry({ version: version(2) }), at(1).wallMs);
    for (let ms = 0; ms < 32; ms++) copy.pump(at(ms));

    advance(32);

    expect(copy.isDone).toBe(true);
    expect(store.peek(SLOT, "k")?.version).toBe(version(2));
    expect(pulls.length).toBeLessThan((2 * allSlots().length) / 512);
  });

  test("advance passes a lost source's slots on in several steps", () => {
    const needed = vi.fn(() => 1);
    const { copy, usable } = makeCopy({ slots: allSlots(), needed });
    for (let ms = 0; ms < 32; ms++) copy.pump(at(ms));
    usable.delete("b");
    needed.mockClear();

    copy.advance(at(32));
    expect(needed.mock.calls.length).toBe(1_024);
    for (let step = 0; step < 30; step++) copy.pump(at(copy.deadline()));

    expect(needed.mock.calls.length).toBe(allSlots().length);
  });

  test("pulled pauses all sources after a late reply from a busy one", () => {
    const lists = [..."bc"].map((id) => [id as MemberId]);
    const slots = [...Array(500).keys()] as Slot[];
    const { copy, node, outbox } = makeCopy({ slots, candidates: (slot) => lists[slot % 2]! });
    copy.advance(at(0));
    const [first, other] = sent(outbox.take());
    const answer = ([to, pull]: typeof first & {}, ms: number) =>
      copy.pulled(to as MemberId, answerPull(pull as Pull, node(to), to === "b" ? "busy" : "idle"), at(ms));
    answer(first!, 2);
    const [second] = sent(outbox.take());

    answer(second!, 22);
    answer(other!, 22);

    expect(sent(outbox.take())).toEqual([]);
    expect(copy.deadline()).toBe(at(58).monoMs);
  });

  test("advance asks for the most slots that a pull can have if they have no quorum", () => {
    const { copy, outbox } = makeCopy({ slots: allSlots(), isUrgent: () => true });

    copy.advance(at(0));

    expect(sent(outbox.take()).map(([, pull]) => (pull as Pull).slots.length)).toEqual([1_024, 1_024]);
  });

  test("advance paces the slots with a quorum while a source stalls one without", () => {
    const lists = [..."bc"].map((id) => [id as MemberId]);
    const { pulls, advance } = makeCopy({
      slots: allSlots(),
      candidates: (slot) => lists[Math.sign(slot)]!,
      isUrgent: (slot) => slot === 0,
    });

    for (let ms = 100; ms <= 1_100; ms += 100) advance(ms, ["b", "c"]);

    expect(pulls.map(([to, { slots }]) => [to, slots.length])).toEqual([
      ["b", 1],
      ["c", 4],
    ]);
  });

  test.each([
    [1, "b"],
    [6, "bcd"],
  ])("advance with %i sources sends its first pulls to %s", (count, asked) => {
    const lists = [..."bcdefg"].map((id) => [id as MemberId]);
    const slots = [...Array(500).keys()] as Slot[];
    const { copy, outbox, usable } = makeCopy({ slots, candidates: (slot) => lists[slot % count]! });
    for (const id of lists.flat()) usable.add(id);

    copy.advance(at(0));

    expect(sent(outbox.take()).map(([to]) => to)).toEqual([...asked]);
  });

  test("pulled copies every kind of entry", () => {
    const { node, store, advance } = makeCopy({ needed: () => 1 });
    forget(node("a"));
    const source = node("b").store;
    const kinds = [
      { expiresAt: at(60_000).wallMs },
      { expiresAt: at(5).wallMs },
      { value: undefined },
      { value: new Uint8Array(0) },
      { value: new Uint8Array(300_000).fill(7) },
      { key: "{k}ü€😀" },
      { opClient: 2 ** 52, opSeq: 2 ** 52, opAttempt: 2 ** 31 },
    ];
    for (const [index, kind] of kinds.entries())
      source.merge(SLOT, entry({ key: `{k}${index}`, ...kind }), at(1).wallMs);
    const idle = vi.fn();
    store.listen({ purged() {}, used() {}, idle });

    advance(10);

    source.sweep(at(10).wallMs, 1_000);
    const start = positionOf(store, "");
    expect([...store.heads(SLOT, start)].map(({ format: _, ...head }) => head)).toEqual(
      [...source.heads(SLOT, start)].map(({ format: _, ...head }) => head),
    );
    expect(store.peek(SLOT, "{k}4")).toEqual(source.peek(SLOT, "{k}4"));
    expect(idle).not.toHaveBeenCalled();
  });

  test("pulled stores a tombstone for a value that only the source knows to be invalidated", () => {
    const { node, store, advance } = makeCopy({ needed: () => 1 });
    node("b").store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    node("b").store.invalidate({ tags: [], prefixes: [["k", version(2)]], taggedVersion: 0 });

    advance(10);

    expect(store.peek(SLOT, "k")).toMatchObject({ value: undefined });
  });

  test("pulled stores no new key below a promise, and leaves its slot unfinished", () => {
    const { node, store, promises, copy, advance } = makeCopy({ needed: () => 1 });
    forget(node("a"));
    node("b").store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    promises.make(SLOT, "k", { version: version(2), origin: 1 }, at(1).monoMs);

    advance(10);

    expect([store.peek(SLOT, "k"), copy.hasCopied(SLOT, "b" as MemberId)]).toEqual([undefined, false]);
  });

  test.each([
    [1, false],
    [2, true],
  ])("demand after %i requests moves a slot with a quorum ahead: %s", (requests, isAhead) => {
    const { copy, done, advance } = makeCopy({ slots: [...Array(2_000).keys()] as Slot[], isPlanned: true });

    for (let count = 0; count < requests; count++) copy.demand(1_999 as Slot);
    advance(1);

    expect(done.some(([slot]) => slot === 1_999)).toBe(isAhead);
  });

  test("demand gets a slot copied once, ahead of the slots that are not queued yet", () => {
    const slots = [...Array(8_000).keys()] as Slot[];
    const { copy, done, advance } = makeCopy({ slots, isUrgent: () => true });
    advance(1);

    copy.demand(7_999 as Slot);
    advance(2);
    expect(done).toContainEqual([7_999, 2]);
    expect(copy.isDone).toBe(false);
    for (const ms of [3, 4]) advance(ms);

    expect(done).toHaveLength(8_000);
  });

  test("copies a slot's eviction floor and cleared version from its source", () => {
    const { node, store, advance } = makeCopy({ needed: () => 1 });
    store.merge(SLOT, entry({ version: version(1) }), at(1).wallMs);
    node("b").store.clear(SLOT, version(4));

    advance(10);

    expect(store.clearedVersion(SLOT)).toBe(version(4));
    expect(store.peek(SLOT, "k")).toBeUndefined();
  });
});

describe("SlotCopyJob after a ring change", () => {
  const PLANNED = { isPlanned: true, slots: allSlots(), waitsForFilling: () => false };
  const pulledFrom = (pulls: readonly [string, Pull][], member: string) => [
    ...new Set(pulls.flatMap(([to, { slots }]) => (to === member ? slots : []))),
  ];
  const run = ({ advance }: ReturnType<typeof makeCopy>, untilMs = 100) => {
    for (let ms = 0; ms < untilMs; ms++) advance(ms);
  };

  test("advance pulls no slot when all sources hold what was pre-copied", () => {
    const made = makeCopy(PLANNED);
    for (const id of MEMBERS) fill(made.node(id));

    run(made);

    expect([made.pulls, made.done.length, made.copy.hasCopied(SLOT, "c" as MemberId)]).toEqual([
      [],
      16_384,
      true,
    ]);
  });

  test.each<[string, (source: ReturnType<typeof makeFixture>) => unknown]>([
    ["an entry", ({ store }) => store.merge(SLOT, entry({ version: version(2) }), at(2).wallMs)],
    ["a higher floor", ({ store }) => store.raiseFloor(SLOT, version(2))],
    ["a clear", ({ store }) => store.clear(SLOT, version(1))],
  ])("advance pulls only the group of a slot in which the second source has %s", (_, alter) => {
    const made = makeCopy(PLANNED);
    for (const id of MEMBERS) made.node(id).store.raiseFloor(SLOT, version(1));
    alter(made.node("c"));

    run(made);

    const stateOf = ({ store }: typeof made | ReturnType<typeof makeFixture>) => [
      store.digest(SLOT),
      store.floor(SLOT),
      store.clearedVersion(SLOT),
    ];
    expect(pulledFrom(made.pulls, "c").map((slot) => slot >> 3)).toEqual(Array(8).fill(SLOT >> 3));
    expect([made.copy.isDone, stateOf(made)]).toEqual([true, stateOf(made.node("c"))]);
  });

  test("advance does not count a source that holds the same but is not in sync", () => {
    const made = makeCopy({ ...PLANNED, slots: [SLOT] });
    forget(made.node("c"));

    run(made);

    expect(made.done).toEqual([[SLOT, 1]]);
  });

  test("advance inherits the floor of a slot that it does not pull", () => {
    const made = makeCopy({ ...PLANNED, slots: [SLOT] });
    forget(made.node("a"));
    for (const id of MEMBERS) made.node(id).store.raiseFloor(SLOT, version(1));

    run(made);

    expect([made.pulls, made.purges.inheritedFloor(SLOT)]).toEqual([[], version(1)]);
  });

  test("advance repeats the check, and finishes no slot, while the sources have another ring", () => {
    const made = makeCopy({ ...PLANNED, ringId: "0123456789abcdef" as RingId });
    const checked = vi.spyOn(made.copy, "checked");

    run(made);

    expect([made.done, made.pulls, checked.mock.calls.length]).toEqual([[], [], 8]);
  });

  test("advance pulls every slot from sources of the previous release", () => {
    const made = makeCopy({ ...PLANNED, slots: allSlots().slice(0, 100) });
    const checked = vi.spyOn(made.copy, "checked");
    made.change.protocol = PROTOCOL_MIN;

    run(made);

    expect([pulledFrom(made.pulls, "c").length, checked.mock.calls]).toEqual([100, []]);
  });

  test.each([
    ["digest check", PROTOCOL_MAX],
    ["pull", PROTOCOL_MIN],
  ])("pump asks the next source when a %s is unanswered for 150 ms", (_, protocol) => {
    const { copy, change, done, advance } = makeCopy({
      ...PLANNED,
      slots: [SLOT],
      needed: () => 1,
      enough: () => 1,
    });
    change.protocol = protocol;
    advance(0, ["b"]);
    advance(149, ["b"]);
    expect([done, copy.deadline()]).toEqual([[], 150]);

    advance(150, ["b"]);

    expect(done).toEqual([[SLOT, 1]]);
  });

  test("pump waits for the digest checks, and pulls nothing, when several sources are late", () => {
    const candidates = [..."bcd"] as MemberId[];
    const { usable, pulls, advance } = makeCopy({
      ...PLANNED,
      candidates: () => candidates,
      needed: () => 1,
    });
    usable.add("d");

    for (let ms = 0; ms < 1_000; ms += 50) advance(ms, candidates);

    expect(pulls).toEqual([]);
  });

  test.each(["was unanswered", "lost its link"])(
    "advance repeats a digest check that %s, and pulls nothing",
    (why) => {
      const { copy, pulls, done, advance } = makeCopy({ ...PLANNED, slots: [SLOT] });
      advance(0, ["c"]);

      if (why === "lost its link") copy.memberLost("c" as MemberId, at(10));
      advance(why === "lost its link" ? 110 : 2_000);
      advance(2_001);

      expect([pulls, done]).toEqual([[], [[SLOT, 2]]]);
    },
  );

  test("advance pulls from a source that has left its digest check unanswered for 10 s", () => {
    const { pulls, advance } = makeCopy({ ...PLANNED, slots: [SLOT] });
    for (let ms = 0; ms < 10_000; ms += 500) advance(ms, ["c"]);
    expect(pulls).toEqual([]);

    advance(10_000, ["c"]);

    expect(pulls.map(([to]) => to)).toContain("b");
  });

  test("pump finishes a slot whose only source takes 400 ms for each reply", () => {
    const only = ["b" as MemberId];
    const made = makeCopy({ ...PLANNED, slots: [SLOT], candidates: () => only, needed: () => 1 });
    const { copy, change, node, outbox } = made;
    change.protocol = PROTOCOL_MIN;
    const due = new Map<number, Pull>();

    for (let ms = 0; ms < 2_000; ms += 50) {
      const pull = due.get(ms);
      if (pull !== undefined) copy.pulled(only[0]!, answerPull(pull, node("b"), "idle"), at(ms));
      copy.advance(at(ms));
      for (const [, message] of sent(outbox.take())) due.set(ms + 400, message as Pull);
    }

    expect(copy.isDone).toBe(true);
  });
});

test.each([
  [255, 1],
  [256, 1],
  [600, 1],
  [40, 100_000],
])("answerPull keeps a reply within its limits for slots of %i values of %i bytes", (count, size) => {
  const source = makeFixture(hashes);
  const slots = [1, 2, 3] as Slot[];
  const value = new Uint8Array(size);
  for (const slot of slots)
    for (let index = 0; index < count; index++)
      source.store.merge(slot, entry({ key: `${slot}:${index}`, value }), at(1).wallMs);
  const pull = {
    kind: "pull",
    id: 1,
    ringId: source.ring.id,
    isPreCopy: true,
    slots,
    digests: [],
    after: "",
  } as const;

  const entries = unpackEntries(answerPull(pull, source, "busy").records);

  expect(entries.length).toBeGreaterThan(0);
  expect(entries.length).toBeLessThanOrEqual(Math.min(PULLED_RECORDS_MAX, 2 ** 20 / size));
});
