// What do encrypted links cost between machines, beside plain links and TLS?
//
// Three clusters of three nodes and their clients run in network namespaces, and take turns. A figure is the
// processor time of nodes and client per call. Goals: small calls cost at most 15 % more than on plain links,
// and large values no more than with TLS.
//
// Needs Linux, root and `openssl`.

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { HostNetwork } from "../cluster/namespaces.ts";
import { PLAIN_LINKS } from "../cluster/plain-links.ts";
import { describeEnvironment } from "../src/benchmarks/environment.ts";
import { count, flag, readFlags, seconds, text } from "../src/benchmarks/flags.ts";
import { httpGet } from "../src/local/node-http.ts";
import { commandFile } from "../src/local/node-process.ts";
import { waitFor } from "../src/local/wait.ts";
import type { Order } from "./encryption/caller.ts";
import { median } from "./lib/median.ts";

const SECRET = "the secret of the benchmark";
const HOSTS = [1, 2, 3];
const CLIENT_HOST = 4;
const CALLER = fileURLToPath(new URL("encryption/caller.js", import.meta.url));
const MODES = ["plain", "encrypted", "TLS"] as const;
const SHAPES = {
  "100 B, 64 callers": { valueBytes: 100, callers: 64 },
  "100 B, 1 caller": { valueBytes: 100, callers: 1 },
  "64 KiB, 4 callers": { valueBytes: 64 * 1024, callers: 4 },
  "1 MiB, 4 callers": { valueBytes: 1024 * 1024, callers: 4 },
};

/** A cluster and its client, which is the first process. */
type Side = readonly ChildProcess[];

const flags = readFlags("npm run bench -- encryption", {
  only: flag("run the rows whose size and callers contain this", text("text"), ","),
  rounds: flag("turns of each side", count(), "7"),
  turn: flag("length of a turn", seconds(), "1"),
  warmUp: flag("length of each side's warm-up for a row", seconds(), "5"),
});
const network = HostNetwork.create(CLIENT_HOST);
const folder = mkdtempSync(join(tmpdir(), "ringhold-encryption-"));
const [certFile, keyFile] = [join(folder, "node.pem"), join(folder, "node.key")];

function createCertificate(): void {
  const names = `subjectAltName=${HOSTS.map((host) => `IP:${network.address(host)}`).join()}`;
  const words = "req -x509 -newkey rsa:2048 -nodes -subj /CN=node".split(" ");
  execFileSync("openssl", [...words, "-addext", names, "-keyout", keyFile, "-out", certFile], {
    stdio: "pipe",
  });
}

async function startSide(mode: (typeof MODES)[number], index: number): Promise<Side> {
  const env = { ...process.env, RINGHOLD_SECRET: SECRET, ...(mode === "plain" && PLAIN_LINKS) };
  const start = (host: number, words: readonly string[], isClient = false): ChildProcess => {
    const [program, ...args] = [...network.launcher(host), process.execPath, ...words];
    return spawn(program!, args, {
      env,
      stdio: isClient ? ["ignore", "ignore", "inherit", "ipc"] : "ignore",
    });
  };
  const addresses = HOSTS.map((host) => `${network.address(host)}:${7400 + index}`);
  const tlsFlags = mode === "TLS" ? ["--tls-cert", certFile, "--tls-key", keyFile, "--tls-ca", certFile] : [];
  const common = ["--join", addresses.join(), "--memory", "256mb", ...tlsFlags];
  const nodes = HOSTS.map((host, at) =>
    start(host, [commandFile(), "node", "--listen", addresses[at]!, ...common]),
  );
  const tls = mode === "TLS" ? { ca: readFileSync(certFile, "utf8") } : undefined;
  const isSafe = async () =>
    (await httpGet(addresses[0]!, "/safez", { tls }).catch(() => {}))?.status === 200;
  await waitFor(isSafe, { what: `the ${mode} cluster`, timeoutMs: 120_000, intervalMs: 200 });
  const client = start(CLIENT_HOST, [CALLER, addresses.join(), SECRET, ...(tls ? [certFile] : [])], true);
  client.once("exit", () => process.exit(1));
  await once(client, "message");
  return [client, ...nodes];
}

/** The processor time of all threads. Unlike `stat`, `schedstat` does not round it to 10 ms. */
function microsOf(side: Side): number {
  const files = side.flatMap(({ pid }) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  );
  return files.reduce((sum, file) => sum + Number.parseInt(readFileSync(file, "utf8"), 10) / 1_000, 0);
}

async function microsPerCall(side: Side, order: Order): Promise<number> {
  const before = microsOf(side);
  side[0]!.send(order);
  const [calls] = await once(side[0]!, "message");
  return (microsOf(side) - before) / calls;
}

async function compare(title: string, sides: readonly Side[], load: Omit<Order, "ms">): Promise<void> {
  for (const side of sides) await microsPerCall(side, { ...load, ms: flags.warmUp });
  const samples = sides.map((): number[] => []);
  for (let round = 0; round < flags.rounds; round++) {
    for (const [at, side] of sides.entries())
      samples[at]!.push(await microsPerCall(side, { ...load, ms: flags.turn }));
  }
  const cells = samples.map((own, at) => {
    const percent = Math.round(100 * median(own.map((micros, round) => micros / samples[0]![round]!)));
    return `${MODES[at]} ${median(own).toFixed(1).padStart(7)} µs (${percent} %)`;
  });
  console.log(`${title.padEnd(24)}${cells.join("   ")}`);
}

process.once("exit", () => rmSync(folder, { recursive: true }));
console.log(describeEnvironment());
createCertificate();
const sides = await Promise.all(MODES.map(startSide));
for (const [name, shape] of Object.entries(SHAPES).filter(([name]) => name.includes(flags.only))) {
  for (const call of ["set", "get"] as const) await compare(`${call} ${name}`, sides, { call, ...shape });
}
process.exit(0);
