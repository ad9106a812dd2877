// What callers notice when a node or a master of a Valkey cluster is killed.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { type FailoverResult, measureFailover } from "../../../src/benchmarks/failover.ts";
import { startRedisCluster } from "../../../src/benchmarks/peers/start-servers.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { failedOf, formatFigure, spread, totalOf } from "../figures.ts";
import { alternate, type Method, SIDE_TITLES, SIDES, type Side } from "../method.ts";
import { startServers } from "../servers.ts";
import { summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";

/** Long enough for Valkey to promote a replica after its node timeout. */
const WATCH_MS = 7_000;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const runs = await alternate(SIDES, { title: "kill", rounds }, (side) => kill(side, WATCH_MS * scale));
  return {
    head: ["cache", "failed", "slowest call, ms", "disturbed for, ms"],
    rows: SIDES.map((side) => [
      SIDE_TITLES[side],
      failedOf(runs[side]),
      spread(runs[side], (run) => run.maxMs),
      spread(runs[side], (run) => run.disturbedMs),
    ]),
    summary: [
      summaryRow("kill", runs, (results) => {
        const [failed, calls] = [totalOf(results, (run) => run.failed), totalOf(results, (run) => run.calls)];
        return `${formatCount(failed)} of ${formatCount(calls)}`;
      }),
      summaryRow(
        "killSlowest",
        runs,
        (results) => `${formatFigure(Math.max(...results.map((run) => run.maxMs)))} ms`,
      ),
    ],
  };
}

async function kill(side: Side, watchMs: number): Promise<FailoverResult> {
  const isPeer = side === "Valkey";
  const servers = await (isPeer
    ? startRedisCluster(1, ["--cluster-node-timeout", "2000"])
    : startServers(side));
  try {
    return await measureFailover(side, servers, {
      client: side === "Ringhold" ? "ringhold" : "ioredis",
      isStandalone: !isPeer,
      victim: 1,
      rate: 2_000,
      watchMs,
      timeoutMs: TIMEOUT_MS,
    });
  } finally {
    await servers.stop();
  }
}
