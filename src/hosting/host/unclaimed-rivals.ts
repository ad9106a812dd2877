// Finds the local caches of 0.11.0 that `cache-claim.ts` would miss, because they claim no name. It sees
// those with this temp folder, and in other folders only on Linux. Delete this file when 0.11.0 is refused.

import { isAbsolute } from "node:path";
import { isDeployed, topicsOf } from "../channel/environments.ts";
import type { HostPlan } from "../channel/host-messages.ts";
import { backgroundHosts } from "../channel/host-process.ts";
import { packageNameOf } from "../channel/package-name.ts";
import { describeCache } from "../find-local-cache.ts";
import { survivedCluster } from "./user-record.ts";

/** Less than a user's watchdog allows, because the user waits meanwhile. */
const ANSWER_MS_MAX = 2_500;

/** @param secret That of the asking host, which is not its own rival. */
export async function hasUnclaimedRival(plan: HostPlan, secret: string | undefined): Promise<boolean> {
  const { application: own, packageName, environment = "" } = plan;
  const folders = backgroundHosts()
    .map(({ application }) => application)
    .filter((folder) => isAbsolute(folder) && packageNameOf(folder) === packageName);
  for (const application of new Set([own, ...folders]))
    for (const topic of topicsOf(application).filter((each) => survivedCluster(each) !== undefined)) {
      const other = await describeCache(topic, ANSWER_MS_MAX);
      if (other?.environment === undefined || other.secret === secret) continue;
      const pair = [environment, other.environment];
      const isMeant = environment === other.environment || pair.includes("");
      if (isMeant && (application === own || pair.some(isDeployed))) return true;
    }
  return false;
}
