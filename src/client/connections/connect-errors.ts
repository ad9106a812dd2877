// Evaluates a client's first attempt to connect, and builds the error when it fails.

import { CacheError } from "../../base/errors.ts";
import type { ClientCore } from "../client-core.ts";
import { describeFailures } from "../requests/call.ts";
import { NO_ANSWER_YET } from "./link-table.ts";

type Contact = Pick<ClientCore, "connected" | "failures">;

/** Why no node could be used: names each seed and what it said. */
export function connectError({ connected, failures: away }: Contact): CacheError {
  const waiting = connected.map((address) => ({
    address,
    code: "ERR_UNREACHABLE",
    reason: "connected, but it is not part of a ring yet",
  }));
  const failures = [...waiting, ...away];
  const codes = failures.map(({ code }) => code);
  const isRefused = codes.includes("ERR_UNAUTHORIZED");
  const isForeign = codes.length > 0 && codes.every((code) => code === "ERR_PROTOCOL");
  return new CacheError(
    isRefused ? "ERR_UNAUTHORIZED" : isForeign ? "ERR_PROTOCOL" : "ERR_UNREACHABLE",
    `Cannot connect to the cluster (${describeFailures(failures)})`,
    { details: { seeds: failures } },
  );
}

/** Whether every seed has refused this client permanently, so that retrying is pointless. */
export function isRefusedByAll({ connected, failures }: Contact): boolean {
  return (
    connected.length === 0 &&
    failures.length > 0 &&
    failures.every(({ code }) => code === "ERR_UNAUTHORIZED" || code === "ERR_PROTOCOL")
  );
}

/** Whether every seed has been tried in vain. */
export function hasFailedOnce({ connected, failures }: Contact): boolean {
  return (
    connected.length === 0 && failures.length > 0 && failures.every(({ reason }) => reason !== NO_ANSWER_YET)
  );
}
