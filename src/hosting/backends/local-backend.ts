// The local cache: one node on loopback that all processes of an application share. It lives in a background
// process, so that its keys survive a restart of the application.

import { join } from "node:path";
import { CacheError, optionError } from "../../base/errors.ts";
import { type CacheOptions, resolveClientOptions } from "../../client/calls/options.ts";
import { dialLink } from "../../io/links/link-dial.ts";
import { type NodeOptions, resolveNodeOptions } from "../../server/options.ts";
import { newSecret } from "../../server/security/secret.ts";
import { type Backend, type BackendPlan, ownClientOptions, START_MS_MAX } from "../backend.ts";
import { applicationOf, packageOf } from "../channel/application-identity.ts";
import { absolutePath } from "../channel/canonical-path.ts";
import { ENVIRONMENTS_MAX, environmentOf } from "../channel/environments.ts";
import { checkOnlyCache } from "../find-local-cache.ts";
import { ApplicationLog } from "../user/application-log.ts";
import { stopWhenIdle } from "../user/exit-hooks.ts";
import { HostAttachment } from "../user/host-attachment.ts";
import { warn } from "../warn.ts";
import { checkPlatform } from "./platform-check.ts";

/** A placeholder seed address, used until the local cache reports its real one. It is never dialled. */
const NO_ADDRESS = "local-cache";

/**
 * Connects to the local cache.
 *
 * @throws {CacheError} ERR_INVALID_OPTION if an option is invalid, or the application's other instances or
 * processes could not share the cache, or another cache could be meant
 */
export async function openLocalBackend({
  client,
  node: options,
  waits,
  isInProcess,
}: BackendPlan): Promise<Backend> {
  const environment = environmentOf(process);
  const isTest = environment === undefined;
  const node = applicableOptions(isTest ? withTestFolder(options) : options);
  checkPlatform(process);
  try {
    const application = applicationOf(process, client.cluster);
    if (environment === "") await checkOnlyCache(application);
    const packageName = client.cluster === undefined ? packageOf(process) : undefined;
    const plan = { application, packageName, topic: application, node, isTest, environment };
    const host = new HostAttachment(plan, { log: new ApplicationLog(options), isInProcess });
    const problem = waits ? await host.waitUntil("ready", START_MS_MAX) : undefined;
    // The attachment keeps trying to reach a host that is only unreachable.
    if (problem === undefined || (problem instanceof CacheError && problem.code === "ERR_UNREACHABLE"))
      return sharedBackend(host, client);
    await host.leave();
    if (problem === "taken")
      throw optionError(
        "cluster",
        `The application runs in ${ENVIRONMENTS_MAX} other environments: give this NODE_ENV its own RINGHOLD_CLUSTER`,
      );
    throw problem instanceof Error ? problem : new Error("another program has its socket");
  } catch (error) {
    if (error instanceof CacheError) throw error;
    const text = `Other processes cannot share this cache or its locks (${(error as Error).message}): ${ADVICE}`;
    if (!isInProcess)
      throw optionError("cluster", `${text}, or RINGHOLD_IN_PROCESS=1 for a cache in each process`);
    warn(text);
    return openPrivateBackend(client, node);
  }
}

function sharedBackend(host: HostAttachment, client: CacheOptions): Backend {
  return {
    client: resolveClientOptions(host.latest?.address ?? NO_ADDRESS, client),
    // Look up the address and secret on every dial: they change when the local cache's process dies.
    dial: async (dialOptions) => {
      const { address, secret } = await host.greeting();
      return dialLink({ ...dialOptions, address, secret });
    },
    release: () => host.leave(),
  };
}

const ADVICE = "set TMPDIR to a writable folder, or set RINGHOLD_URL or RINGHOLD_JOIN";

/**
 * Picks the options that a single-machine cache uses. Cluster options such as `listen` are ignored but still
 * validated, so that a mistake in them shows during development, before the application joins a cluster.
 */
function applicableOptions(options: NodeOptions): NodeOptions {
  // Add a dummy secret for the validation, which otherwise rejects a non-loopback `listen` address.
  resolveNodeOptions({ ...options, secret: "-".repeat(16) }, () => "local");
  const { cluster, memory, eviction, valueBytesMax, data, snapshotEvery, write, read } = options;
  return {
    cluster,
    memory,
    eviction,
    valueBytesMax,
    data: data && absolutePath(data),
    snapshotEvery,
    write,
    read,
  };
}

/** A test neither needs nor overwrites the snapshots of a server that has the same options. */
function withTestFolder(options: NodeOptions): NodeOptions {
  const { data, cluster = "ringhold" } = options;
  if (typeof data !== "string" || data === "") return options;
  return { ...options, data: join(data, `test-${encodeURIComponent(cluster)}`) };
}

async function openPrivateBackend(client: CacheOptions, node: NodeOptions): Promise<Backend> {
  const { startServer } = await import("../../server/node.ts");
  const options = { ...node, listen: "127.0.0.1:0", secret: newSecret() };
  const server = await startServer(options, { isUnref: true });
  if (node.data !== undefined) stopWhenIdle(server);
  return { client: ownClientOptions(server, client), release: () => server.stop() };
}
