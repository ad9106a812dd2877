import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import { ClusterMerge, type ClusterMergeParts } from "../../../../src/core/recovery/cluster-merge.ts";
import type { NodeIdentity } from "../../../../src/core/state-machine.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, SELF, sent } from "../fixture.ts";

test("ClusterMerge lists the changed slots in ascending order after yielding to another cluster twice", async () => {
  const { store, slots, outbox, ring, options } = makeFixture(await loadHashes(), ["a", "b"]);
  const membership = { hasSaidGoodbye: () => false, get: () => undefined };
  const merge = new ClusterMerge({
    ...{ store, slots, outbox, options: { replication: options }, loaded: { isKept: false } },
    cluster: {
      self: SELF,
      ring,
      membership,
      ringMemberIds: () => ["a", "b"],
      mayBeInSync: () => false,
      can: () => true,
    },
    bootstrap: { id: "own", ageMs: () => 5_000, follow: () => {} },
    recovery: { isMajorityLost: true },
    failRequests: () => {},
    isTimeKnown: () => true,
  } as unknown as ClusterMergeParts);
  const winner = { clusterId: "other", standing: { ageMs: 60_000, service: "serving", isUnused: false } };
  const [low, high] = ["x", "y"].sort((a, b) => slotOfKey(a) - slotOfKey(b)) as [string, string];

  for (const key of [high, low]) {
    store.merge(slotOfKey(key), entry({ key }), at(1_000).wallMs);
    merge.rivalMet(winner as NodeIdentity, at(1_000));
  }
  merge.review(at(1_000));

  expect(sent(outbox.effects)).toMatchObject([
    ["b", { kind: "forgetSlots", slots: [low, high].map(slotOfKey) }],
  ]);
});

test.each([
  { isReported: false, entryMs: -6_000, how: "loaded", when: "was in the snapshot, written long before" },
  {
    isReported: false,
    entryMs: -4_900,
    how: "loaded",
    when: "was in the snapshot, from a clock that was ahead",
  },
  {
    isReported: false,
    entryMs: -5_100,
    how: "copied",
    when: "was copied, and written just before the split",
  },
  { isReported: true, entryMs: -4_900, how: "copied", when: "was copied, and written just after the split" },
  { isReported: true, entryMs: -5_100, how: "written", when: "was written here, by a clock that was behind" },
])(
  "rivalMet counts an entry as a change: $isReported, when it $when",
  async ({ isReported, entryMs, how }) => {
    const { store, slots, outbox, options } = makeFixture(await loadHashes(), ["a", "b"]);
    const [slot, now] = [slotOfKey("x"), at(10_000)];
    const put = () =>
      store.merge(slot, entry({ key: "x", version: stampOf(now.wallMs + entryMs) }), now.wallMs);
    if (how === "loaded") put();
    const merge = new ClusterMerge({
      ...{ store, slots, outbox, options: { replication: options }, loaded: { isKept: true } },
      cluster: { self: SELF, membership: { hasSaidGoodbye: () => false }, ringMemberIds: () => ["a", "b"] },
      bootstrap: { id: "own", ageMs: () => 5_000, follow: () => {} },
      recovery: { isMajorityLost: true },
      failRequests: () => {},
    } as unknown as ClusterMergeParts);
    put();
    if (how === "written") slots.noteWritten(slot, now.monoMs - 4_900);

    const winner = { clusterId: "other", standing: { ageMs: 60_000, service: "serving", isUnused: false } };
    merge.rivalMet(winner as NodeIdentity, now);

    expect(merge.isForgetPending).toBe(isReported);
  },
);
