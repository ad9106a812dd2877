// Throughput and latency benchmark. Separate client processes make one kind of call or a mix, in a closed
// loop (fixed concurrency) or an open loop (fixed rate). Without `--server`, it starts three local nodes.
//
// Baseline: a third-party client, such as `--client ioredis+auto`, on the servers named by `--server`.
// `--client null` uses no server, and shows the highest throughput that the benchmark itself can reach.
//
// Run with `npm run bench -- load --help`, or `ringhold bench load`.

import { setTimeout as sleep } from "node:timers/promises";
import type { ClientName, TargetSpec } from "./load/client-interface.ts";
import { cpuMicrosOf } from "./load/cpu-time.ts";
import { clientMsMax, fillKeys, measurePhases } from "./load/fleet.ts";
import { describeFailures } from "./load/measurement.ts";
import type { Work } from "./load/workload.ts";
import { startRingholdNodes } from "./peers/start-servers.ts";

/** Longer than an application's, so that a closed loop on a busy machine fails no call. */
const RINGHOLD_TIMEOUT_MS = 5_000;

interface Settings extends Required<Pick<TargetSpec, "write" | "timeoutMs">> {
  readonly client: ClientName;
  readonly nodes: number;
  readonly replicas: number | undefined;
  /** `host:port` of each running server to use; `undefined` to start a new cluster. */
  readonly server: readonly string[] | undefined;
  readonly json: boolean;
}

/** Runs `ringhold bench load`. */
export async function runLoad(work: Work, settings: Settings): Promise<void> {
  const { client, write, nodes, replicas = 3, server } = settings;
  await using fresh =
    server === undefined && client === "ringhold"
      ? await startRingholdNodes(nodes, ["--memory", "1gb", "--replicas", `${replicas}`])
      : undefined;
  // On the user's servers, the keys outlast the fill and the load and then expire, even after a crash.
  const ttlMs = server === undefined ? undefined : 2 * clientMsMax(work);
  const timeoutMs = client === "ringhold" ? RINGHOLD_TIMEOUT_MS : undefined;
  const target = { client, addresses: fresh?.addresses ?? server ?? [], write, ttlMs, timeoutMs };
  await fillKeys({ target, work });
  const { warmup, measurement } = await measurePhases(
    { target: { ...target, timeoutMs: settings.timeoutMs ?? timeoutMs }, work },
    { warmup: () => sleep(work.warmupMs), measurement: () => sleep(work.measureMs) },
    () => cpuMicrosOf(fresh?.pids ?? []),
  );
  if (settings.json) {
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
  if (warmup.wrong > 0) process.stdout.write(`Wrong in the warm-up: ${describeFailures(warmup.failures)}\n`);
}
