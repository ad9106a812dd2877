// @module-tag soak

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { describe, expect, test, vi } from "vitest";
import { HostNetwork } from "../../../cluster/namespaces.ts";
import { safetyViolations } from "../../../cluster/scenarios.ts";
import { liveInZones } from "../../../cluster/zones.ts";

const ip = (...words: string[]): string => execFileSync("ip", words, { encoding: "utf8", stdio: "pipe" });
const hosts = (): string => ip("netns", "list");

describe.skipIf(HostNetwork.obstacle() !== undefined)("nodes in zones, on hosts of their own", () => {
  test("lose no write while nodes join, restart, and are lost with their zone", async () => {
    const result = await liveInZones({ nodes: 6, zones: 3, keys: 500 });

    expect(safetyViolations(result)).toEqual([]);
    expect(result.rounds).toHaveLength(5);
    expect(hosts()).not.toContain(`rh${process.pid}-`);
  });

  test("leave nothing behind when Ctrl-C ends the run, even twice", async () => {
    const run = spawn(process.execPath, ["--import", "tsx", "cluster/chaos.ts", "--nodes", "6"], {
      stdio: "ignore",
    });
    const pid = await vi.waitFor(() => {
      const found = ip("netns", "pids", `rh${run.pid}-1`).trim();
      expect(found).toMatch(/^\d+$/);
      return Number(found);
    });

    run.kill("SIGINT");
    run.kill("SIGINT");
    const [code] = await once(run, "exit");

    expect(code).toBe(130);
    expect(hosts()).not.toContain(`rh${run.pid}-`);
    expect(ip("link")).not.toContain(`rh${run.pid}`);
    await vi.waitFor(() => expect(() => process.kill(pid, 0)).toThrow("ESRCH"));
  });
});
