// What callers notice when a node or a master of a Valkey cluster is killed.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { type FailoverResult, measureFailover } from "../../../src/benchmarks/failover.ts";
import { startRedisCluster, startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { eachRound, figuresOf, spread } from "../figures.ts";
import { alternate, type Method, SIDES, type Side } from "../method.ts";
import { SUMMARY_LABELS, type Table } from "../table.ts";

/** Long enough for Valkey to promote a replica after its node timeout. */
const WATCH_MS = 7_000;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const runs = await alternate("kill", rounds, (side) => kill(side, WATCH_MS * scale));
  const extreme = (pick: typeof Math.min): string => {
    const of = (side: Side, figure: "failed" | "maxMs"): string =>
      formatCount(pick(...figuresOf(runs[side], (run) => run[figure])));
    if (SIDES.some((side) => runs[side].includes(undefined))) return "aborted";
    return `${of("Ringhold", "failed")} (Valkey cluster: ${of("Valkey", "failed")}); slowest call ${of("Ringhold", "maxMs")} ms`;
  };
  return {
    head: ["cache", "failed", "slowest call, ms", "disturbed for, ms"],
    rows: SIDES.map((side) => [
      side,
      eachRound(runs[side], (run) => run.failed),
      spread(runs[side], (run) => run.maxMs),
      spread(runs[side], (run) => run.disturbedMs),
    ]),
    summary: [SUMMARY_LABELS.kill, extreme(Math.min), extreme(Math.max)],
  };
}

async function kill(side: Side, watchMs: number): Promise<FailoverResult> {
  const isOwn = side === "Ringhold";
  const servers = await (isOwn
    ? startRingholdNodes(3, [])
    : startRedisCluster(1, ["--cluster-node-timeout", "2000"]));
  try {
    const client = isOwn ? "ringhold" : "ioredis";
    return await measureFailover(side, servers, {
      client,
      victim: 1,
      rate: 2_000,
      watchMs,
      timeoutMs: TIMEOUT_MS,
    });
  } finally {
    await servers.stop();
  }
}
