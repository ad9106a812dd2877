import { describe, expect, test } from "vitest";
import { type ChaosRow, isRowSafe, runChaos } from "../../../cluster/chaos-run.ts";
import { HostNetwork } from "../../../cluster/namespaces.ts";

const SHORT = { rate: 300, keys: 1_000, seed: 5 };

function expectSafe(rows: readonly ChaosRow[]): void {
  const broken = rows.filter((row) => !isRowSafe(row));
  // A summary of failures shows only the message, not the diff.
  expect(broken, JSON.stringify(broken)).toEqual([]);
}

describe("a chaos run", () => {
  // Injects one fault of each type, except those that this machine cannot inject.
  test("loses nothing in a crash, a power loss, a pause, partitions, resets, a clock jump and out of memory", async () => {
    const only = ["kill", "power-off", "pause", "isolate", "split", "reset", "clock-ahead", "memory"];

    const { rows, missing } = await runChaos({ only, isOnePass: true, onProgress: console.log });

    expect(rows).toHaveLength(only.filter((name) => !missing.includes(name)).length);
    expectSafe(rows);
  });

  test("loses nothing under any fault", { tags: "soak", timeout: 1_200_000 }, async () => {
    const { rows } = await runChaos({ isOnePass: true, onProgress: console.log });

    expect(rows.length).toBeGreaterThan(0);
    expectSafe(rows);
  });

  test("loses nothing when plain processes are killed and paused", { tags: "soak" }, async () => {
    const { rows, obstacle } = await runChaos({
      ...SHORT,
      minutes: 0.2,
      isPlain: true,
      only: ["kill", "pause"],
    });

    expect(obstacle).toBe("plain processes were asked for");
    expect(rows.length).toBeGreaterThan(0);
    expectSafe(rows);
  });

  test.skipIf(HostNetwork.obstacle() !== undefined)(
    "loses nothing when a host is cut off, and leaves no network behind",
    { tags: "soak" },
    async () => {
      const { rows, obstacle } = await runChaos({ ...SHORT, minutes: 0.1, only: ["isolate"] });

      expect(obstacle).toBeUndefined();
      expect(rows.map(({ fault }) => fault)).toContain("cut off, both ways");
      expectSafe(rows);
    },
  );
});
