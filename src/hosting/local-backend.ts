// The local cache: one node on loopback that all processes of an application share. It lives in a background
// process, so that its keys survive a restart of the application.

import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import { CacheError } from "../base/errors.ts";
import { type CacheOptions, resolveClientOptions } from "../client/api/options.ts";
import { dialLink } from "../io/link-dial.ts";
import { sleep } from "../io/real-timers.ts";
import { type NodeOptions, resolveNodeOptions } from "../server/options.ts";
import { applicationOf } from "./application-identity.ts";
import { type Backend, type BackendPlan, ownClientOptions } from "./backend.ts";
import { HostAttachment } from "./local-cache-connection.ts";
import type { HostPlan } from "./local-cache-messages.ts";
import { rendezvousFolder } from "./shared-temp-folder.ts";
import { warn } from "./warn.ts";

/** How long `createCache` waits for the local cache to start. Only loading a snapshot takes over a second. */
const START_MS_MAX = 10_000;
/** A placeholder seed address, used until the local cache reports its real one. It is never dialled. */
const NO_ADDRESS = "local-cache";

/** Connects to the local cache. @throws {CacheError} ERR_INVALID_OPTION if an option is invalid */
export async function openLocalBackend({ client, node: options, waits }: BackendPlan): Promise<Backend> {
  const node = applicableOptions(options);
  let application: string;
  try {
    application = applicationOf(process, client.cluster);
    rendezvousFolder(application);
  } catch (error) {
    warn(`Other processes cannot share this cache or its locks (${(error as Error).message}): ${ADVICE}`);
    return openPrivateBackend(client, node);
  }
  const host = new HostAttachment({ application, node });
  const address = waits ? await firstAddress(host) : undefined;
  return {
    client: resolveClientOptions(address ?? NO_ADDRESS, client),
    // Look up the address and secret on every dial: they change when the local cache's process restarts.
    dial: async (dialOptions) => dialLink({ ...dialOptions, ...(await host.greeting()) }),
    release: () => host.close(),
  };
}

const ADVICE = "set TMPDIR to a writable folder, or set RINGHOLD_URL or RINGHOLD_JOIN";

/**
 * Picks the options that a single-machine cache uses. Cluster options such as `listen` are ignored but still
 * validated, so that a mistake in them shows during development, before the application joins a cluster.
 */
function applicableOptions(options: NodeOptions): HostPlan["node"] {
  // Add a dummy secret for the validation, which otherwise rejects a non-loopback `listen` address.
  resolveNodeOptions({ ...options, secret: "-".repeat(16) }, () => "local");
  const { cluster, memory, valueBytesMax, data, snapshotEvery, write, read } = options;
  return { cluster, memory, valueBytesMax, data: data && resolve(data), snapshotEvery, write, read };
}

async function firstAddress(host: HostAttachment): Promise<string | undefined> {
  const settled = new AbortController();
  try {
    const greeting = await Promise.race([host.greeting(), sleep(START_MS_MAX, settled.signal)]);
    return greeting?.address;
  } catch (error) {
    if (error instanceof CacheError && ["ERR_INVALID_OPTION", "ERR_UNSUPPORTED"].includes(error.code))
      throw error;
    // Ignore the error here: the client retries when it connects, and reports the error then.
    return undefined;
  } finally {
    settled.abort();
  }
}

async function openPrivateBackend(client: CacheOptions, node: NodeOptions): Promise<Backend> {
  const { startServer } = await import("../server/node.ts");
  const server = await startServer({
    ...node,
    listen: "127.0.0.1:0",
    secret: randomBytes(32).toString("hex"),
  });
  return { client: ownClientOptions(server, client), release: () => server.stop() };
}
