import { expect, test } from "vitest";
import { restartedId } from "../../../../src/base/connection/cluster-id.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { ClusterMerge, type ClusterMergeParts } from "../../../../src/core/recovery/cluster-merge.ts";
import type { NodeIdentity } from "../../../../src/core/state-machine.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, SELF, sent } from "../fixture.ts";

test("ClusterMerge lists the changed slots in ascending order after yielding to another cluster twice", async () => {
  const { store, slots, outbox, ring, options } = makeFixture(await loadHashes(), ["a", "b"]);
  const membership = { hasSaidGoodbye: () => false, get: () => undefined };
  const merge = new ClusterMerge({
    ...{ store, slots, outbox, options: { replication: options } },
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

const WINNER_ID = "0123456789abcdef";
const AWAITED = { id: "b", ringState: "active", ringSeq: 0, settledRingId: "", liveness: "dead" };
const WAITING = {
  id: restartedId(WINNER_ID, "fedcba9876543210"),
  ringState: "warming",
  others: [AWAITED],
  hasCoordinated: false,
};

test.each([
  { isReported: false, when: "has restarted from its snapshot and waits for all members" },
  { isReported: true, when: "has met a member", others: [{ ...AWAITED, ringState: "warming", ringSeq: 1 }] },
  { isReported: true, when: "is in sync", ringState: "active" },
  { isReported: true, when: "was evicted and knows no member", ringState: "joining", others: [] },
  { isReported: true, when: "has coordinated a write", hasCoordinated: true },
  { isReported: true, when: "is in a cluster that has not restarted", id: "fedcba9876543210" },
])("rivalMet counts a recent entry as a change: $isReported, when the node $when", async (row) => {
  const { id, ringState, others, hasCoordinated } = { ...WAITING, ...row };
  const { store, slots, outbox, options } = makeFixture(await loadHashes(), ["a", "b"]);
  const own = { id: SELF, ringState };
  const merge = new ClusterMerge({
    ...{ store, slots, outbox, options: { replication: options } },
    cluster: {
      self: SELF,
      own,
      membership: { hasSaidGoodbye: () => false, records: () => [own, ...others] },
      ringMemberIds: () => ["a", "b"],
    },
    bootstrap: { id, ageMs: () => 5_000, follow: () => {} },
    recovery: { isMajorityLost: true },
    failRequests: () => {},
  } as unknown as ClusterMergeParts);
  store.merge(slotOfKey("x"), entry({ key: "x" }), at(1_000).wallMs);
  // Long before the split, so that only the entry's version marks its slot.
  if (hasCoordinated) slots.noteCoordinated(slotOfKey("y"), -60_000);

  const winner = { clusterId: WINNER_ID, standing: { ageMs: 60_000, service: "serving", isUnused: false } };
  merge.rivalMet(winner as NodeIdentity, at(1_000));

  expect(merge.isForgetPending).toBe(row.isReported);
});
