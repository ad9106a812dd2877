// The resident memory of one node, empty and for each entry.

import { openTarget } from "../../../src/benchmarks/load/clients.ts";
import { fill } from "../../../src/benchmarks/load/workload.ts";
import { startRedisServers, startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { residentBytesOf } from "../../../src/io/os/os-process.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { spread } from "../figures.ts";
import { alternate, type Method, SIDES, type Side } from "../method.ts";
import type { Table } from "../table.ts";

type Result = Readonly<Record<"emptyBytes" | "entryBytes", number>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const runs = await alternate("memory", rounds, (side) => fillServer(side, 1_000_000 * scale));
  return {
    head: ["cache", "empty, MB", "bytes for each entry"],
    rows: SIDES.map((side) => [
      side,
      spread(runs[side], (run) => run.emptyBytes / 1e6),
      spread(runs[side], (run) => run.entryBytes),
    ]),
  };
}

async function fillServer(side: Side, keys: number): Promise<Result> {
  const isOwn = side === "Ringhold";
  const { addresses, pids, stop } = await (isOwn
    ? startRingholdNodes(1, ["--memory", "1gb", "--replicas", "1"])
    : startRedisServers(1));
  const pid = pids[0]!; // one server was started
  try {
    const client = isOwn ? "ringhold" : "ioredis+auto";
    const target = await openTarget({ client, isStandalone: true, addresses, pids, timeoutMs: TIMEOUT_MS });
    const emptyBytes = residentBytesOf(pid);
    await fill(target, { keys, valueBytes: 100 }).finally(() => target.close());
    return { emptyBytes, entryBytes: (residentBytesOf(pid) - emptyBytes) / keys };
  } finally {
    await stop();
  }
}
