// The credentials with which processes outside a node authenticate to it and to its host.

import { type NodeOptions, resolveNodeOptions } from "../../server/options.ts";
import { Credentials } from "../../server/security/credentials.ts";
import { newSecret } from "../../server/security/secret.ts";
import type { HostKeys } from "./host-handshake.ts";
import type { HostPlan } from "./host-messages.ts";
import type { MeetingPoint } from "./meeting-point.ts";

/** The node itself reports a credential file that has become invalid. */
const NO_LOG = { error() {}, warn() {}, info() {}, debug() {} };

/**
 * Returns a node's credentials. Files are read again at each access, to allow rotation.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming a file that cannot be used
 */
export function credentialsOf(options: NodeOptions): Pick<Credentials, "secrets" | "tls"> {
  const credentials = new Credentials(resolveNodeOptions(options), NO_LOG);
  return {
    get secrets() {
      credentials.reload();
      return credentials.secrets;
    },
    get tls() {
      credentials.reload();
      return credentials.tls;
    },
  };
}

/** Returns the keys for the handshake with the plan's host. */
export function keysOf(
  { topic, node, places }: Pick<HostPlan, "topic" | "node" | "places">,
  point: MeetingPoint,
): HostKeys {
  // Without a published secret, use one that no host can know.
  if (places === undefined) return { topic, secrets: () => [point.readSecret() || newSecret()] };
  const credentials = credentialsOf(node);
  return { topic, secrets: () => credentials.secrets };
}
