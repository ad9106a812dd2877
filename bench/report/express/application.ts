// Starts the application of the `express` benchmark with its cache, and measures its requests.

import { fork } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { cpuMicrosOf } from "../../../src/benchmarks/load/cpu-time.ts";
import {
  type Servers,
  startRedisServers,
  startRingholdNodes,
} from "../../../src/benchmarks/peers/start-servers.ts";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { packageFolder } from "../../../src/local/package-folder.ts";
import { type PortMode, startBehindPort } from "../../lib/redis-port.ts";
import { backgroundPids } from "./background-pids.ts";
import type { ServerPlan } from "./server.ts";
import { Visitors } from "./visitors.ts";

const LIBRARIES = join(packageFolder(), "test", "system", "adapters", "node_modules");
/** Short turns give both sides the same machine speed, which can change within seconds. */
const TURN_SECONDS = 0.5;
const LOCAL_CACHE = `express-${process.pid}`;

export interface Setup extends Pick<ServerPlan, "build" | "isNear"> {
  readonly name: string;
  readonly kind: "redis" | "three nodes" | "local cache" | PortMode;
  /** Requests in flight. @default 8 */
  readonly callers?: number;
}

export interface Application {
  readonly visitors: Visitors;
  readonly pid: number;
  readonly serverPids: readonly number[];
}

/** Requests a second, and microseconds of processor time per request in the application and the servers. */
export type Result = Record<"rate" | "own" | "servers", number>;

/** @throws {Error} if Express and its middleware are not installed */
export function requireLibraries(): void {
  if (!existsSync(LIBRARIES))
    throw new Error("The libraries are missing: run test/system/adapters/run.sh --install");
}

async function startServers({ kind, build }: Setup): Promise<Servers | undefined> {
  if (kind === "local cache") return undefined;
  if (kind === "redis") return startRedisServers(1);
  const command = join(build, "dist/src/cli/main.js");
  return kind === "three nodes" ? startRingholdNodes(3, [], command) : startBehindPort(kind, [], command);
}

/** Starts the application with its servers, warms it up, and stops both after `use`. */
export async function withApplication(
  setup: Setup,
  warmupSeconds: number,
  use: (application: Application) => Promise<void>,
): Promise<void> {
  requireLibraries();
  const servers = await startServers(setup);
  const port = (await findFreePorts(1))[0]!;
  const address = servers?.addresses.join();
  const plan: ServerPlan = {
    ...setup,
    port,
    redisAddress: setup.kind === "three nodes" ? undefined : address,
  };
  const where = address === undefined ? { RINGHOLD_CLUSTER: LOCAL_CACHE } : { RINGHOLD_URL: address };
  const app = fork(join(import.meta.dirname, "server.js"), [JSON.stringify(plan)], {
    env: { NODE_PATH: LIBRARIES, ...where },
  });
  const exited = once(app, "exit");
  try {
    await Promise.race([once(app, "message"), exited]);
    const visitors = new Visitors(port, setup.callers);
    await visitors.logIn();
    await visitors.browse(warmupSeconds);
    await use({ visitors, pid: app.pid!, serverPids: servers?.pids ?? backgroundPids(LOCAL_CACHE) });
  } finally {
    if (app.connected) app.disconnect();
    await exited;
    for (const pid of backgroundPids(LOCAL_CACHE)) process.kill(pid, "SIGKILL");
    await servers?.stop();
  }
}

/** Runs one round, in which the applications take turns. Returns the result of each. */
export async function measure(applications: readonly Application[], roundSeconds: number): Promise<Result[]> {
  const totals = applications.map(() => ({ count: 0, ms: 0, own: 0, servers: 0 }));
  for (let seconds = 0; seconds < roundSeconds; seconds += TURN_SECONDS) {
    for (const [index, { visitors, pid, serverPids }] of applications.entries()) {
      const total = totals[index]!;
      const [own, servers, startMs] = [cpuMicrosOf([pid]), cpuMicrosOf(serverPids), performance.now()];
      total.count += await visitors.browse(TURN_SECONDS);
      total.ms += performance.now() - startMs;
      total.own += cpuMicrosOf([pid]) - own;
      total.servers += cpuMicrosOf(serverPids) - servers;
    }
  }
  return totals.map(({ count, ms, own, servers }) => ({
    rate: Math.round((1_000 * count) / ms),
    own: Math.round(own / count),
    servers: Math.round(servers / count),
  }));
}
