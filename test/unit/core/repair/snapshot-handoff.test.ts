import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { SnapshotHandoff } from "../../../../src/core/repair/snapshot-handoff.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry } from "../fixture.ts";
import { Trio } from "../trio.ts";

const hashes = await loadHashes();

/** A node whose snapshot has keys of a slot that now belongs to node b. */
function lateNode(count = 2) {
  const trio = new Trio(hashes, ["a", "b"], { replicas: 1 });
  const tag = trio.keyOf("b");
  const keys = Array.from({ length: count }, (_, index) => `{${tag}}${index}`);
  for (const key of keys) trio.put("a", entry({ key }));
  const handoff = new SnapshotHandoff({ ...trio.a, isWanted: () => true });
  const review = (now = trio.now) => {
    handoff.review(now);
    trio.a.hints.replay(now);
    trio.deliver();
  };
  const undelivered = () => keys.filter((key) => trio.entryIn("b", key) === undefined);
  return { trio, handoff, review, undelivered, slot: slotOfKey(tag) };
}

test("review delivers every key if there is room for only one hint", () => {
  const { trio, handoff, review, undelivered } = lateNode();
  Object.assign(trio.a.options, { hintsPerTargetMax: 1 });

  for (let round = 0; round < 3; round++) review();

  expect(undelivered()).toEqual([]);
  expect(handoff.isDone).toBe(true);
});

test("review sends the keys again if their hints have expired", () => {
  const { trio, handoff, review, undelivered, slot } = lateNode();
  const later = (ms: number) => at(trio.now.monoMs + trio.a.options.hintWindowMs + ms);
  trio.lost.add("b");
  review();
  for (const ms of [50, 100, 150]) review(later(ms));
  expect(handoff.isPending(slot)).toBe(true);

  trio.lost.clear();
  review(later(2_000));

  expect(undelivered()).toEqual([]);
});

test("review delivers a large slot in several batches", () => {
  const { trio, handoff, review, undelivered } = lateNode(1_100);
  Object.assign(trio.a.options, { hintsPerTargetMax: 2_000, hintsInFlightMax: 2_000 });

  review();
  expect(undelivered().length).toBe(1_100 - 1_024);
  for (let round = 0; round < 3; round++) review();

  expect(undelivered()).toEqual([]);
  expect(handoff.isDone).toBe(true);
});
