import { expect, test } from "vitest";
import { NO_ATTRIBUTES, withAttributes } from "../../../../src/core/shared/entry-attributes.ts";
import { lifetimeOf } from "../../../../src/core/transactions/record-lifetime.ts";
import { itemOf } from "../../../../src/redis/atomic/commit-writes.ts";
import { newRecordKey, type RecordPorts } from "../../../../src/redis/atomic/record-keys.ts";

const VALUE = { value: Buffer.from("v"), format: 1, expiresAt: 0 } as const;
const EXPIRING = { ...VALUE, expiresAt: 9 };
const PINNED = withAttributes(VALUE, { ...NO_ATTRIBUTES, isPinned: true });
const BUSY_NODE = { transactionBytes: 6, eviction: "all", old: VALUE, write: VALUE };

test.each([
  [10, "records take over a twentieth of the memory", {}],
  [120, "they take less", { transactionBytes: 5 }],
  [120, "a key is pinned or a lock", { old: { ...VALUE, isEvictionExempt: true } }],
  [120, "a key becomes pinned", { write: PINNED }],
  [120, "an old value has no TTL with eviction volatile", { eviction: "volatile", write: EXPIRING }],
  [120, "a new value has no TTL with eviction volatile", { eviction: "volatile", old: EXPIRING }],
  [
    10,
    "all values have a TTL with eviction volatile",
    { eviction: "volatile", old: EXPIRING, write: EXPIRING },
  ],
])("newRecordKey names a record of %i seconds when %s", (seconds, _, differences) => {
  const { transactionBytes, eviction, old, write } = { ...BUSY_NODE, ...differences };
  const services = {
    keyspace: { view: {} },
    store: () => ({ eviction, unevictableUsage: () => ({ transactionBytes, bytesMax: 100 }) }),
  };
  const ports = { services, view: { asRead: () => ({ found: true, ...old }) } } as unknown as RecordPorts;

  const record = newRecordKey(ports, [itemOf("k", 1, write)]);

  expect(lifetimeOf(record).ttlMs).toBe(seconds * 1000);
});
