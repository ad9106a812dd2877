// Retries of writes whose entries the replicas no longer hold.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { STORED_VERSIONS_MAX } from "../../../../src/core/messages/limits.ts";
import { replicateOf } from "../../../../src/core/messages/replicas.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, SELF, version } from "../fixture.ts";
import { Trio, textOf } from "../trio.ts";

const hashes = await loadHashes();
const SLOT = slotOfKey("k");
const OPERATION = { opClient: 7, opSeq: 900 };

const APPLIED = { reply: { outcome: 41 }, value: undefined };
const APPLIED_NOW = { reply: { outcome: 1 }, value: "1" };
const MAYBE = { reply: { applied: "maybe" }, value: undefined };

const counter = (ms: number) =>
  entry({ version: version(ms), value: Buffer.from("41"), format: 1, ...OPERATION });

function storing(versionsByMember: Record<string, number[] | undefined>) {
  const members = Object.keys(versionsByMember);
  const trio = new Trio(hashes, members, { replicas: members.length });
  for (const member of members) {
    const { replica, ring } = trio.node(member);
    for (const ms of versionsByMember[member]!)
      replica.replicate(replicateOf(counter(ms), "repair", { id: 1, ringId: ring.id }), SELF, trio.now);
  }
  return trio;
}

function retryAfterClear(trio: Trio) {
  for (const { store } of trio.nodes.values()) store.clear(SLOT, version(100));
  const id = trio.write("k", { type: "increment", by: 1, ttlMs: 0 }, { ...OPERATION, attempt: 2 });
  trio.run(2_500);
  return { reply: trio.reply(id), value: textOf(trio.reply(trio.get("k"))) };
}

test.each([
  { a: [], b: [1], c: [2] },
  { a: [1], b: [2, 4], c: [3] },
  { a: [], b: [1], c: [1, 2], d: [2], e: [3] },
])("a retried increment is applied when no version reached a majority: %j", (stored) => {
  expect(retryAfterClear(storing(stored))).toMatchObject(APPLIED_NOW);
});

test.each([
  { a: [], b: [1], c: [1, 2] },
  { a: [], b: [2, 4], c: [1, 2, 3] },
  { a: [], b: [], c: [1], d: [1, 2], e: [1, 3] },
])("a retried increment returns its first result when a version reached a majority: %j", (stored) => {
  expect(retryAfterClear(storing(stored))).toMatchObject(APPLIED);
});

test("a retried increment returns its first result when anti-entropy completed the majority", () => {
  const trio = storing({ a: [], b: [1], c: [2] });
  trio.node("b").replica.copied(counter(2), { slot: SLOT, from: trio.a.view.self }, trio.now);

  expect(retryAfterClear(trio)).toMatchObject(APPLIED);
});

test.each<[string, (trio: Trio) => void]>([
  ["does not answer", (trio) => trio.lose("c")],
  ["has incomplete records", (trio) => trio.node("c").operations.markUnrecorded(SLOT, trio.now.monoMs)],
])("a retried increment fails with applied: maybe when a needed replica %s", (_condition, spoil) => {
  const trio = storing({ a: [1], b: [2], c: [3] });
  spoil(trio);

  expect(retryAfterClear(trio)).toMatchObject(MAYBE);
});

test.each([
  ["is applied", STORED_VERSIONS_MAX, APPLIED_NOW],
  ["fails with applied: maybe", STORED_VERSIONS_MAX + 1, MAYBE],
])("a retried increment %s when a replica has stored %i versions of it", (_result, length, expected) => {
  const trio = storing({ a: [], b: [1], c: Array.from({ length }, (_, index) => 2 + index) });

  expect(retryAfterClear(trio)).toMatchObject(expected);
});

test("a retried delete returns true when only one replica stored its tombstone, and has dropped it", () => {
  const trio = new Trio(hashes, ["a", "b"], { replicas: 2 });
  trio.put("a", entry({ version: version(1) }));
  const tombstone = entry({ version: version(2), value: undefined, format: 0, ...OPERATION });
  const { replica, ring, store, purges } = trio.node("b");
  replica.replicate(replicateOf(tombstone, "client", { id: 1, ringId: ring.id }), SELF, trio.now);
  store.discard(SLOT, "k");
  purges.purged({ ...tombstone, slot: SLOT, hash: store.hashOf("k") }, tombstone);

  const id = trio.write("k", { type: "delete" }, { ...OPERATION, attempt: 2 });
  trio.run(500);

  expect(trio.reply(id)).toMatchObject({ outcome: true });
});
