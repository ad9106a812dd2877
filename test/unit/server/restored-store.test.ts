// Tests how a store is prepared for the next node of the same process.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { PREPARED_UNTIL, RECORD_PREFIX } from "../../../src/core/store/entry.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { createLogger } from "../../../src/server/observability/logger.ts";
import { resolveNodeOptions } from "../../../src/server/options.ts";
import { RestoredStore } from "../../../src/server/restored-store.ts";
import { contentOf, entry, HEAD } from "../disk/fixture.ts";

test("RestoredStore.reuse reopens transactions, and empties a store that inherits nothing", async () => {
  const options = resolveNodeOptions({ memory: "16mb" }, () => "a");
  const setup = { options, hashes: await loadHashes(), logger: createLogger("silent", "a") };
  const restored = new RestoredStore(setup);
  const [record, wallMs] = [`${RECORD_PREFIX}1`, Date.now()];
  for (const [key, expiresAt] of Object.entries({
    plain: 0,
    prepared: PREPARED_UNTIL,
    [record]: wallMs + 1_000,
  }))
    restored.store.merge(slotOfKey(key), entry(key, 1, { expiresAt }), wallMs);

  await restored.reuse(setup, { head: { ...HEAD, wallMs }, stop: "clean" });

  expect(restored.warm).toMatchObject({
    clusterId: HEAD.genesisId,
    preparedKeys: ["prepared"],
    stop: "clean",
  });
  expect(restored.store.peek(slotOfKey(record), record)?.expiresAt).toBeGreaterThan(wallMs + 600_000);
  await restored.reuse(setup, undefined);
  expect([restored.warm.clusterId, contentOf(restored.store)]).toEqual(["", []]);
});
