// Retries of an increment that only b stored, after c has replaced d among the replicas a, b and d.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { COPIED_VERSIONS_MS } from "../../../../src/core/cluster/copied-versions.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { BATCH_SEQ_MIN } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, version } from "../fixture.ts";
import { Trio } from "../trio.ts";

const hashes = await loadHashes();
const INCREMENT = { type: "increment", by: 1, ttlMs: 0 } as const;
const RETRY = { opSeq: 900, attempt: 2, begunAt: 800 };
const [OLDER, OWN, NEWER, LATEST] = [700, 810, 820, 950];

const FIRST_RESULT = { outcome: 41 };
const APPLIED_NOW = { outcome: 51 };
const MAYBE = { applied: "maybe" };

const ringOf = (ids: string) =>
  Ring.build(
    [...ids].map((id) => ({ id: id as MemberId, weight: 1, zone: "" })),
    ringParameters(3),
    hashes,
  );

/** `copied` is the time of the version that c held when it got in sync. The counter is now 50. */
function changedRing({ copied = OLDER, recordedBy = "b", copiedAtMs = 900 } = {}) {
  const trio = new Trio(hashes, ["a", "b", "c", "d"]);
  const key = trio.keyOf("a", "b", "c");
  const slot = slotOfKey(key);
  const counter = (ms: number) => entry({ key, version: version(ms), value: Buffer.from("50"), format: 3 });
  const before = ringOf("abd");
  for (const { slots, change, view, ring } of trio.nodes.values()) {
    change.previousRing = before;
    slots.reset();
    slots.adopt(before, view.self, true);
    slots.adopt(ring, view.self, false, true);
  }
  const record = { version: version(OWN), attempt: 1, number: 41 };
  for (const id of recordedBy) trio.node(id).operations.record(7, 900, { ...record, wasInSync: id !== "c" });
  trio.put("c", counter(copied));
  const { slots, store } = trio.node("c");
  slots.copiedVersions.add(slot, store, at(copiedAtMs));
  slots.settle(slot, 900);
  for (const id of "abc") trio.put(id, counter(LATEST));
  const retry = (over = {}) => {
    const id = trio.write(key, INCREMENT, { ...RETRY, ...over });
    trio.run(2_500);
    return trio.reply(id);
  };
  return { trio, key, retry };
}

const preparesTo = (trio: Trio, member: string) =>
  trio.sent.filter(({ to, message }) => to === member && message.kind === "promise").length;

test.each([
  ["returns its first result when c copied it", { copied: OWN }, FIRST_RESULT],
  ["returns its first result when d stored it too", { recordedBy: "bd" }, FIRST_RESULT],
  ["is applied when c copied an older version", { copied: OLDER }, APPLIED_NOW],
  ["is applied when c copied a newer version", { copied: NEWER }, APPLIED_NOW],
  ["is applied when c replaced it before it was in sync", { copied: NEWER, recordedBy: "bc" }, APPLIED_NOW],
  ["fails when it is too old for c's list", { copied: OWN, copiedAtMs: NEWER + COPIED_VERSIONS_MS }, MAYBE],
])("a retried increment %s", (_title, setting, expected) => {
  expect(changedRing(setting).retry()).toMatchObject(expected);
});

test.each<[string, (trio: Trio) => void]>([
  ["d does not answer", (trio) => trio.lose("d")],
  [
    "c has dropped its list",
    (trio) => trio.node("c").slots.copiedVersions.expire(at(900 + COPIED_VERSIONS_MS)),
  ],
  [
    "b and d have seen another ring in between",
    (trio) => {
      for (const { change, view } of [trio.node("b"), trio.node("d")]) {
        Object.assign(view, { olderRingId: change.previousRing?.id });
        change.previousRing = ringOf("abe");
      }
    },
  ],
])("a retried increment fails with applied: maybe when %s", (_condition, spoil) => {
  const { trio, retry } = changedRing({ copied: NEWER, recordedBy: "bc" });
  spoil(trio);

  expect(retry()).toMatchObject(MAYBE);
});

const [BEFORE_WRITE, AFTER_WRITE] = [790, 850];

test.each([
  ["is applied when c has stored no unrecorded copy", {}, APPLIED_NOW],
  ["is applied when d sent c such a copy", { d: AFTER_WRITE }, APPLIED_NOW],
  ["is applied when b sent c one before the write began", { b: BEFORE_WRITE }, APPLIED_NOW],
  ["fails when b sent c one after the write began", { d: AFTER_WRITE, b: AFTER_WRITE }, MAYBE],
])("a retried increment that no survivor of b has recorded %s", (_title, copiedAtMs, expected) => {
  const { trio, key, retry } = changedRing({ recordedBy: "" });
  const slot = slotOfKey(key);
  const { slots, replica } = trio.node("c");
  const batch = entry({ key, version: version(OWN), opClient: 8, opSeq: BATCH_SEQ_MIN });
  slots.adopt(ringOf("abd"), "c" as MemberId, false, true);
  slots.adopt(trio.node("c").ring, "c" as MemberId, false, true);
  for (const [from, ms] of Object.entries(copiedAtMs))
    replica.copied(batch, { slot, from: from as MemberId }, at(ms));
  slots.settle(slot, 900);
  trio.lose("b");

  expect(retry()).toMatchObject(expected);
});

test("a retried increment fails with applied: maybe when it began before c's process", () => {
  expect(changedRing().retry({ begunAt: 1 })).toMatchObject(MAYBE);
});

test("a batch of retries is decided in one prepare phase, although d answers late", () => {
  const { trio, key } = changedRing();
  trio.isGathering = true;
  trio.held.add("d");
  const ids = [899, 900].map((opSeq) => trio.write(key, INCREMENT, { ...RETRY, opSeq }));

  trio.run(100);
  trio.release("d");

  expect(ids.map((id) => trio.reply(id))).toMatchObject([{ outcome: 51 }, { outcome: 52 }]);
  expect(preparesTo(trio, "b")).toBe(1);
  expect(trio.node("d").operations.find(7, 900).fence).toBe(2);
});

test("a retried increment waits for a replica with another ring, although writes are queued behind it", () => {
  const { trio, key } = changedRing({ recordedBy: "" });
  const { view, ring } = trio.node("b");
  Object.assign(view, { ring: ringOf("abd") });
  trio.lose("d");
  const id = trio.write(key, INCREMENT, RETRY);
  trio.write(key, INCREMENT);

  trio.run(60);
  Object.assign(view, { ring });
  trio.run(200);

  expect(trio.reply(id)).toMatchObject(APPLIED_NOW);
});

test("an increment in flight is left to its client's retry when the coordinator loses the slot", () => {
  const { trio, key } = changedRing();
  trio.held.add("b").add("c");
  const id = trio.write(key, INCREMENT);

  Object.assign(trio.a.view, { ring: ringOf("bcd") });
  trio.coordinator.ringChanged(trio.now);
  trio.deliver();

  expect(trio.reply(id)).toMatchObject({ applied: "maybe", elsewhere: true });
  expect(preparesTo(trio, "b")).toBe(0);
});
