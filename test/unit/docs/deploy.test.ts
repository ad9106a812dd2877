// Checks the deployment files without running them: nodes accept every setting, and related values agree. The
// tests in test/system/sequential/deploy run the files.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { parseBytes } from "../../../src/base/text/units.ts";
import { derivePassword } from "../../../src/io/security/derived-passwords.ts";
import { allRows, codesIn, readPage } from "../../support/pages.ts";
import { hasProgram, run } from "../../support/programs.ts";
import { ringhold } from "../../support/run-command.ts";

const read = (name: string) =>
  readFileSync(new URL(`../../../cluster/deploy/${name}`, import.meta.url), "utf8");
const STATEFUL_SET = "chart/templates/statefulset.yaml";

test.each(["Dockerfile", "compose.yaml", "embedded.yaml", "chart/templates/_env.tpl", "ringhold.service"])(
  "%s sets only what a node takes from its environment",
  async (name) => {
    const { stdout: help } = await ringhold(["node", "--help"]);
    const known = new Set([...(help.match(/RINGHOLD_[A-Z_]+/g) ?? []), "RINGHOLD_SECRET"]);
    const used = new Set(read(name).match(/RINGHOLD_[A-Z_]+/g));

    expect(used.size).toBeGreaterThan(0);
    expect([...used].filter((setting) => !known.has(setting))).toEqual([]);
  },
);

test.each(["alerts.yaml", "grafana.json"])("%s asks only for metrics that there are", (name) => {
  const named = read(name).match(/ringhold_[a-z_]+/g) ?? [];
  const known = allRows(readPage("docs/api/metrics.md")).flatMap(
    ({ metric = "" }) => codesIn(metric)[0] ?? [],
  );

  expect(named.length).toBeGreaterThan(2);
  expect(
    named.filter((metric) => !known.includes(metric.replace(/(?<=_seconds)_(bucket|count)$/, ""))),
  ).toEqual([]);
});

test("Containers have the 320 MiB beyond --memory that the manual recommends", () => {
  const spare = (budget: string, limit: string) => parseBytes(limit)! - parseBytes(budget)!;
  const [, whole = "", entries = ""] =
    /mem_limit: (\w+)[\s\S]*RINGHOLD_MEMORY: (\w+)/.exec(read("compose.yaml")) ?? [];

  expect(spare(entries, `${whole}b`)).toBe(320 * 2 ** 20);
  expect(read(STATEFUL_SET)).toContain("add .Values.memoryMiB 320");
  expect(read("../../docs/operations.md")).toContain("Give the process 320 MiB more");
});

test("The chart and its instructions name one version, which is not behind the package's", () => {
  const { version } = JSON.parse(read("../../package.json"));
  const [, chart = ""] = /^version: (.*)\nappVersion: \1$/m.exec(read("chart/Chart.yaml")) ?? [];

  expect(chart.localeCompare(version, "en", { numeric: true })).toBeGreaterThanOrEqual(0);
  expect(read("README.md")).toContain(`/ringhold:${chart}"`);
});

test("The chart's schema has every value of values.yaml", () => {
  const { properties } = JSON.parse(read("chart/values.schema.json"));

  expect(Object.keys(properties)).toEqual(expect.arrayContaining(read("chart/values.yaml").match(/^\w+/gm)!));
});

describe.runIf(await hasProgram("helm", ["version"]))("helm template", () => {
  const render = (values: string) =>
    run(
      "helm",
      ["template", "cluster/deploy/chart", "--set", "image.repository=image", "--values", "-"],
      values,
    );

  test.each([
    "stopTimeoutSeconds: 120s",
    "memoryMiB: 2048Mi",
    "memory: 2Gi",
    "nodes: three",
    "image: { tag: 1234e56 }",
    'redis: { enabled: "false" }',
    "persistence: { size: 4 }",
  ])("refuses %s", async (values) => {
    await expect(render(values)).rejects.toThrow(new RegExp(`schema.*${values.split(":")[0]}`, "s"));
  });

  test.each([
    ['memoryMiB: "2048"', '"2048mb"'],
    ["env: { RINGHOLD_VALUE_BYTES_MAX: 16777216 }", '"16777216"'],
    ["env: { RINGHOLD_RECOVER: never }", '"never"'],
    ["env:", '"1024mb"'],
    ["redis: { unordered: true }", '"true"'],
    ["redis: { redirects: true }", '"true"'],
  ])("renders %s as %s", async (values, text) => {
    expect(await render(values)).toMatch(new RegExp(`value"?: ?${text}`));
  });

  test.each([
    ["nodes: 3", "/readyz"],
    ["readiness:", "/readyz"],
    ["readiness: { quorum: true }", '"/readyz?quorum=true"'],
  ])("renders %s with the readiness probe %s", async (values, path) => {
    expect(await render(values)).toContain(`path: ${path},`);
  });

  test("gives Redis clients and Prometheus the passwords that the nodes derive from the secret", async () => {
    const page = await render("nodes: 3");
    const stored = (key: string) => atob(new RegExp(`^  ${key}: "(.+)"$`, "m").exec(page)![1]!);

    for (const purpose of ["redis", "monitor"] as const)
      expect(stored(`${purpose}-password`)).toBe(derivePassword(stored("secret"), purpose));
  });

  test("sets a variable once, to the value of env, when the chart sets it too", async () => {
    const page = await render("env: { RINGHOLD_ZONE: east, RINGHOLD_MEMORY: 64mb }");

    expect(page.match(/^.*RINGHOLD_(ZONE|MEMORY).*$/gm)?.map((line) => line.trim())).toEqual([
      '- { name: "RINGHOLD_MEMORY", value: "64mb" }',
      '- { name: "RINGHOLD_ZONE", value: "east" }',
    ]);
    expect(page).toContain("RINGHOLD_JOIN");
  });

  test.each([
    ["image: { tag: 20261227 }", '"image:20261227"'],
    ["memoryMiB: 1024", 'storage: "4Gi"'],
    ["memoryMiB: 8192", 'storage: "32Gi"'],
    ["{ memoryMiB: 8192, persistence: { size: 40Gi } }", 'storage: "40Gi"'],
  ])("renders %s with %s", async (values, text) => {
    expect(await render(values)).toContain(text);
  });
});
