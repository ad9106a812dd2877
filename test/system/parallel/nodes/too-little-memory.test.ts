// Snapshots and exports whose entries exceed the memory of the node that opens them.

import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import type { CacheError, EmbeddedNode } from "../../../../src/index.ts";
import type { NodeOptions } from "../../../../src/server/options.ts";
import { PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";
import { newFolder } from "../../../unit/disk/fixture.ts";

const ENTRIES = Array.from({ length: 50 }, (_, index) => [`k${index}`, "x".repeat(60_000)] as const);

afterEach(stopNodes);

async function startFilled(options: NodeOptions, pinned: boolean): Promise<EmbeddedNode> {
  const node = await start({ ...PATIENT_NODE, ...options });
  await node.cache({ timeout: 20_000 }).setMany(ENTRIES, { pinned });
  return node;
}

test.each(["all", "volatile"] as const)(
  "startNode names a memory that suffices when a snapshot's unevictable entries do not fit, with eviction %s",
  async (eviction) => {
    const options = { name: "n1", data: await newFolder(), eviction };
    await (await startFilled(options, eviction === "all")).stop();

    const error = (await start({ ...options, memory: "2mb" }).catch((thrown) => thrown)) as CacheError;

    expect(error).toMatchObject({ code: "ERR_INVALID_OPTION", details: { option: "memory" } });
    expect(error.message).toMatch(/at least 6mb$/);
    expect((await start({ ...options, memory: "6mb" })).status().store.entries).toBe(ENTRIES.length);
  },
);

test("startNode evicts, and keeps the pinned entry, when a snapshot's other entries do not fit", async () => {
  const options = { name: "n1", data: await newFolder() };
  const first = await startFilled(options, false);
  await first.cache({ timeout: 20_000 }).set("session", 1, { pinned: true });
  await first.stop();

  const node = await start({ ...options, memory: "2mb" });

  expect(node.status().store.entries).toBeLessThan(ENTRIES.length);
  expect(await node.cache({ timeout: 20_000 }).get("session")).toBe(1);
});

test("snapshot import fails, and says where to resume, when the pinned entries do not fit", async () => {
  const file = join(await newFolder(), "export.jsonl");
  await ringhold(["snapshot", "export", file, "--server", (await startFilled({}, true)).url]);
  const small = await start({ ...PATIENT_NODE, memory: "2mb" });

  const { code, stderr } = await ringhold(["snapshot", "import", file, "--server", small.url]);

  expect(code).toBe(1);
  expect(stderr).toMatch(/resume with --skip.*more memory/s);
});
