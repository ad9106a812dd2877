import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { SnapshotRestoreState } from "../../../../src/core/lifecycle/snapshot-restore-state.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, makeFixture, SELF, version, WALL_MS } from "../fixture.ts";

const hashes = await loadHashes();
const SLOT = slotOfKey("k");

/** A node that has loaded a backup and its journal, in a restart of all nodes. */
function restoring() {
  const node = makeFixture(hashes);
  const { store: tombstones } = makeFixture(hashes);
  const crash = { tombstones, hasLocks: false, isBackup: true };
  const warm = { clusterId: "c1", wallMs: WALL_MS, members: [], rules: [], crash };
  const state = new SnapshotRestoreState(node.store, warm, { id: SELF, address: "a:7400", replicas: 3 });
  state.isFullRestart = true;
  return { node, tombstones, state };
}

// A merge of snapshots drops the entries up to the inherited floor, even pinned ones.
describe("maybeOffer", () => {
  test("does not inherit the floor of what the node has copied and evicted since its start", () => {
    const { node, state } = restoring();
    node.store.merge(SLOT, entry({ version: version(9) }), WALL_MS);
    node.store.raiseFloor(SLOT, version(8));

    state.maybeOffer(SLOT, node, WALL_MS);

    expect(node.purges.inheritedFloor(SLOT)).toBe(0);
  });

  test("inherits the journal's floor", () => {
    const { node, tombstones, state } = restoring();
    tombstones.raiseFloor(SLOT, version(5));

    state.maybeOffer(SLOT, node, WALL_MS);

    expect(node.purges.inheritedFloor(SLOT)).toBe(version(5));
  });

  test("inherits the floor that a journal's tombstone leaves when it is dropped later", () => {
    const { node, tombstones, state } = restoring();
    tombstones.merge(SLOT, entry({ version: version(5), value: undefined }), WALL_MS);

    state.maybeOffer(SLOT, node, WALL_MS);
    node.store.raiseFloor(SLOT, version(5));

    expect(node.purges.inheritedFloor(SLOT)).toBe(version(5));
  });
});
