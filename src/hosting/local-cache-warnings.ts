// Detects settings in which a local cache is probably not what its user expects.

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

/** Returns the warning for a local cache on a platform with several instances; `undefined` elsewhere. */
export function platformWarning(environment: NodeJS.ProcessEnv): string | undefined {
  const platform = Object.entries(PLATFORMS).find(([name]) => environment[name])?.[1];
  if (platform === undefined) return undefined;
  return (
    `On ${platform}, each instance has its own local cache, so instances share no keys and all can hold the ` +
    "same lock: set RINGHOLD_JOIN or RINGHOLD_URL, or set RINGHOLD_LOCAL=1 if this is intended"
  );
}
