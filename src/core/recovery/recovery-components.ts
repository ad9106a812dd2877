// Wires together the components that decide which cluster a node belongs to, and which of its data it trusts.

import { Bootstrap, type BootstrapParts } from "../lifecycle/bootstrap.ts";
import type { Now } from "../state-machine.ts";
import { ClusterMerge, type ClusterMergeParts } from "./cluster-merge.ts";
import { IsolationGuard } from "./isolation-guard.ts";
import { MajorityLossRecovery } from "./majority-loss-recovery.ts";
import { RestoreWindow, type RestoreWindowParts } from "./restore-window.ts";
import { SeedListing } from "./seed-listing.ts";

export interface RecoveryComponents {
  readonly bootstrap: Bootstrap;
  readonly isolation: IsolationGuard;
  readonly recovery: MajorityLossRecovery;
  readonly merge: ClusterMerge;
  readonly restoreWindow: RestoreWindow;
}

export function createRecoveryComponents(
  given: BootstrapParts & Omit<ClusterMergeParts & RestoreWindowParts, keyof RecoveryComponents | "listing">,
  now: Now,
): RecoveryComponents {
  const listing = new SeedListing();
  const bootstrap = new Bootstrap(given, now);
  const isolation = new IsolationGuard({ ...given, listing });
  const parts = { ...given, listing, bootstrap, isolation };
  const recovery = new MajorityLossRecovery(parts);
  const restoreWindow = new RestoreWindow(parts);
  return { bootstrap, isolation, recovery, restoreWindow, merge: new ClusterMerge({ ...parts, recovery }) };
}
