// Refuses a local cache on a platform that runs several instances, each of which would have its own keys and
// could hold the same lock. Test runners and builds of Next.js run there too, as one instance.

import { optionError } from "../../base/errors.ts";
import { hasTestRunner, type ProcessFacts } from "../channel/environments.ts";
import { isSwitchedOn } from "../settings.ts";

/** For each platform that runs several instances, a variable that it sets. */
const PLATFORMS = {
  KUBERNETES_SERVICE_HOST: "Kubernetes",
  ECS_CONTAINER_METADATA_URI_V4: "ECS",
  ECS_CONTAINER_METADATA_URI: "ECS",
  DYNO: "Heroku",
  K_SERVICE: "Cloud Run",
  CLOUD_RUN_JOB: "Cloud Run",
  GAE_INSTANCE: "App Engine",
  FLY_APP_NAME: "Fly",
  FLY_MACHINE_ID: "Fly",
  VERCEL: "Vercel",
  AWS_LAMBDA_FUNCTION_NAME: "AWS Lambda",
  WEBSITE_INSTANCE_ID: "Azure App Service",
  CONTAINER_APP_REPLICA_NAME: "Azure Container Apps",
  RENDER_INSTANCE_ID: "Render",
  RAILWAY_REPLICA_ID: "Railway",
  CF_INSTANCE_GUID: "Cloud Foundry",
  NOMAD_ALLOC_ID: "Nomad",
} as const;

/** @throws {CacheError} ERR_INVALID_OPTION if the process is one of possibly several instances */
export function checkPlatform(facts: ProcessFacts): void {
  const { env } = facts;
  const platform = Object.entries(PLATFORMS).find(([name]) => env[name])?.[1];
  if (platform === undefined || isSwitchedOn("RINGHOLD_LOCAL", env)) return;
  if (hasTestRunner(facts) || env.NEXT_PHASE === "phase-production-build") return;
  // Vercel's tools also set its variables on a developer's machine.
  if (env.VERCEL_ENV === "development") return;
  throw optionError(
    "RINGHOLD_LOCAL",
    `Cannot use a local cache on ${platform}, where instances would share no keys and could all hold the same ` +
      "lock: set RINGHOLD_URL to use a cluster, RINGHOLD_JOIN to form one, or RINGHOLD_LOCAL=1 for a cache in each instance, as in a build, a test or an emulator",
  );
}
