// Tests which processes count as the same application, and therefore share a local cache.
// @module-tag posix

import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { applicationOf, packageOf } from "../../../src/hosting/channel/application-identity.ts";

/** Test runners that set no variable in the process that runs a test or its global setup. */
const RUNNERS = [
  ...["mocha", "jasmine", "jest", "jest-cli", "ava", "tape", "uvu", "qunit"],
  ...["@cucumber/cucumber", "@hapi/lab", "@wdio/cli", "@wdio/local-runner"],
];

let root: string;

beforeAll(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "ringhold-identity-")));
  const files = ["shop/package.json", "shop/src/main.js", "blog/package.json", "loose/job.js", "bin/bash"];
  for (const file of [
    ...files,
    "node_modules/other/package.json",
    "node_modules/tool/package.json",
    "node_modules/pm2/ProcessContainer.js",
    "node_modules/jest-worker/processChild.js",
    ...RUNNERS.map((name) => `node_modules/${name}/bin/${basename(name)}.js`),
    "shop/mocha.js",
    "shop/dist/package.json",
  ]) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), "");
  }
  const installed = ["pm2", "jest-worker", "tool", ...RUNNERS];
  for (const name of ["shop", ...installed.map((each) => `node_modules/${each}`)])
    writeFileSync(
      join(root, name, "package.json"),
      JSON.stringify({ name: name.replace("node_modules/", "") }),
    );
  symlinkSync(join(root, "shop"), join(root, "current"));
  symlinkSync(join(root, "node_modules/tool/package.json"), join(root, "bin/tool"));
  symlinkSync(join(root, "node_modules/mocha/bin/mocha.js"), join(root, "bin/runner"));
});
afterAll(() => rmSync(root, { recursive: true }));

describe("applicationOf", () => {
  test.each([
    ["a script", "shop/src/main.js", undefined, "shop"],
    ["a script without its extension", "shop/src/main", undefined, "shop"],
    ["a folder", "shop", undefined, "shop"],
    ["a script behind a link", "current/src/main.js", undefined, "shop"],
    ["a script without a package", "loose/job.js", undefined, "loose"],
    ["a tool", "bin/tool", undefined, "blog"],
    ["no script", undefined, undefined, "blog"],
    ["PM2's wrapper", "node_modules/pm2/ProcessContainer.js", "shop/src/main.js", "shop"],
    ["a shell command under PM2", "shop/src/main.js", "bin/bash", "shop"],
  ])("finds the folder for %s, when the working directory is blog", (_case, script, pm2Script, expected) => {
    const argv = script === undefined ? ["node"] : ["node", join(root, script)];
    const env = { pm_exec_path: pm2Script && join(root, pm2Script) };

    expect(applicationOf({ argv, env, cwd: () => join(root, "blog") }, undefined)).toBe(join(root, expected));
  });

  test("keeps installed programs apart when the working directory has no package", () => {
    const nameOf = (script: string) =>
      applicationOf({ argv: ["node", join(root, script)], env: {}, cwd: () => "/" }, undefined);

    expect(nameOf("node_modules/tool/cli.js")).toBe(nameOf("node_modules/tool/job.js"));
    expect(nameOf("node_modules/tool/cli.js")).not.toBe(nameOf("node_modules/other/cli.js"));
  });

  test.each([
    [true, "shop/server.js", { PLAYWRIGHT_TEST: "1" }],
    [true, "shop/server.js", { VITEST: "true", NODE_ENV: "production" }],
    [true, "shop/server.js", { JEST_WORKER_ID: "1", NODE_ENV: "development" }],
    [false, "shop/server.js", { JEST_WORKER_ID: "1", NODE_ENV: "production" }],
    [false, "node_modules/jest-worker/processChild.js", { JEST_WORKER_ID: "1" }],
    [false, "shop/server.js", { npm_lifecycle_event: "start:test" }],
    [false, "shop/server.js", { npm_lifecycle_event: "test" }],
    [false, "node_modules/lab/server.js", {}],
    [true, "node_modules/mocha/bin/mocha.js", {}],
    [true, "node_modules/jasmine/bin/jasmine.js", { NODE_ENV: "development" }],
    [true, "node_modules/mocha/bin/mocha", {}],
    [true, "bin/runner", {}],
    [false, "shop/mocha.js", {}],
  ])("counts a process as a test (%s) with the script %s and %j", (isTest, script, env) => {
    const name = applicationOf({ argv: ["node", join(root, script)], env, cwd: () => root }, "shop");

    expect(name).toBe(isTest ? "shop (test)" : "shop");
  });

  test("does not count an application as a test when its own package has the name of a runner", () => {
    const folder = join(root, "assistant");
    mkdirSync(folder);
    writeFileSync(join(folder, "package.json"), JSON.stringify({ name: "ava" }));
    const argv = ["node", join(folder, "server.js")];

    expect(applicationOf({ argv, env: { NODE_ENV: "production" }, cwd: () => folder }, "shop")).toBe("shop");
  });

  test.each(RUNNERS)("counts %s as a test when NODE_ENV is development", (name) => {
    const argv = ["node", join(root, `node_modules/${name}/bin/${basename(name)}.js`)];
    const env = { NODE_ENV: "development" };

    expect(applicationOf({ argv, env, cwd: () => root }, "shop")).toBe("shop (test)");
  });

  test("counts a worker as a test when it runs a test file of Jest", () => {
    const argv = ["node", "/app/node_modules/jest-worker/build/processChild.js"];
    vi.stubGlobal(Symbol.for("jest-native-promise"), Promise);
    onTestFinished(() => void vi.unstubAllGlobals());

    expect(applicationOf({ argv, env: { NODE_ENV: "production" }, cwd: () => root }, "shop")).toBe(
      "shop (test)",
    );
  });

  test("prefers the cluster name, and keeps tests apart", () => {
    const facts = { argv: ["node"], cwd: () => root };

    expect(applicationOf({ ...facts, env: {} }, "shop")).toBe("shop");
    expect(applicationOf({ ...facts, env: { NODE_ENV: "test" } }, "shop")).toBe("shop (test)");
    expect(applicationOf({ ...facts, env: { NODE_TEST_CONTEXT: "child" } }, "shop")).toBe("shop (test)");
  });
});

test.each([
  ["shop/src/main.js", "shop"],
  ["shop/dist/main.js", "shop"],
  ["blog/main.js", ""],
  ["node_modules/tool/cli.js", "tool"],
])("packageOf finds the nearest declared name for %s: %j", (script, name) => {
  expect(packageOf({ argv: ["node", join(root, script)], env: {}, cwd: () => "/" })).toBe(name);
});
