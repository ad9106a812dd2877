// Finds the current folder's local cluster, for commands without `--server`. A state directory is ignored if
// it is unreadable, belongs to another user, or has no running node.

import { statSync } from "node:fs";
import { processState } from "../io/os/os-process.ts";
import { addressOf, STATE_DIRECTORY, StateDirectory } from "./state-directory.ts";

export interface LocalServer {
  /** `host:port` of each running node. */
  readonly seeds: readonly string[];
  readonly clusterName: string | undefined;
  /** Path of the cluster's secret file, if it has one. */
  readonly secretFile: string | undefined;
}

/** Returns how to connect to the current folder's local cluster, or `undefined` if none is running. */
export function localServer(path = STATE_DIRECTORY): LocalServer | undefined {
  try {
    // Commands send secrets to the addresses in `cluster.json`, so do not trust another user's directory.
    if (statSync(path).uid !== (process.getuid?.() ?? 0)) return undefined;
    const state = new StateDirectory(path).read();
    const running = (state?.nodes ?? []).filter(
      ({ process }) => process !== undefined && processState(process) === "running",
    );
    if (running.length === 0) return undefined;
    return { seeds: running.map(addressOf), clusterName: state?.clusterName, secretFile: state?.secretFile };
  } catch {
    return undefined;
  }
}
