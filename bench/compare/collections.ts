// What does updating a sorted set cost at three sizes, and does it slow down other keys?
//
// One caller, and then 64, send ZINCRBY to one key whose members have 22 bytes. Another connection times a
// GET of other keys every millisecond. Three Ringhold nodes are compared with one Valkey or Redis server.
//
// Run with `npm run bench -- collections [MILLISECONDS_PER_RUN]`.

import { mkdtempSync } from "node:fs";
import { createRequire } from "node:module";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisServers } from "../../src/benchmarks/peers/start-servers.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";

const RUN_MS = Number(process.argv[2] ?? 2_000);
const SIZES = [128, 2_048, 32_768];

interface Client {
  call(...words: (string | number)[]): Promise<unknown>;
  disconnect(): void;
}

const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (url: string) => Client };
const memberOf = (index: number): string => String(index).padStart(22, "m");

/** Returns a report line with the sorted-set updates per second, and the p99 of reads of other keys. */
async function measure(callers: readonly Client[], reader: Client, size: number): Promise<string> {
  const startMs = performance.now();
  const isRunning = (): boolean => performance.now() - startMs < RUN_MS;
  let [done, failed] = [0, 0];
  const change = async (client: Client): Promise<void> => {
    while (isRunning())
      await client.call("zincrby", `set:${size}`, 1, memberOf((done * 7_919) % size)).then(
        () => done++,
        () => failed++,
      );
  };
  const changes = Promise.all(callers.map(change));
  const reads: Promise<number>[] = [];
  while (isRunning()) {
    const sentMs = performance.now();
    reads.push(reader.call("get", `other:${reads.length}`).then(() => performance.now() - sentMs));
    await sleep(1);
  }
  await changes;
  const rate = (1_000 * done) / (performance.now() - startMs);
  const times = (await Promise.all(reads)).sort((a, b) => a - b);
  return `${rate.toFixed(0).padStart(7)}/s  failed ${failed}  p99 of other keys ${times[Math.floor(0.99 * times.length)]!.toFixed(1)} ms`;
}

async function run(name: string, addresses: readonly string[]): Promise<void> {
  const clients = Array.from(
    { length: 65 },
    (_, index) => new Redis(`redis://${addresses[index % addresses.length]}`),
  );
  const [reader, ...callers] = clients as [Client, ...Client[]];
  for (const size of SIZES) {
    const pairs = Array.from({ length: size }, (_, index) => [index, memberOf(index)]).flat();
    for (let at = 0; at < pairs.length; at += 8_192)
      await reader.call("zadd", `set:${size}`, ...pairs.slice(at, at + 8_192));
  }
  await measure(callers, reader, SIZES[0]!); // warm-up
  console.log(`${name}\n     no changes            ${await measure([], reader, 0)}`);
  for (const size of SIZES)
    for (const count of [1, 64])
      console.log(
        `${String(size).padStart(6)} members, ${String(count).padStart(2)} callers ${await measure(callers.slice(0, count), reader, size)}`,
      );
  for (const client of clients) client.disconnect();
}

console.log(`${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}, ${RUN_MS} ms per run`);
const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
const cluster = await LocalCluster.start({ stateDirectory, nodes: 3, basePort: 0, redisBasePort: 0 });
try {
  await cluster.untilSafe();
  await run(
    "Ringhold, 3 nodes",
    cluster.nodes().map(({ redisAddress }) => redisAddress!),
  );
} finally {
  await cluster.destroy();
}
const peer = findRedis();
if (peer !== undefined) {
  const server = await startRedisServers(1);
  await run(peer.title, server.addresses).finally(() => server.stop());
}
