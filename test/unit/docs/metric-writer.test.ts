// Checks the metrics and the alert rules with Prometheus' promtool, if it is installed.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { fullMetricsPage } from "../../support/metrics-page.ts";
import { hasProgram } from "../../support/programs.ts";

const HAS_PROMTOOL = await hasProgram("promtool", ["--version"]);

function promtool(args: readonly string[], input = ""): object {
  const { status, stderr } = spawnSync("promtool", args, { input, encoding: "utf8" });
  return { status, stderr };
}

test("only the deprecated metric has a unit that is no base unit, and its successor counts seconds", () => {
  const page = fullMetricsPage();
  const figure = (unit: string) =>
    Number(new RegExp(`^ringhold_stalled_${unit}_total (.*)`, "m").exec(page)![1]);

  expect(fullMetricsPage({ hasDeprecated: false })).not.toMatch(/^\w+_(?:ms|milli|micro|minutes|[kmg]b)/m);
  expect(figure("seconds")).toBe(figure("milliseconds") / 1_000);
});

test.runIf(HAS_PROMTOOL)("promtool accepts every metric that is not deprecated", () => {
  const page = fullMetricsPage({ hasDeprecated: false });

  expect(promtool(["check", "metrics"], page)).toEqual({ status: 0, stderr: "" });
});

test.runIf(HAS_PROMTOOL)("alerts fire when all nodes are down, in an outage, and when snapshots fail", () => {
  const file = fileURLToPath(new URL("alerts.promtool.yaml", import.meta.url));

  expect(promtool(["test", "rules", file])).toEqual({ status: 0, stderr: "" });
});
