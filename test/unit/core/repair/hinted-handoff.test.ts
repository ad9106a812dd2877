import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Decide } from "../../../../src/core/messages/replicas.ts";
import { NO_OPERATION } from "../../../../src/core/replica/deduplication-table.ts";
import { BATCH_SEQ_MIN } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, sent, version } from "../fixture.ts";

const TARGET = "b" as MemberId;
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function withHints(keys: readonly string[]) {
  const fixture = makeFixture(hashes);
  fixture.usable.delete(TARGET);
  for (const key of keys) {
    fixture.store.merge(slotOfKey(key), entry({ key }), at(0).wallMs);
    fixture.hints.add(TARGET, { key, slot: slotOfKey(key) }, at(0));
  }
  fixture.outbox.take();
  return fixture;
}

describe("HintedHandoff", () => {
  test("replays the newest version of a key once the target is back", () => {
    const { hints, store, usable, outbox } = withHints(["k"]);
    store.merge(slotOfKey("k"), entry({ version: version(3) }), at(3).wallMs);
    hints.add(TARGET, { key: "k", slot: slotOfKey("k") }, at(3));
    hints.replay(at(10));
    expect(sent(outbox.take())).toEqual([]);

    usable.add(TARGET);
    hints.replay(at(20));

    const messages = sent(outbox.take());
    expect(messages).toHaveLength(1);
    expect(messages[0]).toMatchObject([
      TARGET,
      { kind: "replicate", purpose: "hint", entry: { version: version(3) } },
    ]);
  });

  test("replicated starts a read repair when the target has a later attempt of the hinted write", () => {
    const { hints, usable, outbox, repaired } = withHints(["k"]);
    usable.add(TARGET);
    hints.replay(at(20));
    const { id } = sent(outbox.take())[0]![1] as { id: number };

    hints.replicated(
      TARGET,
      { kind: "replicated", id, status: "fenced", isInSync: true, heldVersion: 0 },
      at(21),
    );

    expect(repaired).toEqual(["k"]);
  });

  test("replay also sends the key to a replica that was added since the write", () => {
    const { hints, view, usable, outbox } = withHints(["k"]);
    Object.assign(view, { ring: makeFixture(hashes, ["a", "b", "d"]).ring });
    usable.add(TARGET).add("d");

    hints.replay(at(20));

    expect(sent(outbox.take())).toMatchObject([
      [TARGET, { entry: { key: "k" } }],
      ["d", { entry: { key: "k" } }],
    ]);
  });

  test("sends the operation IDs of a batched version, so that the target recognises their retries", () => {
    const { hints, usable, outbox, acceptor, store } = withHints([]);
    const operations = [1, 2].map((opSeq) => ({ opClient: 7, opSeq, attempt: 1, number: opSeq }));
    const written = entry({ key: "k", version: version(2), opClient: 9, opSeq: BATCH_SEQ_MIN + 1 });
    const decided = { kind: "decide", id: 1, entry: written, basis: "promised", notAfter: 0 } as const;
    const base = { baseVersion: 0, baseOrigin: 0, hadValue: false };
    const target = makeFixture(hashes);
    acceptor.decide({ ...decided, ...base, ringId: target.ring.id, operations }, "a" as MemberId, at(1));
    usable.delete(TARGET);
    hints.add(TARGET, { key: "k", slot: slotOfKey("k") }, at(2));
    usable.add(TARGET);
    outbox.take();

    hints.replay(at(20));
    const [, message] = sent(outbox.take())[0]!;
    hints.sendOperationList(TARGET, store.peek(slotOfKey("k"), "k")!, at(0));
    const [, again] = sent(outbox.take())[0]!;
    target.acceptor.decide(message as Decide, "b" as MemberId, at(21));

    expect(target.store.peek(slotOfKey("k"), "k")?.version).toBe(store.peek(slotOfKey("k"), "k")?.version);
    expect(operations.map(({ opSeq }) => target.operations.find(7, opSeq).number)).toEqual([1, 2]);
    expect(again).toEqual({ ...message, id: expect.any(Number) as number });
  });

  test("keeps four messages in flight while clients are waiting, and sends the rest afterwards", () => {
    const { hints, usable, outbox, busy } = withHints(["k1", "k2", "k3", "k4", "k5"]);
    usable.add(TARGET);

    busy.isBusy = true;
    hints.replay(at(20));
    expect(sent(outbox.take())).toHaveLength(4);
    busy.isBusy = false;
    hints.replay(at(30));

    expect(sent(outbox.take())).toHaveLength(1);
  });

  test("drops a hint only after the target acknowledges it", () => {
    const { hints, usable, outbox } = withHints(["k"]);
    usable.add(TARGET);
    hints.replay(at(20));
    const [, message] = sent(outbox.take())[0]!;
    const id = (message as { id: number }).id;
    expect(hints.drain(TARGET).isDrained).toBe(false);

    hints.replicated(
      TARGET,
      { kind: "replicated", id, status: "stored", isInSync: true, heldVersion: 0 },
      at(21),
    );

    expect(hints.drain(TARGET)).toEqual({ isDrained: true, slots: [] });
    expect(hints.count).toBe(0);
    expect(hints.bytes).toBe(0);
  });

  test("resends a hint when the target missed another write while the hint was in flight", () => {
    const { hints, store, usable, outbox } = withHints(["k"]);
    usable.add(TARGET);
    hints.replay(at(20));
    const [, message] = sent(outbox.take())[0]!;
    const id = (message as { id: number }).id;
    store.merge(slotOfKey("k"), entry({ version: version(3) }), at(20).wallMs);
    hints.add(TARGET, { key: "k", slot: slotOfKey("k"), version: version(3) }, at(20));

    const stored = { kind: "replicated", id, status: "stored", isInSync: true, heldVersion: 0 } as const;
    hints.replicated(TARGET, stored, at(21));

    expect(sent(outbox.take())).toMatchObject([[TARGET, { entry: { version: version(3) } }]]);
    expect(hints.count).toBe(1);
  });

  test("answerCatchUp reports a request as drained although its key and others are written meanwhile", () => {
    const { hints, store, usable, outbox } = withHints(["k"]);
    usable.add(TARGET);
    expect(hints.answerCatchUp(TARGET, 1, at(20))).toMatchObject({ isDrained: false });
    hints.replay(at(20));
    const { id } = sent(outbox.take())[0]![1] as { id: number };
    for (const key of ["k", "later"])
      store.merge(slotOfKey(key), entry({ key, version: version(3) }), at(21).wallMs);
    hints.add(TARGET, { key: "later", slot: slotOfKey("later") }, at(21));

    hints.replicated(
      TARGET,
      { kind: "replicated", id, status: "stored", isInSync: true, heldVersion: 0 },
      at(22),
    );

    expect(hints.answerCatchUp(TARGET, 2, at(70))).toMatchObject({ id: 1, isDrained: true });
    expect(hints.answerCatchUp(TARGET, 3, at(120))).toMatchObject({ id: 3, isDrained: false });
  });

  test("resends unacknowledged hints", () => {
    const { hints, usable, outbox } = withHints(["k"]);
    usable.add(TARGET);
    hints.replay(at(20));
    outbox.take();

    hints.replay(at(500));
    expect(sent(outbox.take())).toEqual([]);
    hints.replay(at(1_500));

    expect(sent(outbox.take())).toHaveLength(1);
  });

  test("add flags the slot for repair instead of storing a hint at the limit", () => {
    const keys = ["1", "2", "3", "4", "5", "6", "7"];
    const { hints } = withHints(keys);

    expect(hints.count).toBe(5);
    expect(hints.drain(TARGET).slots).toEqual([slotOfKey("6"), slotOfKey("7")].sort((a, b) => a - b));
  });

  test("reserves store memory for hints, flags the slot when there is none, and releases it on expiry", () => {
    const fixture = makeFixture(hashes);
    const reserved: number[] = [];
    fixture.store.reserve = (bytes) => {
      if (bytes > 1_000) return false;
      reserved.push(bytes);
      return true;
    };
    for (const key of ["1", "2", "3", "4"]) {
      fixture.store.merge(slotOfKey(key), entry({ key }), at(0).wallMs);
      fixture.hints.add(TARGET, { key, slot: slotOfKey(key) }, at(0));
    }

    expect(fixture.hints.count).toBe(3);
    expect(reserved.at(-1)).toBe(fixture.hints.bytes);
    expect(fixture.hints.drain(TARGET).slots).toEqual([slotOfKey("4")]);
    fixture.hints.replay(at(600_001));
    expect(reserved.at(-1)).toBe(0);
  });

  test("add keeps one hint for a key that is written repeatedly", () => {
    const { hints, outbox } = withHints(["k"]);
    const { bytes } = hints;

    for (let ms = 1; ms < 10; ms++) hints.add(TARGET, { key: "k", slot: slotOfKey("k") }, at(ms));

    expect(hints.count).toBe(1);
    expect(hints.bytes).toBe(bytes);
    expect(outbox.take()).toEqual([]);
  });

  test("replay replaces an expired hint with a repair of its slot", () => {
    const { hints } = withHints(["k"]);

    hints.replay(at(600_001));

    expect(hints.count).toBe(0);
    expect(hints.drain(TARGET)).toEqual({ isDrained: true, slots: [slotOfKey("k")] });
  });

  test("replay replaces a hint with a repair of its slot when the key is no longer stored", () => {
    const { hints, store, usable } = withHints(["k"]);
    store.drop(slotOfKey("k"));
    store.raiseFloor(slotOfKey("k"), version(3));
    usable.add(TARGET);

    hints.replay(at(20));

    expect(hints.count).toBe(0);
    expect(hints.drain(TARGET)).toEqual({ isDrained: true, slots: [slotOfKey("k")] });
  });

  test("notifies the target again when it misses another write in a reported slot", () => {
    const { hints, usable, outbox } = withHints(["1", "2", "3", "4", "5", "6"]);
    const slot = slotOfKey("6");
    usable.add(TARGET);
    hints.replay(at(10));
    expect(sent(outbox.take())).toContainEqual([TARGET, expect.objectContaining({ slots: [slot] })]);

    usable.delete(TARGET);
    hints.add(TARGET, { key: "6", slot }, at(599_000));
    hints.replay(at(600_100));

    expect(hints.drain(TARGET).slots).toContain(slot);
  });

  test("keeps a handoff pending when the target misses a write after a repair request, and repeats the request", () => {
    const { hints, usable, outbox } = withHints([]);
    const slot = slotOfKey("k");
    const told = () => sent(outbox.take()).filter(([, { kind }]) => kind === "catchUpReply").length;
    usable.add(TARGET);
    hints.addSlot(TARGET, slot, at(10));
    hints.replay(at(20));
    expect([told(), hints.isHandedOver(TARGET)]).toEqual([1, true]);

    hints.add(TARGET, { key: "k", slot }, at(30));
    hints.replay(at(40));
    expect([told(), hints.isHandedOver(TARGET)]).toEqual([0, false]);
    hints.replay(at(1_020));

    expect([told(), hints.isHandedOver(TARGET)]).toEqual([1, true]);
  });

  test("drops the hints for a removed member", () => {
    const { hints, gone, outbox } = withHints(["k"]);
    gone.add(TARGET);

    hints.replay(at(100));

    expect(hints.count).toBe(0);
    expect(outbox.take()).toContainEqual({
      kind: "event",
      event: { type: "hintsDropped", target: TARGET, count: 1, reason: "gone" },
    });
  });

  test("passes a clear on to the other replicas when its coordinator is no replica", () => {
    const { hints, outbox } = makeFixture(hashes);
    const slot = slotOfKey("k");

    hints.keepClears("d" as MemberId, [slot], version(1));
    hints.replay(at(10));

    const told = sent(outbox.take());
    expect(told.map(([to]) => to).sort()).toEqual(["b", "c"]);
    for (const [, message] of told)
      expect(message).toMatchObject({ kind: "clearReplica", slots: [slot], version: version(1) });
  });

  test("stores no hint for a clear whose coordinator is a replica", () => {
    const { hints } = makeFixture(hashes);

    hints.keepClears(TARGET, [slotOfKey("k")], version(1));

    expect(hints.count).toBe(0);
  });

  test("hands over a cleared slot and repeats it until it is acknowledged", () => {
    const { hints, usable, outbox } = withHints([]);
    hints.addClear(TARGET, slotOfKey("k"), { version: version(1), ...NO_OPERATION });
    usable.add(TARGET);

    hints.replay(at(10));
    outbox.take();
    hints.replay(at(2_000));

    const [, message] = sent(outbox.take())[0]!;
    expect(message).toMatchObject({ kind: "clearReplica", slots: [slotOfKey("k")], version: version(1) });
    const id = (message as { id: number }).id;
    const reply = {
      kind: "clearReplicaReply",
      id,
      status: "ok",
      isInSync: [true],
      newest: 0,
      known: 0,
    } as const;
    hints.clearReplied(TARGET, reply, at(2_010));
    expect(hints.drain(TARGET).isDrained).toBe(true);
  });
});
