// What calls cost in the first seconds of a new client on new servers, before V8 has optimized their code.

import type { Operation } from "../calls/workloads.ts";
import type { Comparison, Turn } from "../comparison.ts";
import { costTable } from "../cost-table.ts";
import { alternate, MAIN_SIDES, type MainSide, type Method } from "../method.ts";
import { startServers } from "../servers.ts";
import type { Table } from "../table.ts";
import { startApplication } from "./calls.ts";

const COLD_MS = 2_000;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const comparisons: Comparison[] = [];
  for (const operation of ["get", "set", "increment"] as const) {
    const title = `\`${operation}\``;
    const runs = await alternate(MAIN_SIDES, { title, rounds }, (side) =>
      start(side, operation, COLD_MS * scale),
    );
    comparisons.push({ title, side: "Ringhold", own: { runs: runs.Ringhold }, peer: { runs: runs.Valkey } });
  }
  return costTable("calls", comparisons);
}

async function start(side: MainSide, operation: Operation, ms: number): Promise<Turn> {
  await using servers = await startServers(side);
  const client = side === "Ringhold" ? "ringhold" : "ioredis+auto";
  const application = await startApplication(servers, { client }, { operation });
  return await application.ask({ callers: 64, ms }).finally(application.stop);
}
