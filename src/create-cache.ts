// `createCache`: a cache whose location the environment decides, so that one line of code suits a laptop,
// the workers of one machine, and a cluster. The parts are in hosting/.

import { createHash } from "node:crypto";
import { inspect } from "node:util";
import { Cache } from "./client/api/cache.ts";
import { resolveClientOptions } from "./client/api/options.ts";
import { ClientDriver } from "./client/driver.ts";
import type { Backend } from "./hosting/backend.ts";
import { type CreateCacheOptions, resolveSettings, type Settings } from "./hosting/settings.ts";
import { warn } from "./hosting/warn.ts";
import { loadHashes } from "./io/hashes.ts";
import { sleep } from "./io/timers.ts";

/** The global key of the open caches. A hot reload, or both ESM and CommonJS, can load this module twice. */
const CACHES = Symbol.for("ringhold.caches");
const RETRY_MS = 50;

interface Registration {
  readonly cache: Promise<Cache>;
  /** Set when `close` is called. Resolves when the node's port and folder are free again. */
  closing?: Promise<void>;
}

/**
 * Returns the application's cache. With RINGHOLD_URL it is a client of that cluster. With RINGHOLD_JOIN it
 * runs a node in this process, which joins those seeds. With neither, the processes of this application on
 * this machine share a local cache. Calls with the same settings return the same cache until it is closed.
 *
 * If the cluster is unreachable, it emits a process warning and returns a cache that keeps trying.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the option; ERR_UNAUTHORIZED when the cluster refuses the
 * secret; ERR_PROTOCOL when the seeds are not nodes of this cluster
 * @example
 * ```ts
 * import { createCache } from "ringhold";
 * const cache = await createCache();
 * await cache.set("greeting", "hello");
 * ```
 */
export async function createCache(options: CreateCacheOptions = {}): Promise<Cache> {
  const settings = resolveSettings(options, process.env);
  const shared = globalThis as { [CACHES]?: Map<string, Registration> };
  shared[CACHES] ??= new Map();
  const caches = shared[CACHES];
  const key = keyOf(settings);
  while (caches.get(key)?.closing !== undefined) await caches.get(key)?.closing;
  const known = caches.get(key);
  if (known !== undefined) return known.cache;

  const forget = () => caches.delete(key);
  const registration: Registration = {
    cache: openCache(settings, (close) => (registration.closing ??= close().finally(forget))),
  };
  caches.set(key, registration);
  registration.cache.catch(forget);
  return registration.cache;
}

/** Hashes the settings. Ignores the logger and function identity, which differ after a hot reload. */
function keyOf(settings: Settings): string {
  const stable = "node" in settings ? { ...settings, node: { ...settings.node, logger: 0 } } : settings;
  const whole = { depth: 4, maxArrayLength: null, maxStringLength: null, customInspect: false };
  return createHash("sha256")
    .update(inspect(stable, { ...whole, sorted: true }))
    .digest("hex");
}

async function openCache(
  settings: Settings,
  onClose: (close: () => Promise<void>) => Promise<void>,
): Promise<Cache> {
  const hashes = await loadHashes();
  const backend = await openBackend(settings);
  const driver = new ClientDriver(backend.client, hashes, backend.dial);
  const close = () => driver.close().finally(() => backend.release());
  if (settings.client.lazy === true) driver.firstConnection.connectInBackground();
  else if (!(await maybeConnect(driver))) {
    const error = driver.connectError();
    if (error.code !== "ERR_UNREACHABLE") {
      await close();
      throw error;
    }
    warn(`${error.message}. Until it answers, reads miss and writes fail`);
  }
  return new Cache(driver, undefined, () => onClose(close));
}

/** Opens a remote, local or embedded cache. Imports the last two lazily, as they load the server code. */
async function openBackend(settings: Settings): Promise<Backend> {
  // Rejects invalid client options before a node is started.
  resolveClientOptions("url" in settings ? settings.url : "localhost", settings.client);
  // Force `lazy`: `createCache` may return before the client has connected, and only lazy clients allow that.
  const client = { ...settings.client, lazy: true };
  if (settings.kind === "remote")
    return { client: resolveClientOptions(settings.url, client), release: async () => {} };
  const open =
    settings.kind === "local"
      ? (await import("./hosting/local-backend.ts")).openLocalBackend
      : (await import("./hosting/embedded-backend.ts")).openEmbeddedBackend;
  return open({ client, node: settings.node, waits: settings.client.lazy !== true });
}

/** Tries to connect until `connectTimeout`, as nodes may still be starting. Stops early if refused. */
async function maybeConnect(driver: ClientDriver): Promise<boolean> {
  const deadlineMs = driver.nowMs() + driver.options.connectTimeoutMs;
  while (!(await driver.ready(Math.max(1, deadlineMs - driver.nowMs())))) {
    if (driver.nowMs() >= deadlineMs || driver.connectError().code !== "ERR_UNREACHABLE") return false;
    await sleep(RETRY_MS);
  }
  return true;
}
