// Starts the application of the `express` table with its cache. This process makes its visitors' requests.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { startChild } from "../../../src/benchmarks/child.ts";
import { drive } from "../../../src/benchmarks/load/load-driver.ts";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { packageFolder } from "../../../src/local/package-folder.ts";
import { type Application, measureTurn } from "../comparison.ts";
import type { Side } from "../method.ts";
import { startServers } from "../servers.ts";
import { backgroundPids } from "./background-pids.ts";
import type { ServerPlan } from "./server.ts";
import { Visitors } from "./visitors.ts";

const LIBRARIES = join(packageFolder(), "test", "system", "adapters", "node_modules");
const LOCAL_CACHE = `express-${process.pid}`;

/** @throws {Error} if Express and its middleware are not installed */
export function requireLibraries(): void {
  if (!existsSync(LIBRARIES))
    throw new Error("The libraries are missing: run test/system/adapters/run.sh --install");
}

/** With `local`, the application has a background node, and a near cache for its queries. */
export async function startApplication(side: Side | "local"): Promise<Application> {
  const servers = side === "local" ? undefined : await startServers(side);
  const port = (await findFreePorts(1))[0]!; // one was asked for
  const address = servers?.addresses.join();
  const plan: ServerPlan = {
    port,
    isNear: side === "local",
    redisAddress: side === "Ringhold" ? undefined : address,
  };
  const where = address === undefined ? { RINGHOLD_CLUSTER: LOCAL_CACHE } : { RINGHOLD_URL: address };
  const child = startChild<{ listen(plan: ServerPlan): void }>(new URL("./server.js", import.meta.url), {
    env: { NODE_PATH: LIBRARIES, ...where },
  });
  await child.ask("listen", plan);
  const visitors = new Visitors(port);
  await visitors.logIn();
  const pids = servers?.pids ?? backgroundPids(LOCAL_CACHE);
  return {
    ask: (load) =>
      measureTurn(() => drive({ ...load, make: () => visitors.browse() }), pids, child.process.pid),
    async stop() {
      await child.stop();
      if (servers !== undefined) return servers.stop();
      for (const pid of backgroundPids(LOCAL_CACHE)) process.kill(pid, "SIGKILL");
    },
  };
}
