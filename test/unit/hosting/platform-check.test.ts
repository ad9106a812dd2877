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
  [{ NODE_ENV: "test" }, undefined],
  [{}, "/app/node_modules/.bin/mocha"],
  [{ npm_lifecycle_event: "heroku-postbuild", NODE_ENV: "production" }, undefined],
  [{ npm_lifecycle_event: "build:server" }, undefined],
  [{ npm_lifecycle_event: "test:unit" }, undefined],
  [{ NEXT_PHASE: "phase-production-build", NODE_ENV: "production" }, undefined],
  [{ NODE_ENV: "production" }, "/app/node_modules/astro/astro.js build"],
  [{ CI: "true" }, undefined],
  [{ VERCEL_ENV: "development" }, undefined],
])("checkPlatform allows a test or build with %j and the command %s", (env, command) => {
  expect(checkOf({ DYNO: "run.1", ...env }, command)).not.toThrow();
});

test.each([
  [{ CI: "true", NODE_ENV: "production" }, undefined],
  [{ CI: "true", npm_lifecycle_event: "start" }, undefined],
  [{ CI: "false" }, undefined],
  [{ npm_lifecycle_event: "builder" }, undefined],
  [{ npm_lifecycle_event: "start:build" }, undefined],
  [{ npm_lifecycle_event: "build-and-serve" }, undefined],
  [{ npm_lifecycle_event: "start:test" }, undefined],
  [{ CI: "true", npm_lifecycle_event: "start:prod" }, undefined],
  [{ JEST_WORKER_ID: "1" }, "/app/node_modules/next/dist/compiled/jest-worker/processChild.js"],
  [{}, "/app/node_modules/.bin/next start"],
  [{}, "/app/server.js build"],
])("checkPlatform refuses a server with %j and the command %s", (env, command) => {
  expect(checkOf({ DYNO: "web.1", ...env }, command)).toThrow("on Heroku");
});
