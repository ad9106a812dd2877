// How many increments per second can one counter take?
//
// 180 callers on three clients increment one key back to back. Three Ringhold nodes are compared with one
// unreplicated Redis server. Ideal: the same rate, although Ringhold stores each increment on a majority.
//
// Failed calls, duplicate results and lost increments are counted, and must all be 0. The benchmark also
// times an uncontended increment, which should take as long as a plain set.
//
// The Redis row needs Valkey or Redis, and ioredis. Run with `npm run bench -- counter [ROUNDS]`.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { cpus } from "node:os";
import { hasClient } from "../../src/benchmarks/load/clients.ts";
import { findRedis, requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisServers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../src/index.ts";
import { median, timeLone } from "../lib/median.ts";

const rounds = Number(process.argv[2] ?? 5);
const CLIENTS = 3;
const CALLERS = 180;
const RUN_MS = 2_000;
const LONE_CALLS = 1_000;

interface Client {
  increment(key: string): Promise<number>;
  set(key: string, value: string): Promise<unknown>;
  read(key: string): Promise<number>;
  close(): Promise<unknown>;
}

interface Subject {
  readonly name: string;
  open(): Promise<Client>;
  stop(): Promise<void>;
}

interface Run {
  readonly rate: number;
  readonly failed: number;
  readonly twice: number;
  readonly lost: number;
  /** The median latency of an uncontended increment, in milliseconds. */
  readonly lone: number;
  readonly loneSet: number;
}

async function ringhold(): Promise<Subject> {
  const servers = await startRingholdNodes(3, []);
  const open = async (): Promise<Client> => {
    const cache = await connect(servers.addresses[0]!);
    return {
      increment: (key) => cache.increment(key),
      set: (key, value) => cache.set(key, value),
      read: async (key) => Number(await cache.get(key, { read: "quorum" })),
      close: () => cache.close(),
    };
  };
  return { name: "ringhold, 3 nodes", open, stop: () => servers.stop() };
}

interface Ioredis {
  incr(key: string): Promise<number>;
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  quit(): Promise<unknown>;
}

async function redis(): Promise<Subject> {
  const servers = await startRedisServers(1);
  const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (url: string) => Ioredis };
  const open = async (): Promise<Client> => {
    const client = new Redis(`redis://${servers.addresses[0]}`);
    return {
      increment: (key) => client.incr(key),
      set: (key, value) => client.set(key, value),
      read: async (key) => Number(await client.get(key)),
      close: () => client.quit(),
    };
  };
  return { name: `ioredis, 1 ${requireRedis().title}`, open, stop: () => servers.stop() };
}

/** Measures one round with new clients, so the first calls run while they still learn the cluster layout. */
async function measure(subject: Subject, round: number): Promise<Run> {
  const clients = await Promise.all(Array.from({ length: CLIENTS }, () => subject.open()));
  const key = `counter:${round}`;
  const seen = new Set<number>();
  let [done, failed] = [0, 0];
  const startMs = performance.now();
  const caller = async (client: Client) => {
    while (performance.now() - startMs < RUN_MS) {
      try {
        seen.add(await client.increment(key));
        done++;
      } catch {
        failed++;
      }
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, index) => caller(clients[index % CLIENTS]!)));
  const rate = (done * 1_000) / (performance.now() - startMs);
  const [client] = clients;
  const lost = done - (await client!.read(key));
  const lone = await timeLone(LONE_CALLS, () => client!.increment(`quiet:${round}`));
  const loneSet = await timeLone(LONE_CALLS, () => client!.set(`set:${round}`, "1"));
  await Promise.all(clients.map((each) => each.close()));
  return { rate, failed, twice: done - seen.size, lost, lone, loneSet };
}

const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], { stdio: "pipe" }).toString().trim();
console.log(
  `${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}, commit ${commit}, ${rounds} rounds, medians`,
);
const subjects = [await ringhold()];
if (findRedis() !== undefined && hasClient("ioredis")) subjects.push(await redis());
else console.log("left out: the peer needs valkey-server or redis-server, and the package for ioredis");
try {
  const runs = subjects.map((): Run[] => []);
  for (let round = 0; round < rounds; round++)
    for (const [index, subject] of subjects.entries()) runs[index]!.push(await measure(subject, round));
  for (const [index, { name }] of subjects.entries()) {
    const of = (field: keyof Run) => median(runs[index]!.map((run) => run[field]));
    const worst = (field: keyof Run) => Math.max(...runs[index]!.map((run) => run[field]));
    console.log(
      `${name.padEnd(24)} ${of("rate").toFixed(0).padStart(8)}/s  failed ${worst("failed")}, told twice ${worst("twice")}, lost ${worst("lost")}` +
        `  alone: increment ${of("lone").toFixed(3)} ms, set ${of("loneSet").toFixed(3)} ms`,
    );
  }
} finally {
  for (const subject of subjects) await subject.stop();
}
