import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { type MemberId, SLOT_COUNT } from "../../../../src/base/ids.ts";
import { amount } from "../../../../src/cli/options.ts";
import { type Demand, estimateFreeCapacity, planCapacity } from "../../../../src/cli/planning/capacity.ts";
import { VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const GIB = 1024 ** 3;
const DEMAND: Demand = {
  ...{ keys: 1_000, keyBytes: 24, valueBytes: 100, readsPerSecond: 0, writesPerSecond: 0 },
  ...{ survive: 1, memoryBytesMax: 16 * GIB, costs: { readMicros: 10, writeMicros: 100 } },
};

describe("estimateFreeCapacity", () => {
  const node = {
    id: "n1" as MemberId,
    slotsReplicated: SLOT_COUNT,
    entries: 1_000,
    bytes: 250_000,
    memoryBytes: 1e6,
  };

  test("returns how many more keys of the average size fit", () => {
    expect(estimateFreeCapacity([node, node, node])).toMatchObject({
      usedShare: 0.25,
      keys: 1_000,
      moreKeys: 3_000,
    });
    expect(estimateFreeCapacity([node])).toMatchObject({ keys: 1_000, moreKeys: 3_000 });
    expect(estimateFreeCapacity([{ ...node, bytes: 1_100_000 }])?.moreKeys).toBe(0);
    expect(estimateFreeCapacity([{ ...node, entries: 0 }])).toBeUndefined();
  });

  test("counts only until the first node is full when memory is uneven", () => {
    expect(estimateFreeCapacity([node, node, { ...node, memoryBytes: 300_000 }])?.moreKeys).toBe(200);
  });
});

describe("planCapacity", () => {
  test("plans at least as many nodes as replicas", () => {
    expect(planCapacity(DEMAND)).toMatchObject({ nodes: 3, replicas: 3, because: "copies" });
    expect(planCapacity({ ...DEMAND, survive: 0 })).toMatchObject({ nodes: 1, replicas: 1 });
    expect(planCapacity({ ...DEMAND, survive: 2 })).toMatchObject({ nodes: 5, replicas: 5 });
  });

  test("keeps all copies in the nodes that are left", () => {
    const { nodes, memoryBytes, entryBytes, because } = planCapacity({ ...DEMAND, keys: 500e6 })!;

    expect(because).toBe("memory");
    expect(memoryBytes).toBeLessThanOrEqual(16 * GIB);
    expect((nodes - 1) * memoryBytes).toBeGreaterThan(3 * 500e6 * entryBytes);
    expect((nodes - 2) * 16 * GIB).toBeLessThan(1.2 * 3 * 500e6 * entryBytes);
  });

  test("plans enough nodes for the peak call rate after a failure", () => {
    const plan = planCapacity({ ...DEMAND, readsPerSecond: 200_000, writesPerSecond: 20_000 })!;

    // Reads and writes each need 2 s of CPU time per second, so 4 cores in total.
    expect(plan).toMatchObject({ nodes: 8, because: "calls" });
    expect(plan.coreShare).toBeCloseTo(4 / 7);
    // Outgoing traffic is the values sent to readers, plus each write sent to two other replicas.
    expect(plan.outBytesPerSecond * 7).toBeGreaterThan(200_000 * 100 + 40_000 * 124);
    expect(plan.inBytesPerSecond * 7).toBeGreaterThan(200_000 * 24 + 60_000 * 124);
  });

  test("returns undefined when no ring is large enough", () => {
    expect(planCapacity({ ...DEMAND, keys: 1e12 })).toBeUndefined();
  });

  test("estimates an entry's size as the store counts it", { skip: IS_QUICK_TIER }, async () => {
    const store = new SegmentStore({ bytesMax: 512 * 1024 ** 2 }, await loadHashes());
    const [keys, value] = [100_000, new Uint8Array(100)];
    for (let index = 0; index < keys; index++) {
      const key = `key:${String(index).padStart(20, "0")}`;
      const entry = {
        key,
        version: index + 1,
        origin: 1,
        expiresAt: 2e12,
        format: VALUE_FORMAT.bytes,
        value,
      };
      store.merge(slotOfKey(key), { ...entry, opClient: 1, opSeq: index, opAttempt: 1 }, 1e12);
    }

    const ratio = store.stats().bytes / keys / planCapacity(DEMAND)!.entryBytes;

    expect(ratio).toBeGreaterThan(0.9);
    expect(ratio).toBeLessThan(1.15);
  });
});

describe("amount", () => {
  test.each([
    ["50m", 50e6],
    ["200K", 200e3],
    ["1.5 b", 1.5e9],
    ["1_500", 1_500],
    ["20,000", 20_000],
    ["10,00,000", 1e6],
    ["0", 0],
  ])("reads %s", (text, count) => {
    expect(amount(text)).toBe(count);
  });

  test.each(["", "m", "many", "-5", "5x", "1.2.3", "1e99", "5,10,50", "1,5m"])("refuses %j", (text) => {
    expect(() => amount(text)).toThrow("such as");
  });
});
