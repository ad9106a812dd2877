import fc from "fast-check";
import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import { scanSlots } from "../../../../src/core/read/key-scan.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { KeyScan, type KeyScanPorts } from "../../../../src/redis/keyspace/key-scan.ts";
import { localFailure } from "../../../../src/redis/protocol/errors.ts";

const IDS = ["a", "b", "c"] as MemberId[];
const hashes = await loadHashes();
const ring = Ring.build(
  IDS.map((id) => ({ id, weight: 1, zone: "" })),
  ringParameters(3),
  hashes,
);

/** A scan of three replicas. Each key comes with the replica that has missed its write, if any. */
function scanOf(keys: ReadonlyMap<string, string>, dead: readonly string[] = []) {
  const stores = new Map(IDS.map((id) => [id, new SegmentStore({ bytesMax: 1 << 20 }, hashes)]));
  const stale = new Set<Slot>();
  for (const [key, lacking] of keys) {
    const slot = slotOfKey(key);
    const entry = {
      key,
      value: Uint8Array.of(1),
      format: 0,
      version: 1,
      origin: 1,
      expiresAt: 0,
      opClient: 0,
      opSeq: 0,
      opAttempt: 0,
    } as const;
    for (const [id, store] of stores) if (id !== lacking) store.merge(slot, entry, 1);
    if (ring.ownerOf(slot) === lacking) stale.add(slot);
  }
  const asked: MemberId[] = [];
  const scan: KeyScanPorts["keyspace"]["scan"] = (member, range, waiter) => {
    asked.push(member);
    const found = scanSlots(
      range,
      { store: stores.get(member)!, wallMs: 1 },
      (slot) => !dead.includes(member) && !(range.isAlone && stale.has(slot)),
    );
    waiter.settle(found ? { kind: "scanned", id: 0, ...found } : localFailure("ERR_NO_QUORUM", "Stale"));
  };
  const view = {
    ring,
    self: "c",
    isUsable: (id: string) => !dead.includes(id),
    mayBeInSync: () => true,
  };
  const scanOwned: KeyScanPorts["keyspace"]["scanOwned"] = (member, _, waiter) => {
    asked.push(member);
    const owned = [...keys].filter(([key]) => ring.ownerOf(slotOfKey(key)) === member);
    const isWhole = owned.every(([, lacking]) => lacking !== member);
    const listed = isWhole ? owned.map(([key]) => key) : [];
    waiter.settle({ kind: "scanned", id: 0, keys: listed, slotsDone: Number(isWhole), after: "" });
  };
  return {
    asked,
    scan: new KeyScan({
      keyspace: { view, scan, scanOwned } as never,
      hashes,
      localEntries: () => keys.size,
    }),
  };
}

test("KeyScan.page lists each key once when any one replica lacks it", async () => {
  const key = fc.tuple(fc.nat(4), fc.nat(999)).map(([tag, index]) => `{${tag}}${index}`);
  const entries = fc.array(fc.tuple(key, fc.constantFrom("", ...IDS)), { minLength: 60, maxLength: 150 });
  const some = fc.subarray(IDS, { maxLength: 1 });
  const property = fc.asyncProperty(entries, some, async (pairs, dead) => {
    const keys = new Map(pairs);
    const { scan } = scanOf(keys, dead);
    const listed: string[] = [];

    let cursor = 0;
    do {
      const page = await scan.page(cursor, 10, "");
      listed.push(...page.keys);
      cursor = page.cursor;
    } while (cursor !== 0);

    expect(listed.sort()).toEqual([...keys.keys()].sort());
  });
  await fc.assert(property, { seed: 1, numRuns: 16 });
});

test("KeyScan.page fails when only one of three replicas is left", async () => {
  const { scan } = scanOf(new Map([["key", "c"]]), ["a", "b"]);

  await expect(scan.page(0, 10, "")).rejects.toThrow("CLUSTERDOWN");
});

test("KeyScan.page asks each member once when the cache is almost empty", async () => {
  const { scan, asked } = scanOf(new Map([["key", ""]]));

  expect(await scan.page(0, 10, "")).toEqual({ keys: ["key"], cursor: 0 });
  expect(asked).toEqual(IDS);
});

test("KeyScan.page lists the only key when its first replica has missed it", async () => {
  const { scan } = scanOf(new Map([["key", ring.ownerOf(slotOfKey("key"))!]]));

  expect(await scan.page(0, 10, "")).toEqual({ keys: ["key"], cursor: 0 });
});
