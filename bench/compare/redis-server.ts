// How fast does a node serve Redis clients, compared with Valkey?
//
// redis-benchmark alternates between one Ringhold node and Valkey, so that machine noise affects both. It
// prints requests per second and the server's CPU time per request. The final ratio is based on CPU time,
// because throughput suffers from sharing cores with the load generator. Ideal: equal results.
//
// Needs Linux, for /proc, and Valkey or Redis with its command-line client and benchmark tool.
// Run with `npm run bench -- redis-server [ROUNDS]`.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { cpus } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { commandFile } from "../../src/local/node-process.ts";
import { median } from "../lib/median.ts";

const peer = requireRedis();
const rounds = Number(process.argv[2] ?? 3);
/** The redis-benchmark runs. Each has enough requests to last a few seconds on a slow machine. */
const RUNS = [
  { test: "get", pipeline: 1, requests: 50_000 },
  { test: "set", pipeline: 1, requests: 50_000 },
  { test: "get", pipeline: 16, requests: 400_000 },
  { test: "set", pipeline: 16, requests: 200_000 },
] as const;

interface Subject {
  readonly name: string;
  readonly port: number;
  readonly process: ChildProcess;
}

function isUp(port: number): boolean {
  try {
    return execFileSync(peer.cli, ["-p", String(port), "ping"], { stdio: "pipe" }).toString() === "PONG\n";
  } catch {
    return false;
  }
}

async function startSubjects(): Promise<readonly Subject[]> {
  const [redisPort = 0, doorPort = 0] = await findFreePorts(2);
  const redisFlags = ["--port", `${redisPort}`, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
  const redis = spawn(peer.server, redisFlags, { stdio: "ignore" });
  const nodeFlags = ["--listen", "127.0.0.1:0", "--redis", `127.0.0.1:${doorPort}`, "--log-level", "error"];
  const node = spawn(process.execPath, [commandFile(), "node", ...nodeFlags], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  while (!isUp(redisPort) || !isUp(doorPort)) await sleep(100);
  return [
    { name: peer.title, port: redisPort, process: redis },
    { name: "ringhold", port: doorPort, process: node },
  ];
}

/** Runs redis-benchmark, and returns requests per second and the server's CPU microseconds per request. */
function measure(
  subject: Subject,
  { test, pipeline, requests }: (typeof RUNS)[number],
): readonly [number, number] {
  const flags = ["-p", `${subject.port}`, "-t", test, "-c", "50", "-P", `${pipeline}`, "-n", `${requests}`];
  const before = cpuMicrosOf([subject.process.pid!]);
  const report = execFileSync(peer.benchmark, [...flags, "-r", "100000", "--csv"], {
    stdio: "pipe",
  }).toString();
  const micros = cpuMicrosOf([subject.process.pid!]) - before;
  const line = report.split("\n").find((text) => text.startsWith(`"${test.toUpperCase()}"`));
  return [Number(line?.split(",")[1]?.replaceAll('"', "")), micros / requests];
}

const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], { stdio: "pipe" }).toString().trim();
console.log(
  `${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}, commit ${commit}, ${rounds} rounds, medians`,
);
const subjects = await startSubjects();
try {
  const results = new Map<string, (readonly [number, number])[]>();
  for (let round = 0; round < rounds; round++) {
    for (const run of RUNS) {
      for (const subject of subjects) {
        const key = `${run.test} -P ${run.pipeline} ${subject.name}`;
        results.set(key, [...(results.get(key) ?? []), measure(subject, run)]);
      }
    }
  }
  console.log(`run          ${peer.title.padEnd(22)} ringhold               per core`);
  for (const { test, pipeline } of RUNS) {
    const cells = subjects.map(({ name }) => {
      const all = results.get(`${test} -P ${pipeline} ${name}`) ?? [];
      return { rate: median(all.map(([rate]) => rate)), cost: median(all.map(([, cost]) => cost)) };
    });
    const texts = cells.map(({ rate, cost }) => `${Math.round(rate)}/s ${cost.toFixed(2)} us`.padEnd(22));
    const ratio = ((cells[0]?.cost ?? 0) / (cells[1]?.cost ?? 1)) * 100;
    console.log(`${`${test} -P ${pipeline}`.padEnd(12)} ${texts.join(" ")} ${ratio.toFixed(0)} %`);
  }
} finally {
  for (const { process: child } of subjects) child.kill("SIGTERM");
}
