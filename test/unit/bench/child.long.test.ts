import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startChild } from "../../../src/benchmarks/child.ts";

const PROGRAM = `import { serveParent } from "${new URL("../../../src/benchmarks/child.ts", import.meta.url)}";
serveParent({
  echo: (value, ms) => new Promise((resolve) => setTimeout(resolve, ms, value)),
  fail: () => Promise.reject(new Error("No such key")),
  exit: () => process.exit(3),
});`;

function start() {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-child-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "child.mjs"), PROGRAM);
  type Methods = Record<"fail" | "exit", () => void> & { echo(value: unknown, ms: number): unknown };
  return startChild<Methods>(join(folder, "child.mjs"), { execArgv: ["--import", "tsx"] });
}

test("Child.ask gives each call its own result or error, also if it is sent before the child has loaded", async () => {
  await using child = start();

  const calls = [child.ask("echo", "slow", 30), child.ask("echo", [undefined], 0), child.ask("fail")];

  expect(await Promise.allSettled(calls)).toMatchObject([
    { value: "slow" },
    { value: [undefined] },
    { reason: { message: "No such key" } },
  ]);
});

test("Child.ask rejects the calls in flight and later ones when the child exits", async () => {
  await using child = start();

  await expect(child.ask("exit")).rejects.toThrow("ended with 3");
  await expect(child.ask("echo", 1, 0)).rejects.toThrow("ended with 3");
});
