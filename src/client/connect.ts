// `connect`: opens a client of a running cluster.

import { loadHashes } from "../io/hashes.ts";
import { Cache } from "./cache.ts";
import { type CacheOptions, type ConnectTarget, resolveClientOptions } from "./calls/options.ts";
import { ClientDriver } from "./driver/client-driver.ts";
import { withStartAdvice } from "./driver/first-connection.ts";

/**
 * Connects to a cluster and resolves to a ready cache. The other nodes are discovered from the seeds.
 *
 * @param target A URL (`ringhold://host:port,host:port`, `ringholds://` for TLS) or an object with `seeds`.
 * @throws {CacheError} ERR_INVALID_OPTION for a bad URL or option; ERR_UNREACHABLE when no seed could be used
 * within `connectTimeout`; ERR_UNAUTHORIZED when the seeds refused the secret; ERR_PROTOCOL when they are not
 * nodes of this cluster. The message names each seed and why it failed.
 * @example
 * ```ts
 * import { connect } from "ringhold";
 * const cache = await connect("ringhold://127.0.0.1:7400,127.0.0.1:7401", { timeout: 1000 });
 * await cache.set("greeting", "hello");
 * ```
 */
export async function connect(
  target: string | URL | ConnectTarget,
  options: CacheOptions = {},
): Promise<Cache> {
  return new Cache(await connectDriver(target, options));
}

/** Like {@link connect}, but returns the low-level `ClientDriver` instead of wrapping it in a `Cache`. */
export async function connectDriver(target: unknown, options: unknown): Promise<ClientDriver> {
  const resolved = resolveClientOptions(target, options);
  const driver = new ClientDriver(resolved, await loadHashes());
  if (resolved.isLazy) driver.firstConnection.connectInBackground();
  if (resolved.isLazy || (await driver.ready(resolved.connectTimeoutMs))) return driver;
  if (await driver.firstConnection.awaitStart()) return driver;
  const error = withStartAdvice(driver.connectError(), driver.core);
  await driver.close();
  throw error;
}
