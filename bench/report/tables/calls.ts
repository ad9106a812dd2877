// The throughput and processor time of single calls in warm code, on three nodes and on a Valkey that
// makes the same promise: it has two replicas, and a write returns once one of them has it.

import { countOf } from "../../../src/base/text/text-table.ts";
import type { TargetSpec } from "../../../src/benchmarks/load/client-interface.ts";
import type { Servers } from "../../../src/benchmarks/peers/start-servers.ts";
import { startReplicatedRedis } from "../../production/replicated-redis.ts";
import { startCaller } from "../caller.ts";
import type { Workload } from "../calls/workloads.ts";
import { type Application, type Comparison, compare, measureTurn } from "../comparison.ts";
import { costSummary, costTable } from "../cost-table.ts";
import { type Method, OWN_SIDES, type OwnSide } from "../method.ts";
import { startServers } from "../servers.ts";
import type { SummaryLabel } from "../summary.ts";
import type { Table } from "../table.ts";
import { LONG_STEP_MS, SHORT_STEP_MS } from "../warm-up.ts";

const TURN_MS = 700;
/** A lone caller would take minutes to warm up its process, so many callers run first, for this long. */
const HEAD_START_MS = 2_000;

interface Row extends Workload {
  readonly callers: number;
  readonly detail?: string;
  readonly isNear?: boolean;
  readonly isAtPort?: boolean;
  /** Whether the SDK also makes the calls with `write: "async"`, in the same rounds. */
  readonly hasAsync?: boolean;
  readonly summary?: SummaryLabel;
}

/** A lone caller follows the many callers that have warmed up the nodes for its operation. */
const ROWS: readonly Row[] = [
  { operation: "get", callers: 64, isAtPort: true, summary: "get" },
  { operation: "get", callers: 1 },
  { operation: "set", callers: 64, isAtPort: true, summary: "set" },
  { operation: "set", callers: 1 },
  { operation: "increment", callers: 64, isAtPort: true, hasAsync: true, summary: "increment" },
  { operation: "increment", callers: 1 },
  { operation: "get", callers: 8, detail: ", documents", hasDocuments: true },
  { operation: "set", callers: 8, detail: ", documents", hasDocuments: true },
  { operation: "get", callers: 16, detail: ", 50 kB", textBytes: 50_000, isAtPort: true },
  { operation: "set", callers: 16, detail: ", 50 kB", textBytes: 50_000, isAtPort: true },
  { operation: "get", callers: 16, detail: ", 500 kB", textBytes: 500_000 },
  { operation: "set", callers: 16, detail: ", 500 kB", textBytes: 500_000 },
  { operation: "rateLimit", callers: 64, detail: " or a Lua script", isAtPort: true },
  { operation: "getOrSet", callers: 64, detail: ", a miss" },
  { operation: "lock", callers: 64, detail: " and release" },
  { operation: "get", callers: 64, detail: ", near cache", isNear: true },
];

interface Setup extends Method {
  readonly side: OwnSide;
  readonly nodes: Servers;
  readonly valkey: Servers;
}

export async function measure(method: Method): Promise<Table> {
  const comparisons: Comparison[] = [];
  await using valkey = await startReplicatedRedis(2);
  for (const side of OWN_SIDES) {
    await using nodes = await startServers(side);
    for (const row of ROWS.filter(({ isAtPort }) => isAtPort || side === "Ringhold"))
      comparisons.push(...(await compareRow(row, { ...method, side, nodes, valkey })));
  }
  const summary = ROWS.flatMap((row) =>
    row.summary === undefined ? [] : [costSummary(row.summary, titleOf(row), comparisons)],
  );
  const table = costTable("calls", comparisons);
  return { ...table, note: `Valkey has two replicas, and each write waits for one. ${table.note}`, summary };
}

async function compareRow(row: Row, { side, nodes, valkey, rounds, scale }: Setup): Promise<Comparison[]> {
  const isLone = row.callers === 1;
  const { isNear = false } = row;
  const peerClient = isNear ? "node-redis" : isLone ? "ioredis" : "ioredis+auto";
  const main = await startApplication(
    nodes,
    { client: side === "Ringhold" ? "ringhold" : peerClient, isNear },
    row,
  );
  const own = new Map([[titleOf(row), main]]);
  if (row.hasAsync && side === "Ringhold") {
    const title = titleOf({ ...row, detail: ", `async`" });
    own.set(title, await startApplication(nodes, { client: "ringhold", write: "async" }, row));
  }
  const peer = await startApplication(
    valkey,
    { client: peerClient, isNear },
    { ...row, awaitsReplica: true },
  );
  if (isLone) for (const caller of [peer, main]) await caller.ask({ callers: 64, ms: HEAD_START_MS * scale });
  const areNodesCold = !isLone && !isNear;
  const comparisons = await compare(
    { own, peer },
    {
      side,
      rounds,
      turn: { callers: row.callers, ms: TURN_MS * scale },
      stepMs: { own: scale * (areNodesCold ? LONG_STEP_MS : SHORT_STEP_MS), peer: scale * SHORT_STEP_MS },
    },
  );
  for (const caller of [...own.values(), peer]) await caller.stop();
  return comparisons;
}

/** Starts a process that makes the workload's calls on these servers. */
export async function startApplication(
  { addresses, pids }: Servers,
  client: Omit<TargetSpec, "addresses">,
  workload: Workload,
): Promise<Application> {
  const { run, stop } = await startCaller({ target: { ...client, addresses }, workload });
  return { ask: (load) => measureTurn(() => run(load), pids), stop };
}

function titleOf({ operation, detail = "", callers }: Row): string {
  return `\`${operation}\`${detail}, ${countOf(callers, "caller")}`;
}
