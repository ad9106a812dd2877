// What callers notice when a node or a master of a Valkey cluster is killed.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { type FailoverResult, measureFailover } from "../../../src/benchmarks/failover.ts";
import {
  type Servers,
  startRedisCluster,
  startRingholdNodes,
} from "../../../src/benchmarks/peers/start-servers.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { failedOf, spread, totalOf } from "../figures.ts";
import { alternate, type Method, OWN_SIDES, type Runs, SIDE_TITLES } from "../method.ts";
import { startServers } from "../servers.ts";
import { summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";

/** An ordered Redis connection falls behind on cold nodes, and needs about 15 s to catch up. */
const WARM_UP_MS = 20_000;
/** Long enough for Valkey to promote a replica after its node timeout. */
const WATCH_MS = 7_000;

/** Like Valkey's, the cluster client loses a node that it is connected to. The other Redis clients do not. */
const ROWS = [...OWN_SIDES, "port-cluster", "Valkey"] as const;
type Row = (typeof ROWS)[number];
const TITLES = { ...SIDE_TITLES, "port-cluster": "Redis port, unordered, cluster client" };
const OVERLOADED = "overloaded before the kill";

export async function measure({ rounds, scale }: Method): Promise<Table> {
  return killTable(await alternate(ROWS, { title: "kill", rounds }, (side) => kill(side, scale)));
}

/** Returns the table of these runs. A kill is not blamed for a round that was already overloaded. */
export function killTable(runs: Readonly<Record<Row, Runs<FailoverResult>>>): Table {
  return {
    head: ["cache", "failed before the kill", "failed after it", "slowest call, ms", "disturbed for, ms"],
    rows: ROWS.map((side) => [
      TITLES[side],
      failedOf(runs[side].map((run) => run?.warmUp)),
      ...effects(runs[side]),
    ]),
    summary: [summaryRow("kill", { own: runs.Ringhold, peer: runs.Valkey }, summarize)],
  };
}

function effects(runs: Runs<FailoverResult>): string[] {
  const calm = runs.filter((run) => !run?.wasOverloaded);
  if (calm.length === 0) return [OVERLOADED, "", ""];
  const others = calm.length === runs.length ? "" : `; otherwise ${OVERLOADED}`;
  return [failedOf(calm) + others, spread(calm, (run) => run.maxMs), spread(calm, (run) => run.disturbedMs)];
}

/** Gives the total of all rounds, since a median would hide a bad one. */
function summarize(runs: Runs<FailoverResult>): string {
  return runs.some((run) => run?.wasOverloaded)
    ? OVERLOADED
    : formatCount(totalOf(runs, (run) => run.failed));
}

function start(side: Row): Promise<Servers> {
  if (side === "Valkey") return startRedisCluster(2_000);
  if (side === "port-cluster")
    return startRingholdNodes(3, ["--redis-redirects", "--redis-unordered"], { redisBasePort: 0 });
  return startServers(side);
}

async function kill(side: Row, scale: number): Promise<FailoverResult> {
  await using servers = await start(side);
  return await measureFailover(side, servers, {
    client: side === "Ringhold" ? "ringhold" : "ioredis",
    isStandalone: side !== "Valkey" && side !== "port-cluster",
    victim: 1,
    rate: 2_000,
    warmUpMs: WARM_UP_MS * scale,
    watchMs: WATCH_MS * scale,
    timeoutMs: TIMEOUT_MS,
  });
}
