// Validation and defaults for the options of `Cache.lock` and `Cache.election`.

import { hostname } from "node:os";
import {
  checkDuration,
  type ElectionOptions,
  invalidArgument,
  type LockOptions,
} from "../../calls/arguments.ts";

const LEASE_MS = 10_000;
/** The shortest allowed lock lease. A shorter one would expire during ordinary process pauses. */
const LEASE_MS_MIN = 1_000;
const NAME_CHARACTERS_MAX = 255;

/** @throws {CacheError} ERR_INVALID_ARGUMENT */
export function resolveLock({ wait, lease }: LockOptions): { waitMs: number; leaseMs: number } {
  const leaseMs = lease === undefined ? LEASE_MS : checkDuration("lease", lease);
  if (leaseMs < LEASE_MS_MIN) throw invalidArgument("lease", "at least a second", lease);
  if (wait === undefined || wait === 0) return { waitMs: 0, leaseMs };
  const waitMs = wait === Number.POSITIVE_INFINITY ? wait : checkDuration("wait", wait);
  return { waitMs, leaseMs };
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT */
export function resolveCandidate(name: ElectionOptions["as"]): string {
  if (name === undefined) return `${hostname()}:${process.pid}`;
  if (typeof name === "string" && name.length > 0 && name.length <= NAME_CHARACTERS_MAX) return name;
  throw invalidArgument("as", `a string of 1 to ${NAME_CHARACTERS_MAX} characters`, name);
}
