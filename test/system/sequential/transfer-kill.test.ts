// Sends SIGKILL to real node processes during a data transfer, and checks how much is copied twice. The tests
// do not write, so ideally a node's counter of copied entries equals the entries that it gained. A kill may
// waste only the data in flight and one half-copied hash slot: at most one batch per source node.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { withLocalSession } from "../../../cluster/local-session.ts";
import { isInRing } from "../../../src/core/messages/members.ts";
import type { NodeStatus } from "../../../src/core/status.ts";
import type { Cache } from "../../../src/index.ts";
import { sendCommand } from "../../../src/local/admin-command.ts";
import type { LocalCluster } from "../../../src/local/local-cluster.ts";
import { waitFor } from "../../../src/local/wait.ts";

/** Enough keys for hundreds of transfer batches, so that a kill can land in the middle of the transfer. */
const KEYS = 40_000;
/** The keys per read, and the pause between reads. Constant reads make the nodes throttle the transfer. */
const READ_KEYS = 20;
const READ_PAUSE_MS = 10;
/** The entries that a kill may waste for each source: less than one batch (see pull-handler.ts). */
const WASTED_ENTRIES_MAX = 128;
/** The kill happens when the transfer's progress is between these two fractions. */
const [MIDDLE_MIN, MIDDLE_MAX] = [0.15, 0.8];
/** Longer than a restart takes, so that a killed node is not evicted before it returns. */
const DEAD_GRACE = "30s";

describe("A transfer that is interrupted by SIGKILL", () => {
  test("resumes the transfer when a sending node is killed and restarted", async () => {
    await withKeys(3, {}, async ({ cluster, reader }) => {
      const adding = cluster.add();
      const atKill = await untilMiddle(cluster, "node-4", (3 / 4) * KEYS);

      await cluster.kill("node-2");
      await cluster.restart("node-2");
      await adding;
      await cluster.untilSafe({ timeoutMs: 90_000 });

      const { copied, store } = await cluster.status("node-4");
      report("sender of a join", copied.entriesTotal, store.entries, atKill);
      expect(copied.entriesTotal).toBeGreaterThanOrEqual(store.entries);
      // If the restart takes seconds, the new node begins to replace the dead one, and needs every key for
      // that.
      const wasReplacing = readFileSync(cluster.logFile("node-4"), "utf8").includes("condemned");
      const needed = wasReplacing ? KEYS : store.entries;
      expect(copied.entriesTotal).toBeLessThanOrEqual(needed + 3 * WASTED_ENTRIES_MAX);
      expect(reader.missed).toEqual([]);
    });
  });

  test("starts anew for a joining node that is killed, and costs the others nothing", {
    tags: "soak",
  }, async () => {
    await withKeys(3, {}, async ({ cluster, reader }) => {
      const before = await cluster.statuses();
      const adding = cluster.add().catch(() => undefined);
      const atKill = await untilMiddle(cluster, "node-4", (3 / 4) * KEYS);

      await cluster.kill("node-4");
      await adding;
      await cluster.add();
      await cluster.untilSafe({ timeoutMs: 90_000 });

      const after = await cluster.statuses();
      const { copied, store } = after.get("node-4")!;
      report("receiver of a join", copied.entriesTotal, store.entries, atKill);
      expect(copied.entriesTotal).toBeLessThanOrEqual(store.entries + 3 * WASTED_ENTRIES_MAX);
      for (const [name, { copied: others }] of before) {
        expect(after.get(name)!.copied.entriesTotal - others.entriesTotal).toBe(0);
      }
      expect(reader.missed).toEqual([]);
    });
  });

  test("goes on for the other receivers when one of them is killed while a node leaves", {
    tags: "soak",
  }, async () => {
    await withKeys(4, {}, async ({ cluster, reader }) => {
      const before = await cluster.statuses();
      const leaving = cluster.remove("node-4");
      const atKill = await untilMiddle(cluster, "node-2", KEYS / 4, before);

      await cluster.kill("node-1");
      await cluster.restart("node-1");
      await leaving;
      await cluster.untilSafe({ timeoutMs: 90_000 });

      const after = await cluster.statuses();
      const restarted = after.get("node-1")!;
      report("killed receiver of a leave", restarted.copied.entriesTotal, restarted.store.entries, 0);
      expect(restarted.copied.entriesTotal).toBeLessThanOrEqual(KEYS + 4 * WASTED_ENTRIES_MAX);
      for (const name of ["node-2", "node-3"]) {
        const { received, gained } = since(before, after, name);
        report(`other receiver of a leave, ${name}`, received, gained, atKill);
        expect(received).toBeLessThanOrEqual(gained + 4 * WASTED_ENTRIES_MAX);
      }
      expect(reader.missed).toEqual([]);
    });
  });

  test("goes on from the other replicas when the node that leaves is killed", { tags: "soak" }, async () => {
    const deadGrace = "8s";
    await withKeys(4, { deadGrace }, async ({ cluster, reader }) => {
      const before = await cluster.statuses();
      const { address } = cluster.nodes().find(({ name }) => name === "node-4")!;
      await sendCommand(address, { command: "leave", member: "node-4" });
      const atKill = await untilMiddle(cluster, "node-2", KEYS / 4, before);

      await cluster.kill("node-4");
      await untilOut(cluster, "node-4");
      await cluster.untilSafe({ timeoutMs: 90_000 });

      const after = await cluster.statuses();
      for (const name of ["node-1", "node-2", "node-3"]) {
        const { received, gained } = since(before, after, name);
        report(`receiver of a leave, ${name}`, received, gained, atKill);
        expect(received).toBeLessThanOrEqual(gained + 3 * WASTED_ENTRIES_MAX);
      }
      expect(reader.missed).toEqual([]);
    });
  });
});

interface Session {
  readonly cluster: LocalCluster;
  readonly reader: Reader;
}

/** Runs a test on a cluster that is filled with the keys, while a client keeps reading them. */
async function withKeys(
  nodes: number,
  { deadGrace = DEAD_GRACE }: { readonly deadGrace?: string },
  use: (session: Session) => Promise<void>,
): Promise<void> {
  const nodeArguments = ["--log-level", "info", "--dead-grace", deadGrace];
  const options = { nodes, nodeArguments, client: { timeout: 10_000 } };
  await withLocalSession(options, async ({ cluster, cache }) => {
    await cluster.untilSafe();
    await fill(cache);
    const reader = new Reader(cache);
    try {
      await use({ cluster, reader });
    } finally {
      await reader.stop();
    }
    expect(reader.failures).toEqual([]);
    await checkAll(cache);
  });
}

async function fill(cache: Cache): Promise<void> {
  for (let start = 0; start < KEYS; start += 500) {
    await cache.setMany(keys(start, 500).map((key) => [key, `value of ${key}`] as const));
  }
}

async function checkAll(cache: Cache): Promise<void> {
  for (let start = 0; start < KEYS; start += 1_000) {
    const values = await cache.getMany(keys(start, 1_000));
    expect(values).toEqual(keys(start, 1_000).map((key) => `value of ${key}`));
  }
}

function keys(start: number, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `key:${(start + index) % KEYS}`);
}

/** Reads the keys continuously, and records those that are missing. */
class Reader {
  readonly missed: string[] = [];
  readonly failures: string[] = [];
  readonly #ended: Promise<void>;
  #isStopped = false;

  constructor(cache: Cache) {
    this.#ended = this.#run(cache);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
  }

  async #run(cache: Cache): Promise<void> {
    for (let start = 0; !this.#isStopped; start += READ_KEYS) {
      const some = keys(start * 7, READ_KEYS);
      try {
        const values = await cache.getMany(some);
        values.forEach((value, index) => {
          if (value === undefined && this.missed.length < 10) this.missed.push(some[index]!);
        });
      } catch (error) {
        if (this.failures.length < 10) this.failures.push(String(error));
      }
      await new Promise((resolve) => setTimeout(resolve, READ_PAUSE_MS));
    }
  }
}

/** Waits until the node is part-way through its transfer. Returns the number of entries copied so far. */
async function untilMiddle(
  cluster: LocalCluster,
  name: string,
  total: number,
  before: ReadonlyMap<string, NodeStatus> = new Map(),
): Promise<number> {
  const earlier = before.get(name)?.copied.entriesTotal ?? 0;
  const received = await waitFor(
    async () => {
      const status = await cluster.status(name).catch(() => undefined);
      const count = (status?.copied.entriesTotal ?? 0) - earlier;
      return count >= MIDDLE_MIN * total ? count : undefined;
    },
    { what: `${name} to be in the middle of its transfer`, intervalMs: 10 },
  );
  expect(received).toBeLessThan(MIDDLE_MAX * total);
  return received;
}

/** Waits until every node has removed the named node from its ring. */
async function untilOut(cluster: LocalCluster, name: string): Promise<void> {
  const isOut = async (): Promise<boolean> =>
    [...(await cluster.statuses()).values()].every(
      ({ members }) => !members.some(({ id, ringState }) => id === name && isInRing(ringState)),
    );
  await waitFor(isOut, { what: `${name} to be out of the ring`, timeoutMs: 90_000 });
}

/** Returns how many entries the node received, and how many it gained, between two status samples. */
function since(
  before: ReadonlyMap<string, NodeStatus>,
  after: ReadonlyMap<string, NodeStatus>,
  name: string,
): { readonly received: number; readonly gained: number } {
  const [earlier, now] = [before.get(name)!, after.get(name)!];
  return {
    received: now.copied.entriesTotal - earlier.copied.entriesTotal,
    gained: now.store.entries - earlier.store.entries,
  };
}

/** Reports the figures of the transfer. */
function report(what: string, received: number, gained: number, atKill: number): void {
  console.log(`${what}: ${received} entries received, ${gained} gained; ${atKill} at the kill`);
}
