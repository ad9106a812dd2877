import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { IDLE_AFTER_MS } from "../../../../src/core/liveness/idle-detector.ts";
import type { NodeCore } from "../../../../src/core/node-core.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { MiniCluster } from "../mini-cluster.ts";

const HOUSEKEEPING_MS = 50;

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function idleCluster(): { cluster: MiniCluster; core: NodeCore } {
  const cluster = MiniCluster.settled(hashes, ["n1", "n2", "n3"]);
  cluster.run(IDLE_AFTER_MS + 5_000);
  return { cluster, core: cluster.nodes.get("n1")!.core };
}

/** Runs the cluster for a second, and returns the longest time that the node planned to sleep in it. */
function longestSleepMs(cluster: MiniCluster, core: NodeCore): number {
  let longestMs = 0;
  for (let ms = 0; ms < 1_000; ms++) {
    longestMs = Math.max(longestMs, core.deadline() - cluster.now.monoMs);
    cluster.run(1);
  }
  return longestMs;
}

describe("An idle node", () => {
  test("wakes less often, also with a client's heartbeats, until a request or a direct read arrives", () => {
    const { cluster, core } = idleCluster();
    cluster.input("n1", { kind: "client", client: 1, request: { kind: "ping", sentMs: 0 } });
    expect(longestSleepMs(cluster, core)).toBeGreaterThan(2 * HOUSEKEEPING_MS);

    cluster.request("n1", { kind: "get", key: "key", read: "one", want: "value", notAfter: 0 });
    expect(longestSleepMs(cluster, core)).toBeLessThanOrEqual(HOUSEKEEPING_MS);

    cluster.run(IDLE_AFTER_MS);
    expect(longestSleepMs(cluster, core)).toBeGreaterThan(2 * HOUSEKEEPING_MS);

    core.getAlone("key", "any", cluster.now);
    expect(longestSleepMs(cluster, core)).toBeLessThanOrEqual(HOUSEKEEPING_MS);
  });

  test("notices a silent member within a second, and is not idle while the member is missing", () => {
    const { cluster, core } = idleCluster();
    const silent = cluster.nodes.get("n3")!.core.view.self;
    cluster.isLost = (from, to) => from === silent || to === silent;

    cluster.runUntil(() => !core.view.isUsable(silent), 1_000);

    expect(longestSleepMs(cluster, core)).toBeLessThanOrEqual(HOUSEKEEPING_MS);
    cluster.run(2 * IDLE_AFTER_MS);
    expect(longestSleepMs(cluster, core)).toBeLessThanOrEqual(HOUSEKEEPING_MS);
  });

  test.each([0, 130, 260, 390])(
    "sends no probes, but suspects a member in 1.8 s that falls silent %i ms later",
    (phaseMs) => {
      const { cluster, core } = idleCluster();
      const kinds = new Set<string>();
      cluster.isLost = (_from, _to, kind) => !kinds.add(kind);
      cluster.run(2_000 + phaseMs);
      expect(kinds).toContain("leasePing");
      expect(kinds).not.toContain("probe");

      cluster.isLost = (from, to) => from === "n3" || to === "n3";
      cluster.run(1_800);

      expect(core.status(cluster.now).members.find(({ id }) => id === "n3")?.liveness).toBe("suspect");
    },
  );

  test.each([0, 80, 160])("removes an expired entry on time, %i ms into a heartbeat interval", (phaseMs) => {
    const cluster = MiniCluster.settled(hashes, ["n1"]);
    const { store } = cluster.nodes.get("n1")!;
    const ttlMs = 2 * IDLE_AFTER_MS + phaseMs;
    const value = new Uint8Array(1);
    const change = { type: "set", value, format: 1, ttlMs, condition: "none", ifVersion: 0 };
    cluster.set("n1", "key", "", { change });
    cluster.run(ttlMs - 1);
    expect(store.stats().entries).toBe(1);

    cluster.run(HOUSEKEEPING_MS + 2);

    expect(store.stats().entries).toBe(0);
  });
});
