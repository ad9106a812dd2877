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
  const winner = { genesisId: "other", standing: { ageMs: 60_000, service: "serving", isUnused: false } };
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
  ["no slot", "has met no member", {}],
  ["a recent write's slot", "has met a member", { other: { ringState: "warming", ringSeq: 1 } }],
  ["a recent write's slot", "is in sync", { isInSync: true }],
  ["a recent write's slot", "has coordinated a write", { hasCoordinated: true }],
])(
  "rivalMet has the winner empty %s when a node that restarted from its snapshot %s",
  async (what, _, given) => {
    const { other, isInSync = false, hasCoordinated } = given as Record<string, never>;
    const { store, slots, outbox, ring, options } = makeFixture(await loadHashes(), ["a", "b"]);
    const awaited = { id: "b", ringState: "active", ringSeq: 0, settledRingId: "", liveness: "dead" };
    const records = () => [{ id: SELF }, { ...awaited, ...(other as object | undefined) }];
    const membership = { hasSaidGoodbye: () => false, get: () => undefined, records };
    const winnerId = "0123456789abcdef";
    const merge = new ClusterMerge({
      ...{ store, slots, outbox, options: { replication: options } },
      cluster: {
        self: SELF,
        ring,
        membership,
        ringMemberIds: () => ["a", "b"],
        mayBeInSync: () => isInSync,
        can: () => true,
      },
      bootstrap: { id: restartedId(winnerId, "fedcba9876543210"), ageMs: () => 5_000, follow: () => {} },
      recovery: { isMajorityLost: true },
      failRequests: () => {},
    } as unknown as ClusterMergeParts);
    store.merge(slotOfKey("x"), entry({ key: "x" }), at(1_000).wallMs);
    // Long before the split, so that only the entry's version marks its slot.
    if (hasCoordinated) slots.noteCoordinated(slotOfKey("y"), -60_000);

    const winner = { genesisId: winnerId, standing: { ageMs: 60_000, service: "serving", isUnused: false } };
    merge.rivalMet(winner as NodeIdentity, at(1_000));

    expect(merge.isForgetPending).toBe(what !== "no slot");
  },
);
