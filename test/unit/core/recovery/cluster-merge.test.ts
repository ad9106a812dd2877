import { expect, test } from "vitest";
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
