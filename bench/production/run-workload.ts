// One run of a production workload on three new servers: a rising rate in cold code, a steady rate, and the
// same rate after one server is killed.

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { TargetSpec } from "../../src/benchmarks/load/client-interface.ts";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { fillKeys, measurePhases } from "../../src/benchmarks/load/fleet.ts";
import type { Measurement } from "../../src/benchmarks/load/measurement.ts";
import type { Work } from "../../src/benchmarks/load/workload.ts";
import { type Servers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { type PortMode, startBehindPort } from "../lib/redis-port.ts";
import { TIMEOUT_MS } from "../lib/timeout.ts";
import { startReplicatedRedis } from "./replicated-redis.ts";
import type { Workload } from "./workloads.ts";

export const PHASES = ["start", "steady", "kill"] as const;
export type Phases = Readonly<Record<(typeof PHASES)[number], Measurement>>;

export const PROCESSES = 4;
const TTL_MS = 3_600_000;
/** The rate rises during this fraction of the start. */
const RAMP_SHARE = 0.6;

export interface RunSize {
  readonly keys: number;
  readonly startMs: number;
  /** The length of each phase after the start. */
  readonly phaseMs: number;
  /** The length of the last phase, if it differs. */
  readonly killMs?: number;
}

export interface Subject {
  readonly checkout?: string | undefined;
  readonly portMode?: PortMode | undefined;
}

/**
 * Runs the workload on the nodes and client of a built `checkout`, or on Valkey if there is none. With
 * `portMode`, the clients are those of Valkey, at a node that is not killed.
 */
export async function runWorkload(
  workload: Workload,
  { keys, startMs, phaseMs, killMs = phaseMs }: RunSize,
  { checkout, portMode }: Subject,
): Promise<Phases> {
  const work: Work = {
    ...workload,
    keys,
    processes: PROCESSES,
    outstanding: PROCESSES,
    rampMs: RAMP_SHARE * startMs,
    warmupMs: startMs,
    measureMs: phaseMs + killMs,
  };
  await using servers = await startServers({ checkout, portMode });
  const { addresses, pids } = servers;
  const target: TargetSpec =
    checkout === undefined || portMode !== undefined
      ? { client: "ioredis+auto", isStandalone: true, addresses, ttlMs: TTL_MS }
      : { client: "ringhold", checkout, addresses, ttlMs: TTL_MS };
  // The system forgets the CPU time of a process that has ended.
  let killedMicros = 0;
  const kill = (): Promise<void> => {
    killedMicros = cpuMicrosOf([pids[1]!]);
    process.kill(pids[1]!, "SIGKILL");
    return sleep(killMs);
  };
  await fillKeys({ target, work });
  return await measurePhases(
    { target: { ...target, timeoutMs: TIMEOUT_MS }, work },
    { start: () => sleep(startMs), steady: () => sleep(phaseMs), kill },
    () => cpuMicrosOf(pids) + killedMicros,
  );
}

function startServers({ checkout, portMode }: Subject): Promise<Servers> {
  if (checkout === undefined) return startReplicatedRedis(2);
  const [flags, command] = [["--memory", "1gb"], commandOf(checkout)];
  return portMode === undefined
    ? startRingholdNodes(3, flags, { command })
    : startBehindPort(portMode, flags, command);
}

/** Returns the path of a built checkout's `ringhold` command. */
export function commandOf(checkout: string): string {
  return join(checkout, "dist", "src", "cli", "main.js");
}
