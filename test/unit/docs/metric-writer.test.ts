// Checks the metrics and the alert rules with Prometheus' promtool, if it is installed.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { fullMetricsPage } from "../../support/metrics-page.ts";
import { hasProgram } from "../../support/programs.ts";
import { ONE_EVENT_OF_EACH_TYPE } from "../server/fakes.ts";

const HAS_PROMTOOL = await hasProgram("promtool", ["--version"]);

function promtool(args: readonly string[], input = ""): object {
  const { status, stderr } = spawnSync("promtool", args, { input, encoding: "utf8" });
  return { status, stderr };
}

test("every metric has a base unit, and stalls are counted in seconds", () => {
  const page = fullMetricsPage();

  expect(page).not.toMatch(/^\w+_(?:ms|milli|micro|minutes|[kmg]b)/m);
  expect(page).toContain(`\nringhold_stalled_seconds_total ${ONE_EVENT_OF_EACH_TYPE.stalled.ms / 1_000}\n`);
});

test.runIf(HAS_PROMTOOL)("promtool accepts every metric", () => {
  const page = fullMetricsPage();

  expect(promtool(["check", "metrics"], page)).toEqual({ status: 0, stderr: "" });
});

test.runIf(HAS_PROMTOOL)("alerts fire when all nodes are down, in an outage, and when snapshots fail", () => {
  const file = fileURLToPath(new URL("alerts.promtool.yaml", import.meta.url));

  expect(promtool(["test", "rules", file])).toEqual({ status: 0, stderr: "" });
});
