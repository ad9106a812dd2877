// `createCache`: environment variables decide whether the cache is local to the machine, replicated by a
// node on each machine or remote, so the same application code runs everywhere. The backends are in hosting/.

import { createHash, randomUUID } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { mistypedVariables } from "./base/text/mistyped-variables.ts";
import { Cache } from "./client/cache.ts";
import { resolveClientOptions } from "./client/calls/options.ts";
import { ClientDriver } from "./client/driver/client-driver.ts";
import type { Backend } from "./hosting/backend.ts";
import { type CreateCacheOptions, resolveSettings, type Settings, unitRemarks } from "./hosting/settings.ts";
import { warn } from "./hosting/warn.ts";
import { loadHashes } from "./io/hashes.ts";
import { sleep } from "./io/time/real-timers.ts";

/** Where the open caches are kept on `globalThis`, so that two loaded copies of this module share them. */
const CACHES = Symbol.for("ringhold.caches");
const RETRY_MS = 50;

interface Registration {
  readonly cache: Promise<Cache>;
  readonly client: Settings["client"];
  /** Set when `close` is called. Resolves when the node's port and folder are free again. */
  closing?: Promise<void>;
}

/**
 * Returns the application's cache. With RINGHOLD_URL it is a client of that cluster. With RINGHOLD_JOIN it
 * uses this machine's node, which joins those seeds. With neither, the processes of this application on
 * this machine share a local cache. Calls with the same settings return the same cache until it is closed.
 *
 * If the cluster is unreachable, it emits a process warning and returns a cache that keeps trying.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the option, or for a local cache on a platform with several
 * instances; ERR_UNAUTHORIZED when the cluster refuses the secret; ERR_PROTOCOL when the seeds are not nodes
 * of this cluster
 * @example
 * ```ts
 * import { createCache } from "ringhold";
 * const cache = await createCache();
 * await cache.set("greeting", "hello");
 * ```
 */
export async function createCache(options: CreateCacheOptions = {}): Promise<Cache> {
  const settings = resolveSettings(options, process.env);
  if (options.shared === false) {
    let closing: Promise<void> | undefined;
    return openCache(settings, (close) => (closing ??= close()));
  }
  const shared = globalThis as { [CACHES]?: Map<string, Registration> };
  shared[CACHES] ??= new Map();
  const caches = shared[CACHES];
  const key = keyOf(settings, caches);
  while (caches.get(key)?.closing !== undefined) await caches.get(key)?.closing;
  const known = caches.get(key);
  if (known !== undefined) return known.cache;

  const forget = () => caches.delete(key);
  const registration: Registration = {
    client: settings.client,
    cache: openCache(settings, (close) => (registration.closing ??= close().finally(forget))),
  };
  caches.set(key, registration);
  registration.cache.catch(forget);
  return registration.cache;
}

/** The key of the cache with these settings. Functions with one source can still return different secrets. */
function keyOf(settings: Settings, caches: ReadonlyMap<string, Registration>): string {
  const digest = digestOf(settings);
  for (const [key, { client }] of caches)
    if (key.startsWith(digest) && isDeepStrictEqual(currentSecret(client), currentSecret(settings.client)))
      return key;
  return `${digest} ${randomUUID()}`;
}

/** Ignores the logger, and takes a function by its source, because a hot reload recreates both. */
function digestOf(settings: Settings): string {
  const stable = "node" in settings ? { ...settings, node: { ...settings.node, logger: 0 } } : settings;
  const options = [
    ...Object.values(settings.client),
    ...("node" in settings ? Object.values(settings.node) : []),
  ];
  const sources = options
    .filter((value) => typeof value === "function")
    .map(String)
    .sort();
  const whole = { depth: 5, maxArrayLength: null, maxStringLength: null, customInspect: false };
  return createHash("sha256")
    .update(inspect([stable, sources], { ...whole, sorted: true }))
    .digest("hex");
}

function currentSecret({ secret }: Settings["client"]): unknown {
  try {
    return typeof secret === "function" ? secret() : secret;
  } catch {
    // The client reports this when it connects.
    return undefined;
  }
}

async function openCache(
  settings: Settings,
  onClose: (close: () => Promise<void>) => Promise<void>,
): Promise<Cache> {
  for (const remark of [...mistypedVariables(process.env), ...unitRemarks(settings, process.env)])
    warn(remark);
  const hashes = await loadHashes();
  const backend = await openBackend(settings);
  const driver = new ClientDriver(backend.client, hashes, backend.dial);
  const close = () => driver.close().finally(() => backend.release());
  const { firstConnection } = driver;
  if (settings.client.lazy === true) firstConnection.connectInBackground();
  else if (!(await maybeConnect(driver)) && ("node" in settings || !(await firstConnection.awaitStart()))) {
    const error = driver.connectError();
    if (error.code !== "ERR_UNREACHABLE") {
      await close();
      throw error;
    }
    warn(`${error.message}. Until a node is reached, calls fail`);
  }
  return new Cache(driver, undefined, () => onClose(close));
}

/** Opens a remote, local or embedded cache. Imports the last two lazily, as a client needs neither. */
async function openBackend(settings: Settings): Promise<Backend> {
  // Rejects invalid client options before a node is started.
  resolveClientOptions("url" in settings ? settings.url : "localhost", settings.client);
  // Always set the option `lazy`, which lets the client be used before it has connected.
  const client = { ...settings.client, lazy: true };
  if (settings.kind === "remote")
    return { client: resolveClientOptions(settings.url, client), release: async () => {} };
  const open =
    settings.kind === "local"
      ? (await import("./hosting/backends/local-backend.ts")).openLocalBackend
      : (await import("./hosting/backends/embedded-backend.ts")).openEmbeddedBackend;
  return open({
    client,
    node: settings.node,
    isInProcess: settings.isInProcess,
    waits: settings.client.lazy !== true,
  });
}

/** Retries connecting until `connectTimeout`, as nodes may be starting. Stops if they reject the client. */
async function maybeConnect(driver: ClientDriver): Promise<boolean> {
  const deadlineMs = driver.nowMs() + driver.options.connectTimeoutMs;
  while (!(await driver.ready(Math.max(1, deadlineMs - driver.nowMs())))) {
    if (driver.nowMs() >= deadlineMs || driver.connectError().code !== "ERR_UNREACHABLE") return false;
    await sleep(RETRY_MS);
  }
  return true;
}
