// The interface between `createCache` and its backends: a remote cluster, an embedded node, or a local cache.

import {
  type CacheOptions,
  type ResolvedClientOptions,
  resolveClientOptions,
} from "../client/api/options.ts";
import type { Dial } from "../client/connections/connections.ts";
import type { RunningServer } from "../server/node.ts";
import type { NodeOptions } from "../server/options.ts";

/** The settings for a backend that may start a node. */
export interface BackendPlan {
  readonly client: CacheOptions;
  readonly node: NodeOptions;
  /** Whether `createCache` waits until the node is ready; false with the option `lazy`. */
  readonly waits: boolean;
}

/** The cluster behind a `createCache` call: how to connect to it, and how to stop a node started for it. */
export interface Backend {
  readonly client: ResolvedClientOptions;
  readonly dial?: Dial;
  /** Stops the node that was started for this cache, if any. Called after the client has closed. */
  release(): Promise<void>;
}

/** Returns the options of a client of a node in this process, with that node's credentials. */
export function ownClientOptions(
  { url, address, zone, credentials, readOwnReplica }: RunningServer,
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
    ownNode: { address, read: readOwnReplica },
    get tls() {
      return credentials.tls;
    },
  };
}
