// The throughput and processor time of single calls, on three nodes and on one Valkey server.

import { countOf } from "../../../src/base/text/text-table.ts";
import { startRedisServers, startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { callBackToBack, type Loop } from "../../lib/call-back-to-back.ts";
import type { Workload } from "../../lib/sample-values.ts";
import { type Calls, type ClientName, openClient } from "../calls/clients.ts";
import { type Comparison, costSummary, costTable } from "../cost-table.ts";
import { alternate, type Method, SIDES, type Side } from "../method.ts";
import { SUMMARY_LABELS, type Table } from "../table.ts";

/** Valkey itself has no code to optimize. */
const WARM_UP_MS = { Ringhold: 4_000, Valkey: 1_000 } as const;
const TURN_MS = 700;

interface Row extends Workload {
  readonly detail?: string;
  readonly clients?: Readonly<Record<Side, ClientName>>;
}

const CLIENTS = { Ringhold: "ringhold", Valkey: "ioredis" } as const;
const MANY = { value: "session", callers: 64 } as const;
const OPERATIONS = ["get", "set", "increment"] as const;
/** Many callers come first, because one alone would take minutes to warm up the code. */
const REMOTE: readonly Row[] = [
  ...OPERATIONS.map((operation): Row => ({ ...MANY, operation })),
  {
    ...MANY,
    operation: "increment",
    detail: " in `async` mode",
    clients: { ...CLIENTS, Ringhold: "ringhold+async" },
  },
  ...OPERATIONS.map((operation): Row => ({ operation, value: "session", callers: 1 })),
  { operation: "get", value: "rows", callers: 8, detail: " of 50 kB" },
  { operation: "set", value: "rows", callers: 8, detail: " of 50 kB" },
  { operation: "get", value: "documents", callers: 8, detail: " of JSON documents" },
  { operation: "set", value: "documents", callers: 8, detail: " of JSON documents" },
];
const NEAR: Row = {
  ...MANY,
  operation: "get",
  detail: " from a near cache",
  clients: { Ringhold: "ringhold+near", Valkey: "node-redis+near" },
};

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const servers = { Ringhold: await startRingholdNodes(3, []), Valkey: await startRedisServers(1) };
  const compare = async (row: Row): Promise<Comparison> => {
    const { operation, callers, detail = "", clients = CLIENTS } = row;
    const warmUp = async (side: Side): Promise<Loop & Pick<Calls, "close">> => {
      const { addresses, pids } = servers[side];
      const calls = await openClient(clients[side], addresses, row);
      const loop = { ms: TURN_MS * scale, callers, pids, make: await prepare(calls, row) };
      const { failed } = await callBackToBack({ ...loop, ms: WARM_UP_MS[side] * scale });
      if (failed > 0) console.log(`${side}: ${failed} calls failed in the warm-up`);
      return { ...loop, close: calls.close };
    };
    const loops = { Ringhold: await warmUp("Ringhold"), Valkey: await warmUp("Valkey") };
    const title = `\`${operation}\`${detail}, ${countOf(callers, "caller")}`;
    const runs = await alternate(title, rounds, (side) => callBackToBack(loops[side]));
    for (const side of SIDES) await loops[side].close();
    return { title, runs };
  };
  try {
    const remote: Comparison[] = [];
    for (const row of REMOTE) remote.push(await compare(row));
    return {
      ...costTable("calls", [...remote, await compare(NEAR)]),
      summary: costSummary(SUMMARY_LABELS.calls, remote),
    };
  } finally {
    for (const side of SIDES) await servers[side].stop();
  }
}

/** Writes the keys that the row reads, and returns its call. A miss counts as a failure. */
async function prepare(calls: Calls, { operation, value }: Row): Promise<Loop["make"]> {
  const length = operation === "increment" ? 5_000 : 200;
  const keys = Array.from({ length }, (_, index) => `${operation}:${value}:${index}`);
  if (operation === "get") for (const key of keys) await calls.set(key).catch(console.error);
  return async (index) => {
    const answer = await calls[operation](keys[index % length]!); // the index is below the length
    if (operation === "get" && !answer) throw new Error("A stored key is missing");
  };
}
