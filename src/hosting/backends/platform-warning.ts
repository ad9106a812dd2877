// Warns of a local cache on a platform that runs several instances, where it is rarely what its user expects.

import { isSwitchedOn } from "../settings.ts";
import { warn } from "../warn.ts";

/** The `globalThis` key that is set once this process has warned. */
const WARNED = Symbol.for("ringhold.platformWarning");

/** For each platform that runs several instances, a variable that it sets. */
const PLATFORMS = {
  KUBERNETES_SERVICE_HOST: "Kubernetes",
  ECS_CONTAINER_METADATA_URI_V4: "ECS",
  ECS_CONTAINER_METADATA_URI: "ECS",
  DYNO: "Heroku",
  K_SERVICE: "Cloud Run",
  CLOUD_RUN_JOB: "Cloud Run",
  FLY_APP_NAME: "Fly",
  FLY_MACHINE_ID: "Fly",
  VERCEL: "Vercel",
  AWS_LAMBDA_FUNCTION_NAME: "AWS Lambda",
} as const;

/** Emits {@link platformWarning} once per process. */
export function warnOnPlatform(environment: NodeJS.ProcessEnv): void {
  const shared = globalThis as { [WARNED]?: true };
  const text = platformWarning(environment);
  if (text === undefined || shared[WARNED]) return;
  shared[WARNED] = true;
  warn(text);
}

/** Returns the warning for a local cache on a platform with several instances; `undefined` elsewhere. */
export function platformWarning(environment: NodeJS.ProcessEnv): string | undefined {
  const platform = Object.entries(PLATFORMS).find(([name]) => environment[name])?.[1];
  if (platform === undefined || isSwitchedOn("RINGHOLD_LOCAL", environment)) return undefined;
  return (
    `On ${platform}, each instance has its own local cache, so instances share no keys and all can hold the ` +
    "same lock: set RINGHOLD_JOIN or RINGHOLD_URL, or set RINGHOLD_LOCAL=1 if this is intended"
  );
}
