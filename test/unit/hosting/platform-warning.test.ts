// Tests the warning about a local cache on a platform with several instances.

import { expect, test } from "vitest";
import { platformWarning } from "../../../src/hosting/backends/platform-warning.ts";

test.each([
  "KUBERNETES_SERVICE_HOST",
  "ECS_CONTAINER_METADATA_URI_V4",
  "DYNO",
  "K_SERVICE",
  "FLY_APP_NAME",
  "VERCEL",
])("platformWarning says what to set when %s is set, unless RINGHOLD_LOCAL is", (name) => {
  expect(platformWarning({ [name]: "set" })).toContain("RINGHOLD_JOIN or RINGHOLD_URL");
  expect(platformWarning({ [name]: "set", RINGHOLD_LOCAL: "1" })).toBeUndefined();
  expect(platformWarning({ [name]: "" })).toBeUndefined();
});
