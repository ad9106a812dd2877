// The `ringhold doctor` check for nodes that refuse connections at a limit, or soon will. Pure.

import { CONNECTION_LIMITS, type ConnectionLimit } from "../../io/flow-control/connection-limits.ts";
import { type Finding, risk, wrong } from "./finding.ts";

/** From this share of a limit, a deploy that briefly runs old and new instances can reach it. */
const USAGE_HIGH = 0.9;

/** What a node's metrics say about one of its limits. */
export interface LimitState {
  readonly limit: ConnectionLimit;
  /** The share of the limit that is in use; 0 if the node does not report it. */
  readonly usage: number;
  readonly refusedTotal: number;
}

/** Reports each limit that is (nearly) reached, or that refused a client between the samples. */
export function checkConnections(
  id: string,
  before: readonly LimitState[] | undefined,
  now: readonly LimitState[],
): readonly Finding[] {
  return now.flatMap(({ limit, usage, refusedTotal }): readonly Finding[] => {
    const [reason, cure = ""] = CONNECTION_LIMITS[limit].split(": ");
    const refusedBefore = before?.find((each) => each.limit === limit)?.refusedTotal ?? refusedTotal;
    if (usage >= 1 || refusedTotal > refusedBefore)
      return [wrong(`${id} refuses new clients: ${reason}`, cure)];
    if (usage < USAGE_HIGH) return [];
    const name = limit === "address" ? "connection limit for one address" : "connection limit";
    return [risk(`${id} uses ${Math.floor(100 * usage)} % of its ${name}`, cure)];
  });
}
