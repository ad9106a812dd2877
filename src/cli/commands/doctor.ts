// `ringhold doctor`: samples every node twice, some seconds apart, and prints problems and risks, each with a
// remedy. Exits with 1 if there is a problem.

import type { Command } from "commander";
import { countOf } from "../../base/text/text-table.ts";
import { CONNECTION_LIMITS, isConnectionLimit } from "../../io/flow-control/connection-limits.ts";
import { monotonicMs, readNow } from "../../io/time/clock.ts";
import { sleep } from "../../io/time/real-timers.ts";
import type { NodeHttpOptions } from "../../local/node-http.ts";
import { type ConnectionOptions, connectionArguments, httpOptions } from "../connection.ts";
import type { CertificateState } from "../doctor/certificate-check.ts";
import type { LimitState } from "../doctor/connection-checks.ts";
import { diagnose, type Sample } from "../doctor/health-checks.ts";
import { option, timeout, withOptions } from "../options.ts";
import { type ClusterView, collectView, ringMembersOf } from "../output/fetch-cluster-status.ts";
import { paintFor, printJson, printLine } from "../output/output.ts";
import { clientCommand } from "./client-command.ts";

/** Longer than `status` waits, so that a slow node is examined and not taken for a silent one. */
const ANSWER_MS_MAX = 3_000;

interface DoctorOptions extends ConnectionOptions {
  readonly for: number;
}

/** Looks up a series by its name, without `ringhold_`, and its labels. A missing series is 0. */
type Gauges = (series: string) => number;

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
    printLine(`${paint("green", "WELL")}   nothing is wrong with ${countOf(now.answers.size, "node")}`);
}

async function takeSample({ server }: DoctorOptions, http: NodeHttpOptions): Promise<Sample & ClusterView> {
  const view = await collectView(server.seeds, http, ANSWER_MS_MAX);
  const lagMs = new Map<string, number>();
  const certificates = new Map<string, CertificateState>();
  const connectionLimits = new Map<string, readonly LimitState[]>();
  await Promise.all(
    [...view.answers.values()].map(async ({ id, address }) => {
      const gauge = await fetchGauges(address, http);
      if (gauge === undefined) return;
      connectionLimits.set(id, limitStatesOf(gauge));
      lagMs.set(id, 1_000 * gauge("event_loop_late_seconds_max"));
      const expiresAt = 1_000 * gauge("certificate_expiry_timestamp_seconds");
      const isExpiring = gauge("certificate_expiring") === 1;
      if (expiresAt > 0)
        certificates.set(id, { expiresAt, leftMs: expiresAt - readNow().wallMs, isExpiring });
    }),
  );
  return { ...view, atMs: monotonicMs(), lagMs, certificates, connectionLimits };
}

function limitStatesOf(gauge: Gauges): readonly LimitState[] {
  return Object.keys(CONNECTION_LIMITS)
    .filter(isConnectionLimit)
    .map((limit) => ({
      limit,
      usage: gauge(`connection_limit_usage_ratio{limit="${limit}"}`),
      refusedTotal: gauge(`connections_refused_total{code="${limit}"}`),
    }));
}

async function fetchGauges(address: string, http: NodeHttpOptions): Promise<Gauges | undefined> {
  const { httpGet } = await import("../../local/node-http.ts");
  const page = await httpGet(address, "/metrics", http).catch(() => undefined);
  if (page?.status !== 200) return undefined;
  return (series) => Number.parseFloat(page.body.split(`\nringhold_${series} `)[1] ?? "0");
}
