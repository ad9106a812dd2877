// Does the cost of a burst of calls grow linearly with its size?
//
// Each kind of call is made on three nodes by a typical number of concurrent callers, and then by 10 and 100
// times as many. The table shows client CPU time and node requests per call. Ideal: equal columns.
//
// Run with `npm run bench -- bursts [FILTER]`, where FILTER is part of a row's name.

import { startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { type Cache, connect } from "../../src/index.ts";

const FACTORS = [1, 10, 100] as const;

interface Burst {
  readonly name: string;
  readonly usual: number;
  readonly clients?: number;
  /** Whether the nodes are paused with SIGSTOP during the burst. */
  readonly isOutage?: boolean;
  call(cache: Cache, key: string, index: number): Promise<unknown>;
}

async function useLock(cache: Cache, key: string): Promise<void> {
  await (await cache.lock(key, { wait: "10m" })).release();
}

const BURSTS: readonly Burst[] = [
  { name: "getOrSet, one key", usual: 1_000, call: (cache, key) => cache.getOrSet(key, () => ({ key })) },
  { name: "getOrSet, own keys", usual: 100, call: (cache, key, at) => cache.getOrSet(key + at, () => at) },
  { name: "lock, one client", usual: 100, call: useLock },
  { name: "lock, fifty clients", usual: 100, clients: 50, call: useLock },
  { name: "lock, own keys", usual: 20, call: (cache, key, at) => useLock(cache, key + at) },
  {
    name: "transaction, one key",
    usual: 25,
    call: (cache, key) => cache.transaction((tx) => tx.increment(key)),
  },
  { name: "increment, one key", usual: 1_000, call: (cache, key) => cache.increment(key) },
  { name: "get, nodes paused", usual: 1_000, isOutage: true, call: (cache, key, at) => cache.get(key + at) },
];

const servers = await startRingholdNodes(3, []);

async function countRequests(): Promise<number> {
  const pages = servers.addresses.map(async (address) => (await fetch(`http://${address}/metrics`)).text());
  const counts = (await Promise.all(pages)).join("").matchAll(/^ringhold_requests_total\{.*\} (\d+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

function signalNodes(signal: NodeJS.Signals): void {
  for (const pid of servers.pids) process.kill(pid, signal);
}

async function measure(burst: Burst, count: number): Promise<string> {
  const url = `ringhold://${servers.addresses.join(",")}`;
  const caches = await Promise.all(Array.from({ length: burst.clients ?? 1 }, () => connect(url)));
  const key = `${burst.name}:${count}:`;
  const requestsBefore = await countRequests();
  if (burst.isOutage === true) {
    signalNodes("SIGSTOP");
    await Promise.allSettled([caches[0]?.get("first")]);
  }
  const [cpuBefore, startMs] = [process.cpuUsage(), performance.now()];
  const results = await Promise.allSettled(
    Array.from({ length: count }, (_, index) => burst.call(caches[index % caches.length]!, key, index)),
  );
  const { user, system } = process.cpuUsage(cpuBefore);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  signalNodes("SIGCONT");
  await Promise.all(caches.map((cache) => cache.close()));
  const requests = (((await countRequests()) - requestsBefore) / count).toFixed(1);
  const failed = results.filter(({ status }) => status === "rejected").length;
  return `${count}: ${Math.round((user + system) / count)} µs, ${requests} requests, ${seconds} s, ${failed} failed`;
}

try {
  for (const burst of BURSTS.filter(({ name }) => name.includes(process.argv[2] ?? ""))) {
    const cells: string[] = [];
    for (const factor of FACTORS) cells.push((await measure(burst, burst.usual * factor)).padEnd(50));
    process.stdout.write(`${burst.name.padEnd(22)} ${cells.join("").trimEnd()}\n`);
  }
} finally {
  signalNodes("SIGCONT");
  await servers.stop();
}
