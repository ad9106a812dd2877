// Throughput and latency benchmark. Separate client processes make one kind of call or a mix, in a closed
// loop (fixed concurrency) or an open loop (fixed rate). Without `--server`, it starts three local nodes.
//
// Baseline: a third-party client, such as `--client ioredis+auto`, on the servers named by `--server`.
// `--client null` uses no server, and shows the highest throughput that the benchmark itself can reach.
//
// Run with `npm run bench -- load --help`, or `ringhold bench load`.

import { parseArgs } from "node:util";
import { parseJoinUrl } from "../base/connection/cluster-url.ts";
import { redact } from "../base/text/redact.ts";
import {
  oneOf,
  parseNodeCount,
  parsePositive,
  parsePositiveInteger,
  parseReplicas,
  parseSecondsAsMs,
  parseSize,
  runBenchmark,
} from "./arguments.ts";
import { CLIENT_NAMES, type ClientName, OPERATIONS, type Operation } from "./load/client-interface.ts";
import { clientMsMax } from "./load/client-process.ts";
import { fillKeys, measureWork } from "./load/fleet.ts";
import { describeFailures } from "./load/measurement.ts";
import { type Mix, operationsOf, parseMix } from "./load/mix.ts";
import type { Work } from "./load/workload.ts";
import { type Servers, startRingholdNodes } from "./peers/start-servers.ts";
import { LOAD_USAGE } from "./usage.ts";

/** More client processes are refused: each takes memory, and all run on this machine. */
const PROCESSES_MAX = 64;

const OPTIONS = {
  operation: { type: "string" },
  mix: { type: "string" },
  zipf: { type: "string", default: "0" },
  processes: { type: "string", default: "1" },
  timeout: { type: "string" },
  outstanding: { type: "string", default: "64" },
  rate: { type: "string" },
  "value-bytes": { type: "string" },
  bytes: { type: "string", default: "100" },
  replicas: { type: "string" },
  keys: { type: "string", default: "100000" },
  batch: { type: "string", default: "100" },
  write: { type: "string", default: "quorum" },
  nodes: { type: "string", default: "3" },
  seconds: { type: "string", default: "5" },
  warmup: { type: "string", default: "2" },
  client: { type: "string", default: "ringhold" },
  server: { type: "string" },
  json: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

interface Settings {
  readonly client: ClientName;
  readonly work: Work;
  readonly write: "async" | "quorum" | "all";
  readonly timeoutMs: number | undefined;
  readonly nodes: number;
  readonly replicas: number;
  /** `host:port` of each running server to use; `undefined` to start a new cluster. */
  readonly servers: readonly string[] | undefined;
  readonly isJson: boolean;
}

function readSettings(args: readonly string[]): Settings | undefined {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (values.help) return undefined;
  const work = {
    operation: readOperation(values),
    zipf: parseZipf(values.zipf),
    processes: parsePositiveInteger("processes", values.processes, PROCESSES_MAX),
    valueBytes: parseSize("value-bytes", values["value-bytes"] ?? values.bytes),
    keys: parsePositiveInteger("keys", values.keys),
    outstanding: parsePositiveInteger("outstanding", values.outstanding),
    batch: parsePositiveInteger("batch", values.batch),
    ...(values.rate === undefined ? {} : { rate: parsePositive("rate", values.rate) }),
    warmupMs: parseSecondsAsMs("warmup", values.warmup, 0),
    measureMs: parseSecondsAsMs("seconds", values.seconds),
  };
  const client = oneOf<ClientName>("client", values.client, CLIENT_NAMES);
  if (work.rate === undefined && work.outstanding < work.processes)
    throw new Error(
      `--outstanding must be at least --processes, which share it, received ${work.outstanding}`,
    );
  if (operationsOf(work.operation).includes("setAndWait") && !client.startsWith("ioredis")) {
    throw new Error(
      `--operation setAndWait needs --client ioredis or ioredis+auto, received ${client}: for Ringhold, use --operation set with --write quorum or all`,
    );
  }
  if (values.replicas !== undefined && values.server !== undefined)
    throw new Error("--replicas is for a fresh cluster: the servers of --server have their own setting");
  return {
    client,
    work,
    write: oneOf("write", values.write, ["async", "quorum", "all"] as const),
    timeoutMs: values.timeout === undefined ? undefined : parseSecondsAsMs("timeout", values.timeout),
    nodes: parseNodeCount(values.nodes),
    replicas: parseReplicas(values.replicas),
    servers: readServers(client, values.server),
    isJson: values.json,
  };
}

function readOperation({ operation, mix }: { operation?: string; mix?: string }): Operation | Mix {
  if (mix === undefined) return oneOf("operation", operation ?? "get", OPERATIONS);
  if (operation !== undefined) throw new Error("Give either --operation or --mix, not both");
  return parseMix(mix);
}

function parseZipf(given: string): number {
  const exponent = Number(given.trim() || Number.NaN);
  if (Number.isFinite(exponent) && exponent >= 0) return exponent;
  throw new Error(`--zipf must be a number from 0 on, such as 1.2, received ${given}`);
}

/** Parses `--server`. Third-party clients need it, because the benchmark starts only Ringhold servers. */
function readServers(client: ClientName, given: string | undefined): readonly string[] | undefined {
  if (given === undefined) {
    if (client === "ringhold") return undefined;
    if (client === "null") return [];
    throw new Error(`--client ${client} needs --server: the benchmark starts only Ringhold servers`);
  }
  const result = parseJoinUrl(given);
  if ("seeds" in result) return result.seeds;
  throw new Error(`--server must be HOST:PORT addresses separated by commas, received ${redact(given)}`);
}

/** Runs `ringhold bench load`, and returns the exit code. */
export function runLoad(args: readonly string[]): Promise<number> {
  return runBenchmark({ help: LOAD_USAGE, read: readSettings, run: measureLoad }, args);
}

async function measureLoad({
  client,
  work,
  write,
  timeoutMs,
  nodes,
  replicas,
  servers,
  isJson,
}: Settings): Promise<void> {
  const running: Servers =
    servers === undefined
      ? await startRingholdNodes(nodes, ["--memory", "1gb", "--replicas", `${replicas}`])
      : { addresses: servers, pids: [], stop: async () => {} };
  try {
    // On the user's servers, the keys outlast the fill and the load and then expire, even after a crash.
    const ttlMs = servers === undefined ? undefined : Math.ceil(2 * clientMsMax(work));
    const target = { client, addresses: running.addresses, pids: running.pids, write, ttlMs };
    await fillKeys({ target, work });
    const { warmup, measurement } = await measureWork({ target: { ...target, timeoutMs }, work });
    if (isJson) {
      process.stdout.write(`${JSON.stringify({ target: client, work, measurement, warmup })}\n`);
      return;
    }
    const { operationsPerSecond, p50Ms, p99Ms, p999Ms, maxMs, clientCpuMicros, serverCpuMicros, wrong } =
      measurement;
    const ms = [p50Ms, p99Ms, p999Ms, maxMs].map((each) => each.toFixed(3));
    process.stdout.write(
      `${Math.round(operationsPerSecond).toLocaleString("en")} operations a second, ${wrong} wrong\n` +
        `p50 ${ms[0]} ms, p99 ${ms[1]} ms, p99.9 ${ms[2]} ms, longest ${ms[3]} ms\n` +
        `CPU per operation: client ${clientCpuMicros.toFixed(2)} us, servers ${serverCpuMicros.toFixed(2)} us\n`,
    );
    if (wrong > 0) process.stdout.write(`Wrong: ${describeFailures(measurement.failures)}\n`);
    if (warmup.wrong > 0)
      process.stdout.write(`Wrong in the warm-up: ${describeFailures(warmup.failures)}\n`);
  } finally {
    await running.stop();
  }
}
