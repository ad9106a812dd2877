// Tests the refusal of a local cache on a platform with several instances.

import { expect, test } from "vitest";
import { checkPlatform } from "../../../src/hosting/backends/platform-check.ts";

const checkOf =
  (env: NodeJS.ProcessEnv, command = "/app/server.js") =>
  () =>
    checkPlatform({ argv: ["node", ...command.split(" ")], env, cwd: () => "/app" });

test.each([
  "KUBERNETES_SERVICE_HOST",
  "ECS_CONTAINER_METADATA_URI_V4",
  "DYNO",
  "K_SERVICE",
  "RENDER_INSTANCE_ID",
  "VERCEL",
])("checkPlatform names the three ways out when %s is set, unless RINGHOLD_LOCAL is", (name) => {
  expect(checkOf({ [name]: "set" })).toThrow(/RINGHOLD_URL.*RINGHOLD_JOIN.*RINGHOLD_LOCAL=1/);
  expect(checkOf({ [name]: "set", RINGHOLD_LOCAL: "1" })).not.toThrow();
  expect(checkOf({ [name]: "" })).not.toThrow();
});

test.each([
  [{ VITEST: "true" }, undefined],
  [{ JEST_WORKER_ID: "1", NODE_ENV: "test" }, undefined],
  [{ NEXT_PHASE: "phase-production-build", NODE_ENV: "production" }, undefined],
  [{ VERCEL_ENV: "development" }, undefined],
])("checkPlatform allows a test or build with %j and the command %s", (env, command) => {
  expect(checkOf({ DYNO: "run.1", ...env }, command)).not.toThrow();
});

test.each([
  [{ CI: "true" }, undefined],
  [{ NODE_ENV: "test" }, undefined],
  [{ npm_lifecycle_event: "build" }, undefined],
  [{ npm_lifecycle_event: "test" }, undefined],
  [{ JEST_WORKER_ID: "1", NODE_ENV: "production" }, undefined],
  [{}, "/app/node_modules/.bin/tool build"],
])("checkPlatform refuses a process with %j and the command %s", (env, command) => {
  expect(checkOf({ DYNO: "web.1", ...env }, command)).toThrow("on Heroku");
});
