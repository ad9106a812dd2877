// `startCluster`: the side of a test cluster that runs in the test's process. It checks arguments and owns
// the clients. The nodes and their network belong to a supervisor process.

import { CacheError } from "../base/errors.ts";
import { type Cache, connect } from "../index.ts";
import {
  checkedCount,
  checkedGroups,
  checkedIsolation,
  checkedNames,
  checkedSignal,
  toMs,
} from "./arguments.ts";
import { resolveClusterPlan, type TestClusterOptions, type TestNodeOptions } from "./options.ts";
import type { ClusterLayout } from "./supervisor.ts";
import { SupervisorProcess } from "./supervisor-process.ts";
import type { TestCluster } from "./test-cluster.ts";

/** Long enough for the default `deadGrace`, and for the copying that follows. */
const SAFE_TIMEOUT_MS = 120_000;
/** The variables that would lead `createCache` to another cluster, or make this one refuse it. */
const BLANKED_VARIABLES = ["JOIN", "USER", "SECRET_FILE", "TLS_CA", "TLS_CERT", "TLS_KEY"];

/**
 * Starts node processes on free loopback ports, and resolves when they serve with all copies. They end with
 * this process at the latest.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the option; ERR_UNREACHABLE with the log of a node that
 * did not start
 * @example
 * ```ts
 * import { startCluster } from "ringhold/testing";
 * await using cluster = await startCluster({ nodes: 3 });
 * const cache = await cluster.connect();
 * await cache.set("user:1", "Ada");
 * await cluster.kill("node-1");
 * ```
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const supervisor = new SupervisorProcess(resolveClusterPlan(options), options.node?.secret);
  try {
    return createTestCluster(supervisor, await supervisor.call("start"), options.node ?? {});
  } catch (error) {
    await supervisor.stop();
    throw error;
  }
}

function createTestCluster(
  supervisor: SupervisorProcess,
  firstLayout: ClusterLayout,
  { cluster, secret }: TestNodeOptions,
): TestCluster {
  let layout = firstLayout;
  const caches: Promise<Cache>[] = [];
  const updateLayout = async (): Promise<void> => {
    layout = await supervisor.call("layout");
  };
  function add(): Promise<string>;
  function add(count: number): Promise<string[]>;
  async function add(count?: number): Promise<string | string[]> {
    const checked = checkedCount(count ?? 1, layout.names.length);
    const names = await supervisor.call("add", checked).finally(updateLayout);
    return count === undefined ? names[0]! : names;
  }
  const stop = async (): Promise<void> => {
    await Promise.allSettled(caches.map(async (cache) => (await cache).close()));
    await supervisor.stop();
  };
  const testCluster: TestCluster = {
    get url() {
      return layout.url;
    },
    get names() {
      return layout.names;
    },
    get redisUrl() {
      if (layout.redisUrl !== undefined) return layout.redisUrl;
      // Given no address, a Redis client would use the developer's own server.
      throw new CacheError("ERR_UNSUPPORTED", "The cluster has no redisUrl: start it with redis: true");
    },
    get redisUrls() {
      return layout.redisUrls;
    },
    get env() {
      return {
        ...Object.fromEntries(BLANKED_VARIABLES.map((name) => [`RINGHOLD_${name}`, ""])),
        RINGHOLD_URL: layout.url,
        RINGHOLD_CLUSTER: cluster ?? "",
        RINGHOLD_SECRET: secret ?? "",
      };
    },
    connect(options) {
      const cache = supervisor
        .call("layout")
        .then(({ url }) => connect(url, { cluster, secret, unref: true, ...options }));
      caches.push(cache);
      return cache;
    },
    kill: async (names, signal = "SIGKILL") =>
      supervisor.call("kill", checkedNames(names), checkedSignal(signal)),
    pause: (name) => supervisor.call("pause", name),
    resume: (name) => supervisor.call("resume", name),
    restart: (name) => supervisor.call("restart", name),
    add,
    remove: async (names) => supervisor.call("remove", checkedNames(names)).finally(updateLayout),
    isolate: async (name, options) => supervisor.call("isolate", name, checkedIsolation(options)),
    partition: async (...groups) => supervisor.call("partition", checkedGroups(groups)),
    delay: async (name, duration) => supervisor.call("delay", name, toMs(duration)),
    heal: () => supervisor.call("heal"),
    untilSafe: async ({ timeout = SAFE_TIMEOUT_MS } = {}) => supervisor.call("untilSafe", toMs(timeout)),
    untilDead: (name) => supervisor.call("untilDead", name),
    status: (name) => supervisor.call("status", name),
    log: (name) => supervisor.call("log", name),
    stop,
    [Symbol.asyncDispose]: stop,
  };
  // Copying or comparing the cluster must not run a getter that throws.
  return Object.defineProperty(testCluster, "redisUrl", { enumerable: layout.redisUrl !== undefined });
}
