// `ringhold doctor`: samples every node twice, some seconds apart, and prints problems and risks, each with a
// remedy. Exits with 1 if there is a problem.

import type { Command } from "commander";
import { monotonicMs } from "../../io/clock.ts";
import { sleep } from "../../io/real-timers.ts";
import type { NodeHttpOptions } from "../../local/node-http.ts";
import { type ConnectionOptions, connectionArguments, httpOptions } from "../connection.ts";
import { diagnose, type Sample } from "../doctor/health-checks.ts";
import { option, timeout, withOptions } from "../options.ts";
import { type ClusterView, collectView, ringMembersOf } from "../output/fetch-cluster-status.ts";
import { paintFor, printJson, printLine } from "../output/output.ts";
import { clientCommand } from "./client-command.ts";

interface DoctorOptions extends ConnectionOptions {
  readonly for: number;
}

export function doctorCommand(): Command {
  return withOptions(clientCommand("doctor", "check the cluster for problems and risks, and suggest fixes"), [
    option("--for <duration>", "time between the two samples", {
      parse: timeout,
      fallback: 5_000,
      fallbackText: "5s",
    }),
  ]).action(examine);
}

async function examine(options: DoctorOptions, command: Command): Promise<void> {
  const http = httpOptions(options);
  const before = await takeSample(options, http);
  await sleep(options.for);
  const now = await takeSample(options, http);
  const [{ checkLayout }, { loadHashes }] = await Promise.all([
    import("../doctor/layout-checks.ts"),
    import("../../io/hashes.ts"),
  ]);
  const layout = checkLayout(ringMembersOf(now), now.asked.replicas, await loadHashes());
  const findings = [...diagnose(before, now), ...layout];
  if (findings.some(({ degree }) => degree === "wrong")) process.exitCode = 1;
  if (options.json === true) {
    printJson({ nodes: now.answers.size, findings });
    return;
  }
  const paint = paintFor(process.stdout);
  for (const { degree, what, cure, commands = [] } of findings) {
    printLine(`${paint(degree === "wrong" ? "red" : "yellow", degree.toUpperCase())}  ${what}`);
    printLine(`       ${cure}`);
    for (const line of commands) printLine(`         ${[line, ...connectionArguments(command)].join(" ")}`);
  }
  if (findings.length === 0)
    printLine(`${paint("green", "WELL")}   nothing is wrong with ${now.answers.size} nodes`);
}

async function takeSample({ server }: DoctorOptions, http: NodeHttpOptions): Promise<Sample & ClusterView> {
  const { asked, answers } = await collectView(server.seeds, http);
  const lags = await Promise.all(
    [...answers.values()].map(async ({ id, address }) => [id, await eventLoopLagMs(address, http)] as const),
  );
  return { atMs: monotonicMs(), asked, answers, lagMs: new Map(lags) };
}

/** Returns the node's worst event loop lag in ms since its metrics were last read; 0 if unavailable. */
async function eventLoopLagMs(address: string, http: NodeHttpOptions): Promise<number> {
  const { httpGet } = await import("../../local/node-http.ts");
  const page = await httpGet(address, "/metrics", http).catch(() => undefined);
  const [, seconds = "0"] = /^ringhold_event_loop_late_seconds_max (\S+)$/m.exec(page?.body ?? "") ?? [];
  return 1_000 * Number(seconds);
}
