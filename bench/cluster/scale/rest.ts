// Measures the cost of one idle node in a large cluster, whose other members are fakes (stand-ins.ts). If
// possible, they run in their own network namespace, so that only their packets are counted.

import { type ChildProcess, fork, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { cpuMicrosOf } from "../../../src/benchmarks/load/cpu-time.ts";
import { residentBytesOf } from "../../../src/io/os/os-process.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { startServer } from "../../../src/server/node.ts";
import { type RealNode, startStandIns } from "./stand-ins.ts";

const NODE_ID = "real";
const CLUSTER_NAME = "scale";
const JOIN_MS_MAX = 120_000;
const FILE = fileURLToPath(import.meta.url);

/** The resource use of one idle node. */
export interface RestFigures {
  readonly members: number;
  /** The node's CPU use, in percent of one core. */
  readonly cpuPercent: number;
  /** Packets sent and received per second; `undefined` if no network namespace could isolate them. */
  readonly packets: number | undefined;
  readonly residentMib: number;
}

type Part =
  | {
      readonly part: "measure";
      readonly members: number;
      readonly settleMs: number;
      readonly measureMs: number;
    }
  | { readonly part: "node" }
  | { readonly part: "standIns"; readonly count: number; readonly node: RealNode };

/** Waits until one node reaches all members, waits `settleMs` more, and measures it for `measureMs`. */
export async function measureRest(
  members: number,
  { settleMs, measureMs }: { readonly settleMs: number; readonly measureMs: number },
): Promise<RestFigures> {
  const args = [...execArgv(), FILE, JSON.stringify({ part: "measure", members, settleMs, measureMs })];
  const isAlone =
    spawnSync("unshare", ["--net", "--map-root-user", "ip", "link", "set", "lo", "up"]).status === 0;
  const command = ["ip link set lo up", 'exec "$0" "$@"'].join(" && ");
  const [program, given] = isAlone
    ? ["unshare", ["--net", "--map-root-user", "sh", "-c", command, process.execPath, ...args]]
    : [process.execPath, args];
  const child = spawn(program, given, { stdio: ["ignore", "pipe", "inherit"] });
  let text = "";
  child.stdout.on("data", (chunk: Buffer) => {
    text += chunk.toString();
  });
  const [code] = (await once(child, "close")) as [number];
  if (code !== 0) throw new Error(`measuring among ${members} members ended with ${code}`);
  const figures = JSON.parse(text) as RestFigures;
  return isAlone ? figures : { ...figures, packets: undefined };
}

function execArgv(): readonly string[] {
  return FILE.endsWith(".ts") ? ["--import", "tsx"] : [];
}

function start(part: Part): ChildProcess {
  return fork(FILE, [JSON.stringify(part)], { execArgv: [...execArgv()] });
}

async function measure({ members, settleMs, measureMs }: Extract<Part, { part: "measure" }>): Promise<void> {
  const node = start({ part: "node" });
  const children = [node];
  try {
    const [address] = (await once(node, "message")) as [string];
    if (members > 1) {
      const real = { id: NODE_ID, address, clusterName: CLUSTER_NAME };
      const standIns = start({ part: "standIns", count: members - 1, node: real });
      children.push(standIns);
      await once(standIns, "message");
    }
    await waitFor(
      async () => {
        node.send("members");
        const [reached] = (await once(node, "message")) as [number];
        return reached === members;
      },
      { what: `the node to reach ${members} members`, timeoutMs: JOIN_MS_MAX, intervalMs: 500 },
    );
    await sleep(settleMs);
    const [cpuBefore, packetsBefore] = [cpuMicrosOf([node.pid!]), packetsSoFar()];
    await sleep(measureMs);
    const figures: RestFigures = {
      members,
      cpuPercent: (cpuMicrosOf([node.pid!]) - cpuBefore) / (measureMs * 10),
      packets: (packetsSoFar() - packetsBefore) / (measureMs / 1_000),
      residentMib: residentBytesOf(node.pid!) / 2 ** 20,
    };
    process.stdout.write(JSON.stringify(figures));
  } finally {
    for (const child of children) child.kill("SIGKILL");
  }
}

/**
 * Returns the number of TCP segments sent in this network namespace. The node's peers are in it too, so this
 * counts each segment to or from the node once.
 */
function packetsSoFar(): number {
  const [names, values] = readFileSync("/proc/net/snmp", "utf8")
    .split("\n")
    .filter((line) => line.startsWith("Tcp:"))
    .map((line) => line.split(" "));
  return Number(values![names!.indexOf("OutSegs")]);
}

async function runNode(): Promise<void> {
  const node = await startServer({
    listen: "127.0.0.1:0",
    name: NODE_ID,
    cluster: CLUSTER_NAME,
    memory: "64mb",
  });
  process.on("message", () => {
    const { members } = node.status();
    process.send!(members.filter(({ isReachable }) => isReachable).length);
  });
  process.send!(node.url.replace(/^.*\/\//, ""));
}

async function run(part: Part): Promise<void> {
  if (part.part === "measure") await measure(part);
  else if (part.part === "node") await runNode();
  else {
    await startStandIns(part.count, part.node);
    process.send!("ready");
  }
}

if (process.argv[1] === FILE) await run(JSON.parse(process.argv[2]!) as Part);
