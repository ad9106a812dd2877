// Tests how one node (`a`) schedules the copying of missing slot data from real replicas.

import { beforeAll, describe, expect, test, vi } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { PROTOCOL_MIN } from "../../../../src/core/messages/protocol.ts";
import type { DigestQuery, Pull, PullLoaded } from "../../../../src/core/messages/replicas.ts";
import { CopyScheduler } from "../../../../src/core/repair/copy-scheduler.ts";
import { answerDigestQuery } from "../../../../src/core/repair/digest-check.ts";
import { answerPull } from "../../../../src/core/repair/pull-handler.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { replicaSlots } from "../../../../src/core/ring/ring-diff.ts";
import { PROMISE_MS } from "../../../../src/core/shared/failover-timing.ts";
import { prepareChange, preparedOver, recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, SELF, sent, version } from "../fixture.ts";

const SLOT = slotOfKey("k");
const MEMBERS = ["a", "b", "c"];
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

type Question = DigestQuery | Pull | PullLoaded;

function makeScheduler(startedMs = Number.NEGATIVE_INFINITY, keepsSnapshots = false) {
  const nodes = new Map(
    [...MEMBERS, "d"].map((id) => [id, makeFixture(hashes, MEMBERS, { self: id as MemberId })]),
  );
  const a = nodes.get("a")!;
  const copyScheduler = new CopyScheduler({
    ...a,
    leftGraceMs: 6_000,
    startedMs,
    keepsSnapshots,
    load: () => "idle",
    lags: () => {},
    isDead: () => false,
    copied: () => {},
  });
  const held: [string, Question][] = [];
  let nowMs = 0;
  const answer = (to: string, question: Question) => {
    const [from, source] = [to as MemberId, { ...nodes.get(to)!, offersLoaded: () => true }];
    if (question.kind === "digestQuery")
      copyScheduler.checked(from, answerDigestQuery(question, source), at(nowMs));
    else copyScheduler.pulled(from, answerPull(question, source, "idle"), at(nowMs));
  };
  const deliver = (isHeld: (to: string) => boolean) => {
    for (let batch = sent(a.outbox.take()); batch.length > 0; batch = sent(a.outbox.take())) {
      for (const [to, message] of batch) {
        if (message.kind !== "pull" && message.kind !== "pullLoaded" && message.kind !== "digestQuery")
          continue;
        if (isHeld(to)) held.push([to, message]);
        else answer(to, message);
      }
    }
  };
  /** Runs rounds of 100 ms: a given number of them, or one round that holds back the selected messages. */
  const run = (rounds: number | ((to: string) => boolean) = 1) => {
    const isHeld = typeof rounds === "number" ? () => false : rounds;
    for (let round = 0; round < (typeof rounds === "number" ? rounds : 1); round++) {
      nowMs += 100;
      if (a.slots.repairCount + a.slots.warmingCount > 0) copyScheduler.wake(at(nowMs));
      copyScheduler.tick(at(nowMs));
      deliver(isHeld);
      // A job takes many short steps to queue all its slots.
      for (
        let stepMs = nowMs + 1;
        copyScheduler.deadline() <= at(stepMs).monoMs && stepMs < nowMs + 100;
        stepMs++
      ) {
        copyScheduler.tick(at(stepMs));
        deliver(isHeld);
      }
    }
  };
  const release = () => {
    for (const [to, pull] of held.splice(0)) answer(to, pull);
    deliver(() => false);
  };
  return { ...a, copyScheduler, run, release, node: (id: string) => nodes.get(id)!, now: () => at(nowMs) };
}

type Node = Pick<ReturnType<typeof makeFixture>, "slots" | "ring" | "view">;

/** The node has forgotten its slots, as after a restart. */
function lose({ slots, ring, view }: Node): void {
  slots.reset();
  slots.adopt(ring, view.self, false);
}

/** Simulates a ring change that has assigned the node its slots, before it has copied their data. */
function gain({ slots, ring, view }: Node): void {
  slots.reset();
  slots.adopt(ring, view.self, false, true);
}

/** Marks all of the node's slots as in sync. */
function settle({ slots, ring, view }: Node): void {
  for (const slot of replicaSlots(ring, view.self)) slots.settle(slot, 0);
}

function ringOf(members: readonly string[]): Ring {
  const places = members.map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
  return Ring.build(places, ringParameters(3), hashes);
}

describe("CopyScheduler", () => {
  test("counts a warming slot in quorums once it is copied", () => {
    const { copyScheduler, slots, ring, store, node, run, now } = makeScheduler();
    slots.reset();
    slots.adopt(ring, SELF, false);
    node("b").store.merge(SLOT, entry(), now().wallMs);

    copyScheduler.restart(undefined, now());
    run();

    expect(slots.warmingCount).toBe(0);
    expect(store.peek(SLOT, "k")).toBeDefined();
    expect(copyScheduler.deadline()).toBe(Number.POSITIVE_INFINITY);
  });

  test("copies only what its snapshot lacks", () => {
    const { copyScheduler, slots, ring, view, store, received, node, run, now } = makeScheduler(
      Number.NEGATIVE_INFINITY,
      true,
    );
    const old = Array.from({ length: 50 }, (_, index) => entry({ key: `{k}${index}` }));
    const news = entry({ key: "{k}new", version: version(20) });
    const { wallMs } = now();
    for (const each of old) store.merge(SLOT, each, wallMs);
    for (const id of ["b", "c"]) for (const each of [...old, news]) node(id).store.merge(SLOT, each, wallMs);
    lose({ slots, ring, view });

    copyScheduler.restart(undefined, now());
    run();

    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.digest(SLOT)).toEqual(node("b").store.digest(SLOT));
    expect(received.entriesTotal).toBe(1);
  });

  test("merges snapshots by newest version when no replica is in sync", () => {
    const { copyScheduler, slots, ring, view, store, node, run, now } = makeScheduler(
      Number.NEGATIVE_INFINITY,
      true,
    );
    const { wallMs } = now();
    store.merge(SLOT, entry(), wallMs);
    store.merge(SLOT, entry({ key: "{k}own" }), wallMs);
    node("b").store.merge(SLOT, entry({ version: version(5), value: undefined }), wallMs);
    node("c").store.merge(SLOT, entry({ key: "{k}c" }), wallMs);
    for (const each of [{ slots, ring, view }, node("b"), node("c")]) lose(each);

    copyScheduler.restart(undefined, now());
    run();

    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")?.value).toBeUndefined();
    expect(["{k}own", "{k}c"].map((key) => store.head(SLOT, key)?.size)).toEqual([1, 1]);
  });

  test("is not in sync until it has the entry that a prepared transaction blocks", () => {
    const { copyScheduler, slots, ring, view, store, transactions, node, run, now } = makeScheduler();
    const { wallMs } = now();
    const record = recordKeyOf("t1");
    const item = { key: "k", value: new Uint8Array([1]), format: 2, expiresAt: 0 } as const;
    const change = { ...item, condition: "none", ifVersion: 0, isRead: false } as const;
    const { value } = prepareChange(change, record, wallMs);
    const prepared = { ...preparedOver(value, undefined), version: version(3) };
    store.merge(SLOT, entry(prepared), wallMs);
    for (const id of ["b", "c"]) node(id).store.merge(SLOT, entry({ version: version(10) }), wallMs);
    lose({ slots, ring, view });

    copyScheduler.restart(undefined, now());
    run(20);
    expect(slots.isInSync(SLOT)).toBe(false);

    transactions.settle({ record, isCommitted: false, keys: ["k"] }, now());
    run(20);

    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.head(SLOT, "k")?.version).toBe(version(10));
  });

  test("copies nothing before the clock skew is measured", () => {
    const { change, slots, store, node, run, now } = makeScheduler();
    lose({ slots, ring: node("a").ring, view: node("a").view });
    node("b").store.merge(SLOT, entry(), now().wallMs);
    change.isTimeKnown = false;
    run(3);
    expect(slots.isWarming(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeUndefined();

    change.isTimeKnown = true;
    run();

    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("copies nothing while its Paxos promises from before the restart may be valid", () => {
    const { copyScheduler, slots, ring, view, store, node, run, now } = makeScheduler(0);
    for (const id of ["b", "c"]) node(id).store.merge(SLOT, entry(), now().wallMs);
    lose({ slots, ring, view });
    copyScheduler.restart(undefined, now());

    run(PROMISE_MS / 100 - 1);
    const heldBefore = store.head(SLOT, "k");
    run(2);

    expect(heldBefore).toBeUndefined();
    expect(store.head(SLOT, "k")).toBeDefined();
    expect(slots.isInSync(SLOT)).toBe(true);
  });

  test("repairs a flagged slot from all reachable replicas", () => {
    const { slots, store, node, run, now } = makeScheduler();
    node("c").store.merge(SLOT, entry(), now().wallMs);
    slots.flagForRepair(SLOT);

    run();

    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("repairs a flagged slot from its previous replicas when the others have just gained it", () => {
    const { copyScheduler, ring, slots, store, usable, change, node, run, now } = makeScheduler();
    const previous = ringOf(["a", "d"]);
    for (const id of ["b", "c"]) gain(node(id));
    const former = node("d");
    former.slots.adopt(previous, "d" as MemberId, true);
    former.slots.adopt(ring, "d" as MemberId, false);
    former.store.merge(SLOT, entry(), now().wallMs);
    usable.add("d");
    change.isSettled = false;
    slots.flagForRepair(SLOT);

    copyScheduler.restart(previous, now());
    run();

    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("retries a repair while the new replicas lack the slot and the previous ones are unreachable", () => {
    const { copyScheduler, slots, store, change, node, run, now } = makeScheduler();
    for (const id of ["b", "c"]) gain(node(id));
    change.isSettled = false;
    slots.flagForRepair(SLOT);

    copyScheduler.restart(ringOf(["a", "d"]), now());
    run();
    expect(slots.canServeAlone(SLOT)).toBe(false);
    node("b").store.merge(SLOT, entry(), now().wallMs);
    settle(node("b"));
    run(20);

    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("waits for unreachable replicas to repair a slot when the reachable ones have lost their data", () => {
    const { slots, store, usable, node, run, now } = makeScheduler();
    lose(node("b"));
    usable.delete("c");
    node("c").store.merge(SLOT, entry(), now().wallMs);
    slots.flagForRepair(SLOT);
    run(20);
    expect(slots.canServeAlone(SLOT)).toBe(false);

    usable.add("c");
    run(20);

    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("repairs a newly flagged slot while the repair of others is blocked", () => {
    const { slots, usable, node, run } = makeScheduler();
    const other = slotOfKey("another");
    lose(node("b"));
    node("b").slots.settle(other, 0);
    usable.delete("c");
    slots.flagForRepair(SLOT);
    run(5);

    slots.flagForRepair(other);
    run(20);

    expect(slots.canServeAlone(other)).toBe(true);
    expect(slots.canServeAlone(SLOT)).toBe(false);
  });

  test("compares a slot again when it was flagged after a source had been asked", () => {
    const { slots, store, node, run, release, now } = makeScheduler();
    slots.flagForRepair(SLOT);
    run((to) => to === "c");
    // After b has answered the comparison, it stores a write that this node misses.
    node("b").store.merge(SLOT, entry({ version: version(5) }), now().wallMs);
    slots.flagForRepair(SLOT);

    release();
    expect(slots.canServeAlone(SLOT)).toBe(false);
    run();
    run();

    expect(store.peek(SLOT, "k")?.version).toBe(version(5));
    expect(slots.canServeAlone(SLOT)).toBe(true);
  });

  test("compares a slot that was flagged for repair during its copy", () => {
    const { copyScheduler, slots, ring, node, run, release, store, now } = makeScheduler();
    slots.reset();
    slots.adopt(ring, SELF, false);
    copyScheduler.restart(undefined, now());
    run((to) => to === "c");
    node("b").store.merge(SLOT, entry({ version: version(5) }), now().wallMs);
    slots.flagForRepair(SLOT);

    release();
    run();
    run();

    expect(slots.canServeAlone(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")?.version).toBe(version(5));
  });

  test("waits after a restart for a new replica that is still copying the slot", () => {
    const { copyScheduler, slots, store, node, run, now } = makeScheduler();
    // Node a knows no previous ring, so it cannot tell from which nodes c is copying.
    gain(node("c"));
    lose(node("a"));
    copyScheduler.restart(undefined, now());
    run(20);
    expect(slots.isInSync(SLOT)).toBe(false);

    node("c").store.merge(SLOT, entry(), now().wallMs);
    settle(node("c"));
    run(20);

    expect(slots.warmingCount).toBe(0);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("waits a limited time for an unreachable replica that has left, unless the other sources suffice", () => {
    const { copyScheduler, slots, ring, usable, gone, left, node, run, now } = makeScheduler();
    lose(node("c"));
    usable.delete("d");
    gone.add("d");
    left.add("d");
    slots.reset();
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(ringOf(["b", "c", "d"]), now());

    run(50);
    expect(slots.isInSync(SLOT)).toBe(false);
    run(12);
    expect(slots.isInSync(SLOT)).toBe(true);

    settle(node("c"));
    slots.reset();
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(ringOf(["b", "c", "d"]), now());
    run(5);
    expect(slots.isInSync(SLOT)).toBe(true);
  });

  test("copies a gained slot from its former replicas even after a second ring change", () => {
    const { copyScheduler, slots, ring, store, usable, node, run, now } = makeScheduler();
    const first = ringOf(["b", "d"]);
    for (const id of ["b", "c"]) gain(node(id));
    const former = node("d");
    former.slots.adopt(first, "d" as MemberId, true);
    former.slots.adopt(ring, "d" as MemberId, false);
    former.store.merge(SLOT, entry(), now().wallMs);
    slots.reset();
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(first, now());
    copyScheduler.restart(ring, now());
    run(20);
    expect(slots.isInSync(SLOT)).toBe(false);

    usable.add("d");
    run(20);

    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();
  });

  test("waits for the replicas of both earlier rings when the previous ring never settled", () => {
    const { copyScheduler, slots, ring, store, usable, change, node, run, now } = makeScheduler();
    const [first, second] = [ringOf(["b", "d"]), ringOf(["b", "c"])];
    gain(node("c"));
    const former = node("d");
    former.slots.adopt(first, "d" as MemberId, true);
    former.slots.adopt(second, "d" as MemberId, false);
    former.store.merge(SLOT, entry(), now().wallMs);
    slots.reset();
    change.isSettled = false;
    copyScheduler.restart(first, now());
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(second, now());
    run(20);
    expect(slots.isInSync(SLOT)).toBe(false);

    usable.delete("b");
    usable.add("d");
    run(40);
    expect(slots.isInSync(SLOT)).toBe(true);
    expect(store.peek(SLOT, "k")).toBeDefined();

    // A write that was acknowledged since then may exist only on b.
    settle(node("c"));
    slots.reset();
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(second, now());
    run(40);
    expect(slots.isInSync(SLOT)).toBe(false);
  });

  test("does not wait for members that gained or lost the slot in the same ring change", () => {
    const { copyScheduler, slots, ring, node, run, now } = makeScheduler();
    lose(node("b"));
    gain(node("c"));
    slots.reset();
    slots.adopt(ring, SELF, false, true);
    copyScheduler.restart(ringOf(["b"]), now());

    run(20);

    expect(slots.warmingCount).toBe(0);
  });

  test.each([
    [4, "no replica is lost", undefined],
    [1_024, "a replica is lost before the copy", 0],
    [1_024, "a replica is lost during the copy", 1],
  ])("advance pulls %i slots at once after a ring change if %s", (count, _, lostAt) => {
    const { copyScheduler, slots, ring, view, usable, change, outbox, now } = makeScheduler();
    change.protocol = PROTOCOL_MIN;
    gain({ slots, ring, view });
    if (lostAt === 0) usable.delete("b");
    copyScheduler.restart(ringOf(["b", "c", "d"]), now());

    if (lostAt === 1) usable.delete("b");
    copyScheduler.advance(at(1));

    const pulled = sent(outbox.take()).map(([, pull]) => (pull as Pull).slots.length);
    expect(Math.max(...pulled)).toBe(count);
  });

  test("advance compares flagged slots only after half a second while a new ring has not settled", () => {
    const { slots, run } = makeScheduler();
    slots.adoptedMs = 0;
    slots.flagForRepair(SLOT);

    run(4);
    expect(slots.needsRepair(SLOT)).toBe(true);
    run(1);

    expect(slots.needsRepair(SLOT)).toBe(false);
  });

  test("pre-copies a planned ring, and then reports it as preparedRingId", () => {
    const { copyScheduler, usable, run, now, node, store } = makeScheduler();
    node("b").store.merge(SLOT, entry(), now().wallMs);
    const target = Ring.build(
      MEMBERS.map((id) => ({ id: id as MemberId, weight: 2, zone: "" })),
      ringParameters(3),
      hashes,
    );

    copyScheduler.preCopy(target, now());
    run();

    // The node is already in sync for all its slots in the target ring, so there is nothing to copy.
    expect(copyScheduler.preCopiedRingId).toBe(target.id);
    expect(store.peek(SLOT, "k")).toBeUndefined();
    expect(usable.size).toBe(3);
  });

  test("pre-copies a planned ring once when the plan is announced repeatedly", () => {
    const { copyScheduler, slots, outbox, now } = makeScheduler();
    slots.reset();
    const plan = () => copyScheduler.preCopy(ringOf(["a", "b"]), now());
    plan();
    expect(sent(outbox.take()).length).toBeGreaterThan(0);

    plan();

    expect(sent(outbox.take())).toEqual([]);
  });

  test.each(["d", "de"])("preCopy asks one source for each slot if the planned ring adds %s", (added) => {
    const { copyScheduler, slots, outbox, run, now } = makeScheduler();
    const peer = vi.spyOn(outbox, "peer");
    const planned = ringOf([...MEMBERS, ...added]);
    slots.reset();

    copyScheduler.preCopy(planned, now());
    run(2);

    const asked = peer.mock.calls.flatMap(([, message]) => (message.kind === "pull" ? message.slots : []));
    expect(asked.length).toBe(planned.slotsReplicatedBy("a" as MemberId));
  });

  test("preCopy pulls nothing for a new plan whose slots it has copied for the last one", () => {
    const { copyScheduler, slots, outbox, run, now } = makeScheduler();
    slots.reset();
    copyScheduler.preCopy(ringOf(["a", "b"]), now());
    run();
    const next = ringOf(["a", "c"]);

    copyScheduler.preCopy(next, now());

    expect([copyScheduler.preCopiedRingId, sent(outbox.take())]).toEqual([next.id, []]);
  });

  test("omits a slot from the pre-copy while it is warming under the current ring", () => {
    const { copyScheduler, slots, ring, outbox, now } = makeScheduler();
    slots.reset();
    slots.adopt(ring, SELF, false);
    const target = Ring.build(
      MEMBERS.map((id) => ({ id: id as MemberId, weight: 2, zone: "" })),
      ringParameters(3),
      hashes,
    );

    copyScheduler.preCopy(target, now());

    const pulls = sent(outbox.take()).flatMap(([, message]) => (message.kind === "pull" ? [message] : []));
    expect(pulls.filter(({ isPreCopy }) => isPreCopy)).toEqual([]);
    expect(copyScheduler.preCopyProgress?.slotsTotal).toBe(0);
  });
});
