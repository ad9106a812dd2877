// Divides the soak tier into shares, so that every CI run takes a part of it. With `SOAK_SHARE=3/16`, the
// runner skips the soak tests outside the third of 16 shares. A file or suite that is tagged as a whole stays
// together, because its tests share their set-up.

import { createHash } from "node:crypto";
import type { RunnerTask, RunnerTestFile, TestRunner } from "vitest";

/** Projects that belong to the soak tier without a tag. */
const SOAK_PROJECTS = ["soak-sim-full-size", "previous"];

/** Takes Vitest's runner as an argument, because the adapters' tests install their own copy of Vitest. */
export function withSoakShare(Runner: typeof TestRunner): typeof TestRunner {
  return class extends Runner {
    onCollected(files: RunnerTestFile[]): void {
      const share = process.env.SOAK_SHARE;
      if (share) for (const file of files) skipOtherShares(file, share);
    }
  };
}

export function skipOtherShares(task: RunnerTask, share: string): void {
  if (task.tags?.includes("soak") || SOAK_PROJECTS.includes(task.file.projectName ?? "")) {
    if (!isInShare(task.fullName, share)) skip(task);
  } else if (task.type === "suite") {
    for (const child of task.tasks) skipOtherShares(child, share);
    // The suite's hooks would start a cluster for nothing.
    if (task.tasks.length > 0 && task.tasks.every(({ mode }) => mode === "skip")) skip(task);
  }
}

function isInShare(name: string, share: string): boolean {
  const [number = 0, count = 0] = /^\d+\/\d+$/.test(share) ? share.split("/").map(Number) : [];
  if (number < 1 || number > count) throw new Error(`SOAK_SHARE must be like 3/16, received ${share}`);
  return createHash("sha256").update(name).digest().readUInt32BE() % count === number - 1;
}

function skip(task: RunnerTask): void {
  task.mode = "skip";
  task.result ??= { state: "skip" };
}
