import { describe, expect, test } from "vitest";
import { type ChaosRow, isChaosRowKept, runChaos } from "../../cluster/chaos-run.ts";
import { HostNetwork } from "../../cluster/namespaces.ts";

const SHORT = { rate: 300, keys: 1_000, seed: 5 };

function broken(rows: readonly ChaosRow[]): unknown {
  return rows.filter((row) => !isChaosRowKept(row));
}

describe("a chaos run", () => {
  test("loses nothing when plain processes are killed and paused", async () => {
    const { rows, obstacle } = await runChaos({
      ...SHORT,
      minutes: 0.2,
      isPlain: true,
      only: ["kill", "pause"],
    });

    expect(obstacle).toBe("plain processes were asked for");
    expect(rows.length).toBeGreaterThan(0);
    expect(broken(rows)).toEqual([]);
  });

  test.skipIf(HostNetwork.obstacle() !== undefined)(
    "loses nothing when a host is cut off, and leaves no network behind",
    async () => {
      const { rows, obstacle } = await runChaos({ ...SHORT, minutes: 0.1, only: ["isolate"] });

      expect(obstacle).toBeUndefined();
      expect(rows.map(({ fault }) => fault)).toContain("cut off, both ways");
      expect(broken(rows)).toEqual([]);
    },
  );
});
