// When a host gives way to a successor with another release or other node options.
//
// A host stays while any user has its configuration, so two processes that differ cannot replace it back and
// forth. After a reload no such user is left, and the longest-attached user starts the successor.

import { createHash } from "node:crypto";
import { BUILD } from "../../server/observability/build-version.ts";
import type { NodeOptions } from "../../server/options.ts";
import { type Configuration, LINGER_MS } from "../channel/host-messages.ts";

/** How long a node with users waits for the process with its configuration, which may be restarting. */
const RESTART_MS = 2_000;

export function configurationOf({ readyTimeout: _, ...options }: NodeOptions): Configuration {
  const given = Object.entries({ ...options, version: BUILD }).filter(([, value]) => value !== undefined);
  const digest = (value: unknown): string => createHash("sha256").update(JSON.stringify(value)).digest("hex");
  return Object.fromEntries(given.map(([name, value]) => [name, digest(value)]));
}

/** The names of the settings in `wanted` that `running` lacks or has with another value. */
export function unmetSettings(wanted: Configuration, running: Configuration): string[] {
  return Object.keys(wanted).filter((name) => wanted[name] !== running[name]);
}

export interface Candidate {
  readonly configuration: Configuration;
  /** Whether the user has been given the node's address, and so may have calls in flight. */
  readonly isGreeted: boolean;
}

/**
 * Returns the user that should start a successor, and for how long that must have been so; `undefined` if
 * the host stays.
 *
 * @param users In the order in which they attached.
 */
export function chooseReplacement<User extends Candidate>(
  running: Configuration,
  users: readonly User[],
): { readonly user: User; readonly afterMs: number } | undefined {
  if (users[0] === undefined || users.some((user) => hasConfiguration(user, running))) return undefined;
  const user = users.find(({ configuration }) => unmetSettings(configuration, running).length > 0);
  // A process that only omits options is more often a script than a new version of the application.
  if (user === undefined) return { user: users[0], afterMs: LINGER_MS };
  return { user, afterMs: users.some(({ isGreeted }) => isGreeted) ? RESTART_MS : 0 };
}

export function hasConfiguration({ configuration }: Candidate, running: Configuration): boolean {
  return unmetSettings(configuration, running).length + unmetSettings(running, configuration).length === 0;
}
