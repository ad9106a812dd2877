// Warns that a command lets a local cluster continue after an outage, which can discard its entries. The
// nodes' verdict knows which.

import type { LocalCluster } from "../../local/local-cluster.ts";
import { stateFlag } from "../../local/state-directory.ts";
import { waitFor } from "../../local/wait.ts";
import { collectLocalView, isUnavailable, ringMembersOf, worstStatus } from "./fetch-cluster-status.ts";
import { printNote } from "./output.ts";

/** Nodes report an outage two seconds after it began (`core/liveness/outage-monitor.ts`). */
const OUTAGE_MS_MAX = 2_500;

export async function noteDiscardOfAdd(cluster: LocalCluster, state: string): Promise<void> {
  const ring = await collectLocalView(cluster).then(ringMembersOf, () => []);
  const gone = cluster
    .nodes()
    .flatMap(({ name, state }) => (state === "gone" && ring.some(({ id }) => id === name) ? name : []));
  // Without one node, every key keeps a quorum, or a copy that is trusted.
  if (gone.length < 2) return;
  // The join would wait for the deaths to be detected too. With many replicas, no outage follows.
  await Promise.allSettled(gone.map((name) => cluster.untilDead(name)));
  const isOutage = async (): Promise<boolean> => isUnavailable(worstStatus(await collectLocalView(cluster)));
  await Promise.allSettled([
    waitFor(isOutage, { what: "an outage", timeoutMs: OUTAGE_MS_MAX, intervalMs: 100 }),
  ]);
  const loss = await pendingLoss(cluster);
  if (loss === undefined) return;
  printNote(
    `when the cluster continues without ${gone.join(", ")}, ${loss}. The other way is \`ringhold cluster restart NAME${stateFlag(state)}\` for each of them, which keeps the entries only if they return with their data`,
  );
}

export async function noteDiscardOfRestart(cluster: LocalCluster): Promise<void> {
  const loss = await pendingLoss(cluster);
  if (loss !== undefined) printNote(`unless the missing nodes return with their data, ${loss}`);
}

async function pendingLoss(cluster: LocalCluster): Promise<string | undefined> {
  const verdict = await collectLocalView(cluster).then(
    (view) => worstStatus(view).verdict,
    () => "",
  );
  const [, keys, reason] = /fail for (.+?), .* will be discarded(.*)/.exec(verdict) ?? [];
  if (keys === undefined) return undefined;
  return `${/all entries|all keys/.test(verdict) ? "all entries" : keys} will be discarded${reason}`;
}
