// The interface between `createCache` and the three places where its cache can be.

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
  /** Whether the start waits for the node; false with the option `lazy`. */
  readonly waits: boolean;
}

/** A cluster that a client can connect to, with whatever was started for it. */
export interface Backend {
  readonly client: ResolvedClientOptions;
  readonly dial?: Dial;
  /** Stops what was started. Called after the client has closed. */
  release(): Promise<void>;
}

/** Returns the options of a client of a node in this process, with that node's credentials. */
export function ownClientOptions(
  { url, address, zone, credentials, readOwnReplica }: RunningServer,
  given: CacheOptions,
): ResolvedClientOptions {
  // Secrets and certificates are read at each connection, because the node may have reloaded its files.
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
