// Tests Redis-style numbered databases in the store: their key format, invalidation rules and key counts.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { Slot } from "../../../../src/base/ids.ts";
import {
  databaseOf,
  databasePrefix,
  describeKey,
  parseStoredKey,
} from "../../../../src/base/keys/redis-key-encoding.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { InvalidationTable, RULES_MAX } from "../../../../src/core/store/invalidation-table.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { textOfPrefix } from "../../../../src/dashboard/key-text.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { storedKeyOf } from "../../../../src/io/long-redis-keys.ts";
import { KeySampler } from "../../../../src/server/dashboard/key-stats.ts";

const SLOTS = [0, 1] as Slot[];
const DATABASES = [0, 1, 15];

function entry(key: string, version: number, isValue = true): Entry {
  const value = isValue ? new Uint8Array(4) : undefined;
  return { key, version, value, origin: 1, expiresAt: 0, format: 0, opClient: 0, opSeq: 0, opAttempt: 1 };
}

function rule(prefix: string, version: number) {
  return { tags: [], prefixes: [[prefix, version]], taggedVersion: 0 } as const;
}

test("The stored forms of keys, which snapshots contain, do not change", () => {
  const long = storedKeyOf(`${databasePrefix(3)}${"k".repeat(2_000)}`);

  expect(long).toBe(`\0db:03:${"k".repeat(249)}\0#6FZJ2aQzYC5mO4u26GpjvE0QV1iayyX_kWEyUY6ppT4`);
  expect(parseStoredKey(long)).toEqual({ database: 3, key: "k".repeat(249), isShortened: true });
  expect(parseStoredKey("\0db:15:a")).toEqual({ database: 15, key: "a", isShortened: false });
  expect(parseStoredKey("\0db:16:a")).toEqual({ database: 0, key: "\0db:16:a", isShortened: false });
  expect(describeKey(long)).toBe(`(db 3) ${"k".repeat(249)}...(${long.slice(-7)})`);
});

test("InvalidationTable applies no rule to other databases or to transaction records, even when it is full", () => {
  const rules = new InvalidationTable();
  rules.add(rule("", 11));
  rules.add(rule(databasePrefix(1), 5));

  for (let index = 0; index < RULES_MAX; index++) rules.add(rule(String.fromCharCode(index), 10 + index));
  rules.scanBegan();
  rules.scanEnded(1e9);

  expect(rules.versionFor("any", 0, undefined)).toBeGreaterThan(10);
  expect(rules.versionFor(`${databasePrefix(1)}a`, 0, undefined)).toBe(5);
  expect(rules.versionFor(`${databasePrefix(2)}a`, 0, undefined)).toBe(0);
  expect(rules.versionFor(recordKeyOf("t"), 0, undefined)).toBe(0);
});

test("SegmentStore counts exactly the values that it lists, in each database, after any changes", async () => {
  const hashes = await loadHashes();
  const step = fc.record({
    what: fc.constantFrom("set", "set", "set", "set", "delete", "flush", "clear", "sweep"),
    slot: fc.constantFrom(...SLOTS),
    database: fc.constantFrom(...DATABASES),
    // Some of these keys only look as if they had a database prefix.
    key: fc.constantFrom(..."abcdefgh", "\0db:", "\0db:00:a", "\0db:16:a", "\0db:0?:a", "\0db:01"),
    // Changes arrive out of order.
    delay: fc.nat({ max: 10 }),
  });
  fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 80 }), (steps) => {
      const store = new SegmentStore({ bytesMax: 256 * 1024 }, hashes);
      for (const [index, { what, slot, database, key, delay }] of steps.entries()) {
        const version = 20 + index - delay;
        if (what === "flush") store.invalidate(rule(databasePrefix(database), version));
        else if (what === "clear") store.clear(slot, version);
        else if (what === "sweep") store.sweep(index, 1_000);
        else store.merge(slot, entry(databasePrefix(database) + key, version, what === "set"), index);

        const listed = [...store.heads(slot)].filter(({ size }) => size !== undefined);
        expect(store.countIn(database, slot)).toBe(
          listed.filter((head) => databaseOf(head.key) === database).length,
        );
        expect(store.countIn(database)).toBe(
          SLOTS.reduce((sum, each) => sum + store.countIn(database, each), 0),
        );
      }
    }),
    { numRuns: 30 },
  );
});

test("The dashboard's key statistics name the database", async () => {
  const store = new SegmentStore({ bytesMax: 256 * 1024 }, await loadHashes());
  store.merge(SLOTS[0]!, entry(`${databasePrefix(1)}user:7`, 1), 0);

  const { prefixes, largest } = new KeySampler().next({ owned: SLOTS, others: [] }, store);

  expect(prefixes.map((share) => ({ ...share, prefix: textOfPrefix(share.prefix) }))).toEqual([
    { prefix: "(db 1) user:", keys: 1, bytes: 4 },
  ]);
  expect(largest).toEqual([[`${databasePrefix(1)}user:7`, 4]]);
});
