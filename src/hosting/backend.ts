// The interface between `createCache` and its backends: a remote cluster, an embedded node, or a local cache.

import { type CacheOptions, resolveClientOptions } from "../client/calls/options.ts";
import type { ResolvedClientOptions } from "../client/driver/client-settings.ts";
import type { Dial } from "../client/driver/connections.ts";
import type { RunningServer } from "../server/node.ts";
import type { NodeOptions } from "../server/options.ts";

/** How long `createCache` waits for a host's node to listen. Only loading a snapshot takes over a second. */
export const START_MS_MAX = 10_000;

/** The settings for a backend that may start a node. */
export interface BackendPlan {
  readonly client: CacheOptions;
  readonly node: NodeOptions;
  /** Whether `createCache` waits until the node is ready; false with the option `lazy`. */
  readonly waits: boolean;
  readonly isInProcess: boolean;
}

/** The cluster behind a `createCache` call: how to connect to it, and how to stop a node started for it. */
export interface Backend {
  readonly client: ResolvedClientOptions;
  readonly dial?: Dial;
  /** Ends this cache's use of its node, if any. Called after the client has closed. */
  release(): Promise<void>;
}

/** Returns the options of a client of a node in this process. */
export function ownClientOptions(server: RunningServer, given: CacheOptions): ResolvedClientOptions {
  const ownNode = { address: server.address, read: server.readOwnReplica };
  return Object.assign(nodeClientOptions(server, given), { ownNode });
}

/** Returns the options of a client that has its node's zone and credentials. */
export function nodeClientOptions(
  { url, zone, credentials }: Pick<RunningServer, "url" | "zone" | "credentials">,
  given: CacheOptions,
): ResolvedClientOptions {
  // Pass the secrets as a function, so that each new connection gets the node's latest reloaded secrets.
  const secret =
    credentials.secrets.length === 0 ? undefined : () => credentials.secrets as readonly string[];
  return {
    ...resolveClientOptions(url, {
      ...given,
      zone: given.zone ?? (zone || undefined),
      secret,
      tls: credentials.tls,
    }),
    get tls() {
      return credentials.tls;
    },
  };
}
