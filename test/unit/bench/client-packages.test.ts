// Where the benchmarks look for third-party clients.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { loadPackage } from "../../../src/benchmarks/load/client-packages.ts";

test.each(["ioredis", "redis", "memjs"] as const)("loadPackage prefers the current folder's %s", (name) => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-clients-"));
  mkdirSync(join(folder, "node_modules", name), { recursive: true });
  writeFileSync(join(folder, "node_modules", name, "index.js"), 'module.exports = "own";');
  const cwd = vi.spyOn(process, "cwd").mockReturnValue(folder);
  onTestFinished(() => {
    cwd.mockRestore();
    rmSync(folder, { recursive: true });
  });

  expect(loadPackage(name)).toBe("own");
});
