// `ringhold cluster start`: starts a local cluster of node processes. In the foreground it shows a live table
// on a terminal, or else prints a line per change; Ctrl-C stops all nodes. With --detach it returns as soon
// as all nodes are ready.

import { Command } from "commander";
import { DEFAULT_PORT, PORT_MAX } from "../../base/connection/address.ts";
import { argumentsOf } from "../../base/node-option-table.ts";
import { countOf } from "../../base/text/text-table.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import type { LocalCluster } from "../../local/local-cluster.ts";
import { STATE_DIRECTORY, stateFlag } from "../../local/state-directory.ts";
import { EXIT, QuietExit, UsageError } from "../errors.ts";
import { checkNodeFlags, type NodeFlags, nodeFlag, SHARED_OPTIONS } from "../node-options.ts";
import { integer, option, withOptions } from "../options.ts";
import { type ClusterView, collectLocalView, processesOf } from "../output/fetch-cluster-status.ts";
import { widthOf } from "../output/fit-width.ts";
import { redraw } from "../output/live-view.ts";
import { renderMembers, renderVerdict, stateOf, worstVerdict } from "../output/members-table.ts";
import { commandName, paintFor, printJson, printLine, printMessage } from "../output/output.ts";
import { untilInterrupted } from "../process/signals.ts";
import { givenV8Flags } from "../process/v8-flags.ts";

interface StartOptions extends NodeFlags {
  readonly nodes: number;
  readonly port: number;
  readonly redisPort?: number;
  readonly state: string;
  readonly detach?: boolean;
}

export function clusterStartCommand(): Command {
  return withOptions(new Command("start").description("start a local cluster"), [
    option("--nodes <count>", "how many nodes, 1 to 64", { parse: integer(1, 64), fallback: 5 }),
    option("--port <port>", "first of the nodes' consecutive ports; 0 picks any free ports", {
      parse: integer(0, PORT_MAX),
      fallback: DEFAULT_PORT,
    }),
    option(
      "--redis-port <port>",
      "accept Redis clients on consecutive ports, starting at this one; 0 picks any free ports",
      { parse: integer(0, PORT_MAX) },
    ),
    option("--detach", "return when all nodes are ready, and leave them running"),
    option("--state <directory>", "directory for the cluster's state and logs", {
      fallback: STATE_DIRECTORY,
    }),
    option("--data <folder>", "folder for snapshots, one subfolder per node; the latest are loaded at start"),
    ...(["cluster", "secretFile", ...SHARED_OPTIONS] as const).map(nodeFlag),
    option("--json", "print JSON"),
  ]).action(start);
}

async function start(options: StartOptions): Promise<void> {
  checkPorts(options);
  // Skip the cluster modes when validating the flags: they need Redis ports, which are not assigned yet.
  await checkNodeFlags({ ...options, redisCluster: false, redisRedirects: false });
  const startMs = monotonicMs();
  const { LocalCluster } = await import("../../local/local-cluster.ts");
  await untilInterrupted(async (signal) => {
    const cluster = await LocalCluster.start({
      stateDirectory: options.state,
      nodes: options.nodes,
      basePort: options.port,
      redisBasePort: options.redisPort,
      nodeArguments: argumentsOf(options, SHARED_OPTIONS),
      v8Flags: givenV8Flags(process),
      clusterName: options.cluster,
      secretFile: options.secretFile,
      dataDirectory: options.data,
      isDetached: options.detach === true,
      onProgress: printMessage,
      signal,
    }).catch((error: unknown) => {
      if (!signal.aborted) throw error;
      printMessage("stopped before all nodes were ready");
      throw new QuietExit(EXIT.failed);
    });
    announce(cluster, options, monotonicMs() - startMs);
    if (options.detach) return;
    try {
      await show(cluster, options, signal);
    } finally {
      await cluster.stop();
      printMessage("all nodes stopped");
    }
  });
}

function checkPorts({ nodes, port, redisPort, redisCluster, redisRedirects }: StartOptions): void {
  if (redisRedirects && redisPort === undefined) throw new UsageError("--redis-redirects needs --redis-port");
  if (redisCluster && redisPort === undefined) throw new UsageError("--redis-cluster needs --redis-port");
  for (const [flag, first] of Object.entries({ "--port": port, "--redis-port": redisPort })) {
    if (first !== undefined && first + nodes - 1 > PORT_MAX)
      throw new UsageError(`${flag} ${first} is too high for ${nodes} nodes: ports end at ${PORT_MAX}`);
  }
  if (redisPort === undefined || redisPort === 0 || port === 0) return;
  if (Math.abs(port - redisPort) < nodes)
    throw new UsageError(
      `${countOf(nodes, "node")} (--port ${port}) and their Redis servers (--redis-port ${redisPort}) would share ports: choose ports further apart`,
    );
}

function announce(cluster: LocalCluster, options: StartOptions, ms: number): void {
  const url = cluster.url();
  const redis = cluster.nodes().flatMap(({ redisAddress }) => redisAddress ?? []);
  if (options.json) {
    printJson({ url, readyMs: Math.round(ms), nodes: cluster.nodes() });
    return;
  }
  printLine(`${countOf(cluster.nodes().length, "node")} ready in ${(ms / 1000).toFixed(1)} s: ${url}`);
  if (redis.length > 0)
    printLine(
      `Redis clients: redis://${redis[0]}${redis.length > 1 ? ` (also ${redis.slice(1).join(", ")})` : ""}`,
    );
  const [first] = cluster.nodes();
  if (first !== undefined) printLine(`Page: http://${first.address}/`);
  const isFoundHere = options.state === STATE_DIRECTORY;
  if (first !== undefined && first.port !== DEFAULT_PORT)
    printMessage(
      `for other commands${isFoundHere ? " outside this folder" : ""}: export RINGHOLD_URL=${url}`,
    );
  const state = stateFlag(options.state);
  printMessage(
    options.detach
      ? `stop them with: ${commandName()} cluster stop${state}`
      : `Ctrl-C stops them; in another terminal try: ${commandName()} cluster kill node-${Math.min(3, options.nodes)}${state}`,
  );
}

const NO_ANSWER = "no node answers";

/** Shows the live cluster status until the user interrupts or another command stops the cluster. */
async function show(cluster: LocalCluster, options: StartOptions, interrupted: AbortSignal): Promise<void> {
  const over = new AbortController();
  const paint = paintFor(process.stdout);
  const fetchView = async (): Promise<ClusterView | undefined> => {
    if (cluster.nodes().length === 0) over.abort();
    return collectLocalView(cluster).catch(() => undefined);
  };
  await redraw({
    stream: process.stdout,
    isLive: process.stdout.isTTY && !options.json,
    signal: AbortSignal.any([interrupted, over.signal]),
    lines: async () => {
      const view = await fetchView();
      if (view === undefined) return [NO_ANSWER];
      return renderMembers({ ...view, processes: processesOf(cluster) }, paint, widthOf(process.stdout));
    },
    plain: async () => {
      const view = await fetchView();
      if (view !== undefined) return statesLine(view, cluster, options.json === true);
      return options.json ? JSON.stringify({ error: { message: NO_ANSWER } }) : NO_ANSWER;
    },
  });
}

/** Formats one line with each member's state and the cluster's health, such as SAFE or DEGRADED. */
function statesLine(view: ClusterView, cluster: LocalCluster, isJson: boolean): string {
  const processes = processesOf(cluster);
  const states = view.asked.members.map((member) => [member.id, stateOf(member, processes.get(member.id))]);
  const [, verdict] = worstVerdict(view);
  if (isJson) return JSON.stringify({ members: Object.fromEntries(states) as unknown, verdict });
  return `${states.map(([id, state]) => `${id} ${state}`).join(", ")}; ${renderVerdict(view)}`;
}
