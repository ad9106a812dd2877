// Tests which processes count as the same application, and therefore share a local cache.
// @module-tag posix

import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { applicationOf } from "../../../src/hosting/channel/application-identity.ts";

let root: string;

beforeAll(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "ringhold-identity-")));
  const files = ["shop/package.json", "shop/src/main.js", "blog/package.json", "loose/job.js", "bin/bash"];
  for (const file of [
    ...files,
    "node_modules/other/package.json",
    "node_modules/tool/package.json",
    "node_modules/tool/ProcessContainer.js",
  ]) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), "");
  }
  symlinkSync(join(root, "shop"), join(root, "current"));
  symlinkSync(join(root, "node_modules/tool/package.json"), join(root, "bin/tool"));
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
    ["PM2's wrapper", "node_modules/tool/ProcessContainer.js", "shop/src/main.js", "shop"],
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
    [true, "/app/node_modules/mocha/bin/mocha.js", { NODE_ENV: "development" }],
    [true, "/app/node_modules/.pnpm/playwright@1.50.0/node_modules/playwright/lib/common/process.js", {}],
    [true, "C:\\app\\node_modules\\jasmine\\bin\\jasmine.js", {}],
    [true, "/usr/local/bin/mocha", {}],
    [true, "/app/check.js", { npm_lifecycle_event: "test:unit" }],
    [true, "/app/server.js", { TEST_WORKER_INDEX: "0" }],
    [true, "/app/server.js", { JEST_WORKER_ID: "1", NODE_ENV: "development" }],
    [false, "/app/server.js", { JEST_WORKER_ID: "1", NODE_ENV: "production" }],
    [false, "/app/node_modules/jest-worker/build/processChild.js", { JEST_WORKER_ID: "1" }],
    [false, "/app/server.js", { npm_lifecycle_event: "testnet" }],
    [false, "/app/node_modules/tapestry/cli.js", {}],
    [false, "/home/mocha/server.js", {}],
  ])("counts a process as a test (%s) with the script %s and %j", (isTest, script, env) => {
    const name = applicationOf({ argv: ["node", script], env, cwd: () => root }, "shop");

    expect(name).toBe(isTest ? "shop (test)" : "shop");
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
