// Runs the README's session with a local cluster. The manual's other commands share a cluster, which this
// session would stop.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { COMMAND } from "../../../support/ensure-built.ts";
import { examplesOf, readPage } from "../../../support/pages.ts";

/** Masks ports and times. */
const masked = (text: string): string => text.replaceAll(/:\d+|[\d.]+ s\b/g, "N").trim();

test("The README's commands print what it shows, through the kill of a node", async () => {
  const cwd = mkdtempSync(join(tmpdir(), "ringhold-readme-"));
  const env = { ...process.env };
  const run = (line: string) =>
    promisify(execFile)(process.execPath, [COMMAND, ...line.split(" ")], { cwd, env });
  onTestFinished(async () => {
    await Promise.allSettled([run("cluster stop")]);
    rmSync(cwd, { recursive: true });
  });
  const session = examplesOf(readPage("README.md")).find(({ language }) => language === "shellsession")!;
  const steps = session.text.split("$ npx ringhold ").slice(1);

  expect(steps.length).toBeGreaterThan(3);
  let page: string | undefined;
  for (const step of steps) {
    const [line = "", ...shown] = step.split("\n");
    // The page that the first command recommends must be there to show the kill.
    if (line === "cluster stop") expect((await fetch(page!)).ok).toBe(true);
    const { stdout } = await run(line.replace("cluster start", "$& --port 0"));
    page ??= /http:\S+/.exec(stdout)?.[0];
    env.RINGHOLD_URL = /ringhold:\S+/.exec(stdout)?.[0] ?? env.RINGHOLD_URL;
    expect(masked(stdout)).toContain(masked(shown.join("\n")));
  }
});
